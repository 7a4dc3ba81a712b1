"""What a reader says about the parts of its input that it has not used, or has doubts about."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from typing import NamedTuple


class GraphInputWarning(UserWarning):
    """The input was read, but perhaps not as intended: a numeric column is unused, or an id looks wrong."""


class Note(NamedTuple):
    """One sentence for `Graph.notes`."""

    cause: str
    #: Whether it may change results. It is then also a warning.
    matters: bool = True
    #: The file, and perhaps the line.
    place: str = ""

    def __str__(self) -> str:
        return f"{self.place}: {self.cause}" if self.place else self.cause


def announced(notes: Iterable[Note]) -> tuple[str, ...]:
    """Warn the caller of the public function that calls this, and return the texts of all notes."""
    alike: dict[str, list[Note]] = {}
    for note in notes:
        alike.setdefault(note.cause, []).append(note)
    texts = []
    # A thousand parts of one table have the same columns.
    for first, *others in alike.values():
        note = first._replace(place=f"{first.place} and {len(others):,} more") if others else first
        texts.append(str(note))
        if note.matters:
            warnings.warn(texts[-1], GraphInputWarning, stacklevel=3)
    return tuple(texts)
