"""Finds ids that are probably none: marks of missing values, and a few words among integers."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ..._native.columns import column
from .._notes import Note
from .columns import shown
from .layout import MARKS
from .limits import FEW_WORDS, INTEGERS_PER_WORD
from .numbering import is_text, values_of
from .words import parts_of, texts_of

_MARKS: Final = texts_of([mark.encode() for mark in MARKS])
#: By a text's first byte: whether it may be a mark or an integer. Most columns of names end with this test.
_MAY_BEGIN: Final = np.isin(np.arange(256), [ord(text[0]) for text in (*MARKS, *"0123456789")])


class Stray(NamedTuple):
    """An odd id, where it first occurs."""

    row: int
    word: str
    is_among_integers: bool


def strays(ids: pa.Array, expects_integers: bool = False) -> list[Stray]:
    """The first of such ids in a column."""
    if not is_text(ids) or not len(ids):
        return []
    bounds, data = parts_of(ids)
    if not len(data):
        return []
    chosen = ids.take(column(np.flatnonzero(_MAY_BEGIN[data.take(bounds[:-1] - bounds[0], mode="clip")])))
    integers = len(chosen.filter(pc.ascii_is_decimal(chosen)).unique())
    found = chosen.filter(pc.is_in(chosen, _MARKS)).unique()
    are_few = False
    if integers or expects_integers:
        words = ids.filter(pc.invert(pc.ascii_is_decimal(pc.ascii_ltrim(ids, "-")))).unique()
        most = max(min(integers, FEW_WORDS), integers // INTEGERS_PER_WORD)
        if are_few := expects_integers or len(words) <= most:
            found = words
    if not len(found := found[:FEW_WORDS]):
        return []
    rows = values_of(pc.index_in(found, ids)).tolist()
    return [Stray(row, word, are_few) for row, word in zip(rows, found.to_pylist(), strict=True)]


def stray_notes(
    columns: Iterable[pa.Array], where: Callable[[int], str], place: str = "", expects_integers: bool = False
) -> list[Note]:
    """A note, if these columns have such ids. `where` names a row, and `place` the file, if there is one."""
    found = sorted(stray for ids in columns for stray in strays(ids, expects_integers))
    rows = {stray.word: stray.row for stray in reversed(found)}
    if not rows:
        return []
    words = ", ".join(f"{shown(word)} ({where(rows[word])})" for word in sorted(rows, key=rows.__getitem__))
    doubt = "may stand for a missing value" if set(rows) <= set(MARKS) else "the ids around are integers"
    advice = "Correct or remove such rows" + ', or pass ids="text" if they are right' * bool(place)
    taken = "are taken as ids" if len(rows) > 1 else "is taken as an id"
    # Among names, NA is as likely Namibia.
    matters = any(stray.is_among_integers or stray.word != "NA" for stray in found)
    return [Note(f"{words} {taken}, but {doubt}. {advice}", matters, place)]
