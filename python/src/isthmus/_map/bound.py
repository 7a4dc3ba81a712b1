"""Gives each call of a `map` its own copy of the objects that are bound in its function.

These are the arguments of a partial, the `self` of a method, a callable object, and the cells and defaults of
a nested function. They become a pickle inside the function's definition, which the executor loads for each
call. Code, classes and globals stay in the definition, so they persist in the executor.
"""

from __future__ import annotations

import io
import sys
from collections.abc import Callable
from functools import lru_cache, partial
from types import CellType, FunctionType, ModuleType
from typing import Any, Final

from isthmus_bridge.cached_plans import Plan
from isthmus_bridge.chunks import Renewed, with_cells
from isthmus_bridge.pickles import apart
from isthmus_bridge.pickles.later import Later

from .._base import limits
from .._base.interrupts import raise_if_from_handler
from .._pickling.captured import Watch
from .._pickling.packing import Dependency, PickledByName, PickleOwner, pack

#: An executor keeps the cache of an `lru_cache`, however the function is passed.
_SHARED: Final = (ModuleType, Dependency, PickledByName, Plan, type(lru_cache(len)))


def may_change_itself(function: Callable[..., Any]) -> bool:
    """Whether a call could change an object that is bound in the function."""
    if _is_named(function):
        return False
    try:
        # In a partial, a callable object is judged like a bound one.
        Watch(partial(function))
    except Exception as error:
        raise_if_from_handler(error)
        return True
    return False


def renewed(client: PickleOwner, function: Callable[..., Any]) -> Callable[..., Any]:
    """A callable that calls a new copy of `function` each time; `function` itself if that is too large."""
    made = _Renewal(function)
    try:
        pack(client, made)
    except Exception as error:
        # If it cannot be pickled at all, its definition fails with a better message.
        raise_if_from_handler(error)
    return made.result


def _is_named(value: Any) -> bool:
    """Whether this is a function that a process pool would find by its name, and so keep between calls."""
    if type(value) is not FunctionType:
        return False
    found: Any = sys.modules.get(value.__module__)
    for part in value.__qualname__.split("."):
        found = getattr(found, part, None)
    return found is value


class _Renewal:
    """Makes the inner pickle while it is pickled itself, because reducers ask `pack` for the client."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = self.result = function

    def __reduce__(self) -> tuple[Any, ...]:
        file, buffers = _SmallFile(), apart.Buffers()
        try:
            _Pickler(file, buffers).dump(self._function)
        except _TooLarge:
            return tuple, ()
        if file.tell() + buffers.size < limits.BOUND_BYTES_COPIED_MAX:
            self.result = Renewed.of(self._function, file.getvalue(), buffers.taken)
        return tuple, ()


class _TooLarge(Exception):
    """Ends the pickling of a large object early."""


class _SmallFile(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + memoryview(data).nbytes >= limits.BOUND_BYTES_COPIED_MAX:
            raise _TooLarge
        return super().write(data)


class _Pickler(apart.Pickler):
    is_owner = True

    def is_shared(self, value: Any) -> bool:
        """See `apart.Pickler`."""
        kind = type(value)
        if kind is FunctionType:
            has_state = value.__closure__ or value.__defaults__ or value.__kwdefaults__ or vars(value)
            return not has_state or _is_named(value)
        # A plain `object` is a sentinel, which a global may have too.
        return kind is object or issubclass(kind, _SHARED) or super().is_shared(value)

    def reducer_override(self, value: Any) -> Any:
        """See `pickle.Pickler`. Contents are set last, because a function may be in one of its own cells."""
        kind = type(value)
        if kind is CellType:
            try:
                return CellType, (), (None, {"cell_contents": value.cell_contents})
            except ValueError:
                return CellType, ()
        if kind is not FunctionType or self.is_shared(value):
            return super().reducer_override(value)
        # Loaded by value in a call, the function would not get the globals of its session.
        getter, place = self.reference(value)
        defaults = {"__defaults__": value.__defaults__, "__kwdefaults__": value.__kwdefaults__}
        return with_cells, (Later(getter, *place), value.__closure__), (vars(value), defaults)
