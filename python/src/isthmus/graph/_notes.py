"""What a reader says about the parts of its input that it has not used, or has doubts about."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from typing import NamedTuple


class GraphInputWarning(UserWarning):
    """The input was read, but perhaps not as intended: a numeric column is unused, or an id looks wrong.

    The message names the argument that settles the doubt, if there is one. The causes include:

    - an unused column or edge attribute with a number among its first values, even `$5` or `12 km`;
    - a few words among integer ids, or a marker such as `NULL` among string ids. `NA` causes only a note,
      because it may be Namibia;
    - ids that differ only in whitespace, invisible characters or Unicode form. They stay different nodes;
    - rows that look like an adjacency list, or a target such as `2 3 4` that looks like several nodes;
    - columns `from` and `to` that look like a period of time, or names that suggest another order of the
      ends;
    - weights such as `1.500`, whose point may separate thousands;
    - in `from_edges`, a dict whose keys are also ids, or third values that count like the keys of a
      multigraph;
    - a formula in a workbook that has no saved value, or rows of a node table that disagree.

    Other unused columns, titles and duplicate edges cause no warning, and appear only in `Graph.notes`.
    """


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
