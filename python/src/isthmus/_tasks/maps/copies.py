"""Gives each call of a chunk its own copy of its arguments.

The arguments of each call become a pickle of their own inside that of the chunk, unless they cannot be
changed; see `apart`.
"""

from __future__ import annotations

import gc
import io
from collections.abc import Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

from isthmus_bridge.pickles import apart
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.tasks.chunks import ATOMS

from ..._values.pickling.packing import Dependency
from . import limits
from .pace import Columns

#: A prime, so that it is out of step with inputs that repeat.
_SAMPLE_STEP: Final = 17


class ChunkTooLarge(Exception):
    """The copies for these calls would take too much memory."""


def separated(columns: Columns) -> Columns:
    """Stands for `columns` in a pickle. It is the same object if no argument can be changed."""
    places = [place for place, column in enumerate(columns) if not _is_immutable(column)]
    if not places:
        return columns
    rows = _Rows([columns[place] for place in places])
    mixed: list[Any] = list(columns)
    for index, place in enumerate(places):
        mixed[place] = Later(list, Later(map, itemgetter(index), rows))
    return tuple(mixed)


def _is_immutable(values: Sequence[Any]) -> bool:
    """Looks at one level of nested tuples at a time, so that the loops over the values run in C."""
    while True:
        kinds = set(map(itemgetter(0), groupby(values, type)))
        nested = {kind for kind in kinds - ATOMS if not apart.is_value(kind)}
        if not nested:
            return True
        if not all(issubclass(kind, (tuple, frozenset)) and not kind.__dictoffset__ for kind in nested):
            return False
        if nested != kinds:
            values = [value for value in values if type(value) in nested]
        # A large tuple may occur in every call. This only saves work, so a sample is enough.
        if sum(map(len, values[::_SAMPLE_STEP])) * _SAMPLE_STEP > limits.CHUNK_ITEMS_SEARCHED_MAX:
            values = list(dict(zip(map(id, values), values, strict=True)).values())
        values = gc.get_referents(*values)


class _Rows:
    """In a pickle, stands for the list of the rows of these columns, which share no object."""

    def __init__(self, columns: Columns) -> None:
        self._columns = columns
        self._reduced: tuple[Any, ...] = ()

    def __reduce__(self) -> tuple[Any, ...]:
        # Reducers ask for which client they run, so this has to happen inside `pack`, which may try twice.
        if not self._reduced:
            file, buffers = io.BytesIO(), apart.Buffers()
            pickler = _Pickler(file, buffers)
            parts, start = [], 0
            for row in zip(*self._columns, strict=True):
                pickler.dump(row)
                pickler.clear_memo()
                end = file.tell()
                if end + buffers.size > limits.CHUNK_PICKLE_BYTES_MAX:
                    raise ChunkTooLarge
                parts.append(slice(start, end))
                start = end
            pickles = list(map(file.getvalue().__getitem__, parts))
            self._reduced = list, (Later(map, buffers.loader(), pickles),)
        return self._reduced


class _Pickler(apart.Pickler):
    is_owner = True

    def is_shared(self, value: Any) -> bool:
        """Futures too, whose values the outer pickle gets."""
        return issubclass(type(value), Dependency) or super().is_shared(value)
