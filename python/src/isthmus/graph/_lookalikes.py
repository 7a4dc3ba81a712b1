"""Names the ids that look alike. All readers share this rule."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from .._native.lookalikes import lookalikes
from ._ids import Ids
from ._notes import Note


def lookalike_notes(ids: Ids | Iterable[Any], noun: str = "nodes") -> list[Note]:
    """A note, if there are any."""
    names = (ids.labels or ids.ascending or ()) if isinstance(ids, Ids) else ids
    return list(map(Note, lookalikes(names, noun)))
