"""Gives each call of a chunk its own copy of its arguments.

An object that occurs twice in a pickle is one object when it is loaded. So the arguments of each call become
a pickle of their own inside that of the chunk, unless they cannot be changed. Loading the outer pickle loads
the inner ones, with functions of the standard library only, so executors need not know of this.
"""

from __future__ import annotations

import gc
import io
import pickle
import sys
from collections.abc import Sequence
from enum import Enum
from functools import partial
from itertools import groupby
from operator import getitem, itemgetter
from types import CodeType, FunctionType
from typing import Any, Final

from isthmus_bridge import by_value
from isthmus_bridge.pickles.later import Later

from .._base import limits
from .._pickling.packing import PROTOCOL, Dependency
from .pace import Columns

_ATOMS: Final = frozenset({type(None), bool, int, float, complex, str, bytes, range})
#: Other classes whose instances never change, by their top module. None is imported for this.
_VALUES: Final = {
    "datetime": {"date", "datetime", "time", "timedelta"},
    "decimal": {"Decimal"},
    "fractions": {"Fraction"},
    "pathlib": {"PosixPath", "PurePosixPath", "PureWindowsPath"},
    "uuid": {"UUID"},
}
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
        nested = {kind for kind in kinds - _ATOMS if not _is_value(kind)}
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


def _is_value(kind: type) -> bool:
    module = str(kind.__module__).partition(".")[0]
    if module == "numpy":
        numpy = sys.modules[module]
        # A record is a view of its array.
        return issubclass(kind, numpy.generic) and not issubclass(kind, numpy.void)
    return issubclass(kind, (Enum, type)) or kind.__name__ in _VALUES.get(module, ())


class _Rows:
    """In a pickle, stands for the list of the rows of these columns, which share no object."""

    def __init__(self, columns: Columns) -> None:
        self._columns = columns
        self._reduced: tuple[Any, ...] = ()

    def __reduce__(self) -> tuple[Any, ...]:
        # Reducers ask for which client they run, so this has to happen inside `pack`, which may try twice.
        if not self._reduced:
            file, buffers = io.BytesIO(), _Buffers()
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
            # Each inner pickle takes its buffers from the same iterator.
            load = partial(pickle.loads, buffers=Later(iter, buffers.taken))  # type: ignore[arg-type]
            self._reduced = list, (Later(map, load, list(map(file.getvalue().__getitem__, parts))),)
        return self._reduced


class _Buffers:
    """What the inner pickles leave to the outer one: large buffers, and the list of shared objects."""

    def __init__(self) -> None:
        self.taken: list[Any] = []
        self.size = 0
        self.shared: list[Any] = []
        #: In an inner pickle, stands for `shared`: `loads` passes on whatever it is given as a buffer.
        self.marker = pickle.PickleBuffer(bytearray())

    def take(self, buffer: pickle.PickleBuffer) -> bool:
        """The `buffer_callback` of a pickler."""
        if buffer is self.marker:
            self.taken.append(self.shared)
            return False
        size = memoryview(buffer).nbytes
        if size < limits.INLINE_BYTES_MAX:
            return True
        self.taken.append(buffer)
        self.size += size
        return False


class _Pickler(by_value.Pickler):
    """Leaves futures and code to the outer pickle. A process pool also has each class and function once."""

    is_owner = True

    def __init__(self, file: io.BytesIO, buffers: _Buffers) -> None:
        super().__init__(file, PROTOCOL, buffer_callback=buffers.take)
        self._buffers = buffers
        self._references: dict[int, tuple[Any, ...]] = {}

    def reducer_override(self, value: Any) -> Any:
        """See `pickle.Pickler`."""
        if value is getitem:
            return NotImplemented
        reference = self._references.get(id(value))
        if reference is not None:
            return reference
        kind = type(value)
        is_stateless = kind is FunctionType and value.__closure__ is None
        if not is_stateless and not issubclass(kind, (type, CodeType, Dependency)):
            return super().reducer_override(value)
        shared = self._buffers.shared
        reference = self._references[id(value)] = getitem, (self._buffers.marker, len(shared))
        shared.append(value)
        return reference
