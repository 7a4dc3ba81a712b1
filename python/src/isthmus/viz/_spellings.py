"""Warns of names that a picture tells apart, although its viewer cannot."""

from __future__ import annotations

import re
import warnings
from collections.abc import Collection
from typing import Any


def warn_of_lookalikes(names: Collection[Any], noun: str, stacklevel: int) -> None:
    """`stacklevel` counts from the caller."""
    if all(re.fullmatch(r"[!-~]+( [!-~]+)*", name) for name in names if isinstance(name, str)):
        return
    # It imports Arrow, for which a first picture should not wait.
    from .._native.lookalikes import lookalikes

    for message in lookalikes(names, noun):
        warnings.warn(message, stacklevel=stacklevel + 1)
