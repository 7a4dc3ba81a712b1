"""Gives each call of a `map` its own copy of its arguments, and of the objects that its function holds.

The arguments of each call become a pickle of their own inside that of the chunk, unless they share nothing
mutable; see `apart`. A function that holds objects is such a pickle too, which is loaded once for each call.
"""

from __future__ import annotations

import contextlib
import gc
import io
from collections.abc import Callable, Sequence
from itertools import chain, compress, groupby, repeat
from operator import is_, itemgetter
from types import FunctionType
from typing import Any, Final

from isthmus_bridge.pickles import apart
from isthmus_bridge.pickles.captured import holds_state
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.tasks.chunks import ATOMS
from isthmus_bridge.tasks.copied_calls import CopiedFunction, Copies, new_function, set_state

from ..._values.pickling.packing import Dependency
from . import limits
from .pace import Columns

#: A prime, so that it is out of step with inputs that repeat.
_SAMPLE_STEP: Final = 17


class ChunkTooLarge(Exception):
    """The copies for these calls would take too much memory."""


def separated(columns: Columns) -> Columns:
    """Stands for `columns` in a pickle. It is the same object if no call can change another's arguments."""
    places = [place for place, column in enumerate(columns) if not _is_immutable(column)]
    if _are_separate(list(chain.from_iterable(columns[place] for place in places))):
        return columns
    mixed: list[Any] = list(columns)
    column = columns[places[0]]
    if len(places) == 1 and _is_repeated(column):
        mixed[places[0]] = Later(Copies, column[0], len(column))
        return tuple(mixed)
    rows = _Rows([columns[place] for place in places])
    for index, place in enumerate(places):
        mixed[place] = Later(list, Later(map, itemgetter(index), rows))
    return tuple(mixed)


def _is_repeated(values: Sequence[Any]) -> bool:
    """Whether these are all the same list, set or dict, and its items are immutable."""
    first = values[0]
    if type(first) not in {list, set, dict} or not all(map(is_, values, repeat(first))):
        return False
    return _is_immutable([*first, *first.values()] if type(first) is dict else list(first))


def _are_separate(values: Sequence[Any]) -> bool:
    """Whether no mutable object is part of these values twice. Looks at one level at a time, too."""
    seen: set[int] = set()
    while True:
        kinds = {kind for kind in set(map(type, values)) - ATOMS if not apart.is_value(kind)}
        tuples = set(filter(_is_frozen, kinds))
        if not all(map(_is_pickled_by_parts, kinds - tuples)):
            return False
        if tuples and _is_immutable(_of_types(values, tuples)):
            kinds -= tuples
        if not kinds:
            return True
        mutable = _of_types(values, kinds)
        expected = len(seen) + len(mutable)
        seen.update(map(id, mutable))
        if len(seen) < expected:
            return False
        values = gc.get_referents(*mutable)


def _is_pickled_by_parts(kind: type) -> bool:
    """Whether the pickle of an instance has only what the instance refers to."""
    return kind in {list, set, dict} or apart.is_record(kind) or apart.is_model(kind)


def _is_frozen(kind: type) -> bool:
    return issubclass(kind, (tuple, frozenset)) and not kind.__dictoffset__


def _of_types(values: Sequence[Any], kinds: set[type]) -> list[Any]:
    return list(compress(values, map(kinds.__contains__, map(type, values))))


def _is_immutable(values: Sequence[Any]) -> bool:
    """Looks at one level of nested tuples at a time, so that the loops over the values run in C."""
    while True:
        kinds = set(map(itemgetter(0), groupby(values, type)))
        nested = {kind for kind in kinds - ATOMS if not apart.is_value(kind)}
        if not nested:
            return True
        if not all(map(_is_frozen, nested)):
            return False
        if nested != kinds:
            values = _of_types(values, nested)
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


class Copied:
    """In a pickle, stands for a callable that calls a new copy of `function` each time."""

    def __init__(self, function: Callable[..., Any], name: str) -> None:
        self._function = function
        self._name = name
        self._reduced: tuple[Any, ...] = ()

    def __reduce__(self) -> tuple[Any, ...]:
        # As in `_Rows`, this has to happen inside `pack`.
        if not self._reduced:
            file = io.BytesIO()
            buffers = apart.Buffers()
            _FunctionPickler(file, buffers).dump(self._function)
            self._reduced = CopiedFunction, (self._name, file.getvalue(), buffers.taken)
        return self._reduced


class _Model:
    """In a pickle, stands for a function without the objects that it holds."""

    def __init__(self, function: FunctionType) -> None:
        self._function = new_function(function)

    def __reduce__(self) -> tuple[Any, ...]:
        return new_function, (self._function,)


class _FunctionPickler(_Pickler):
    """Leaves the code and the globals of functions to the outer pickle, because all calls share them."""

    def is_shared(self, value: Any) -> bool:
        """Only functions without state get here."""
        return type(value) in {FunctionType, _Model} or super().is_shared(value)

    def reducer_override(self, value: Any) -> Any:
        """See `pickle.Pickler`."""
        if type(value) is not FunctionType or not holds_state(value):
            return super().reducer_override(value)
        contents = {}
        for place, cell in enumerate(value.__closure__ or ()):
            # An empty cell raises this.
            with contextlib.suppress(ValueError):
                contents[place] = cell.cell_contents
        attributes = {name: getattr(value, name) for name in ("__defaults__", "__kwdefaults__", "__dict__")}
        return new_function, (_Model(value),), (attributes, contents), None, None, set_state
