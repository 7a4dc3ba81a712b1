"""Warns when the calls of a `map` modify an object that belongs to its function.

The function is sent once, so the calls in an executor share its `self` and the arguments of a `partial`. A
copy for each call would cost as much as sending a model again and again. The comparison reads a limited
number of values, and runs no code of the user's.
"""

from __future__ import annotations

import contextlib
import functools
import sys
import time
import types
import weakref
from collections import deque
from collections.abc import Iterable
from itertools import islice
from typing import Any, Final

from isthmus_bridge.runtime import guests

__all__ = ["FunctionState", "run_element", "state_of"]

_VALUES_MAX: Final = 256
_ITEMS_MAX: Final = 32
"""The number of items that are read of each container and array."""
_PAUSE_FACTOR: Final = 100
"""The pause between comparisons, as a multiple of the time that one takes."""
_FIRST_CHECKS: Final = 3
"""The first chunks are compared without a pause, so that a short `map` is covered."""

_SCALARS: Final = (bool, int, float, complex, str, bytes)
_STATELESS: Final = (types.FunctionType, types.BuiltinFunctionType, types.ModuleType, type)

_Path = tuple[object, ...]


class FunctionState:
    """What a function held before its calls."""

    def __init__(self, function: object) -> None:
        self._values = _read(function)
        self._checks = 0
        self._next_check = 0.0

    def check(self, function: object) -> None:
        """Warn once if a value has changed. One that was missing or None may be filled in on first use."""
        began = time.perf_counter()
        if began < self._next_check:
            return
        known = self._values
        changed = [path for path, now in _read(function).items() if known.setdefault(path, now) != now]
        self._checks += 1
        if changed:
            self._next_check = float("inf")
            guests.warn_client(
                f"a call of map has modified {''.join(map(str, changed[0]))}, which belongs to its function. "
                "Later calls in the same executor see the change, unlike in ProcessPoolExecutor. If they "
                "must not, copy the object in the function, or pass it as an argument of map"
            )
        elif self._checks >= _FIRST_CHECKS:
            ended = time.perf_counter()
            self._next_check = ended + _PAUSE_FACTOR * (ended - began)


_states: Final[dict[int, FunctionState]] = {}
_kept: Final[list[object]] = []
"""The latest function that has no weak references. It stays alive, so that its `id` is not reused."""


def state_of(function: object) -> FunctionState | None:
    """The state since the first chunk of this function; None if it has no objects of its own."""
    if type(function) is types.FunctionType:
        return None
    state = _states.get(id(function))
    if state is None:
        state = FunctionState(function)
        try:
            weakref.finalize(function, _states.pop, id(function), None).atexit = False
        except TypeError:
            for earlier in _kept:
                _states.pop(id(earlier), None)
            _kept[:] = [function]
        _states[id(function)] = state
    return state


def run_element(function: Any, /, *args: Any) -> Any:
    """Make one call of a `map` that has no chunks, and compare the state of its function."""
    state = state_of(function)
    value = function(*args)
    if state is not None:
        state.check(function)
    return value


def _read(function: object) -> dict[_Path, object]:
    """Numbers, texts and sizes by their places, beginning with those that are closest to the function."""
    found: dict[_Path, object] = {}
    waiting: deque[tuple[_Path, Any]] = deque([(("self",), function)])
    seen: set[int] = set()
    for _ in range(_VALUES_MAX):
        if not waiting:
            break
        path, value = waiting.popleft()
        if type(value) in _SCALARS:
            # NaN does not equal itself, but a tuple compares identities first.
            found[path] = (value,)
        elif value is not None and id(value) not in seen and not issubclass(type(value), _STATELESS):
            seen.add(id(value))
            # Another thread may be changing it, and a library's object may lack what its type suggests.
            with contextlib.suppress(Exception):
                if (summary := _summary(value)) is not None:
                    found[path] = summary
                waiting.extend(_parts(path, value))
    return found


def _summary(value: Any) -> object:
    """What shows a change beside the parts."""
    kind = type(value)
    for container in (list, dict, set, deque, bytearray):
        if issubclass(kind, container):
            return container.__len__(value)
    library = str(kind.__module__).partition(".")[0]
    if library == "random" and kind.__name__ == "Random":
        return hash(value.getstate()[1])
    if library == "numpy" and kind.__name__ == "Generator":
        return repr(value.bit_generator.state)
    if library == "numpy" and kind.__name__ == "RandomState":
        return value.get_state(legacy=False)["state"]["pos"]
    if library == "numpy" and kind.__name__ == "ndarray":
        return value.flat[:: value.size // _ITEMS_MAX + 1].tobytes()
    return value.shape if library == "pandas" and kind.__name__ in {"DataFrame", "Series"} else None


def _parts(path: _Path, value: Any) -> Iterable[tuple[_Path, Any]]:
    kind = type(value)
    if kind is types.MethodType:
        return [(path, value.__self__)]
    if issubclass(kind, functools.partial):
        named = [*enumerate(value.args, 1), *value.keywords.items()]
        return [(path, value.func), *(((f"the partial's argument {name}",), one) for name, one in named)]
    if issubclass(kind, dict):
        items = islice(dict.items(value), _ITEMS_MAX)
        return [((*path, f"[{key!r:.60}]"), one) for key, one in items if type(key) in _SCALARS]
    if kind in (list, tuple, deque):
        return [((*path, f"[{place}]"), one) for place, one in enumerate(islice(value, _ITEMS_MAX))]
    attributes = dict(object.__getattribute__(value, "__dict__")) if kind.__dictoffset__ else {}
    for name, slot in vars(kind).items():
        if type(slot) is types.MemberDescriptorType and "__slots__" in vars(kind):
            with contextlib.suppress(AttributeError):
                attributes[name] = slot.__get__(value)
    if _is_of_library(kind):
        # Libraries keep caches and connections, which change without changing an answer.
        attributes = {
            name: one
            for name, one in attributes.items()
            if not name.startswith("_") and (type(one) in _SCALARS or type(one).__module__ == "numpy")
        }
    return [((*path, f".{name}"), one) for name, one in islice(attributes.items(), _VALUES_MAX)]


def _is_of_library(kind: type) -> bool:
    top = str(kind.__module__).partition(".")[0]
    if top in {"isthmus", "isthmus_bridge"} or (top in sys.stdlib_module_names and top != "types"):
        return True
    file = getattr(sys.modules.get(top), "__file__", None) if top != "__main__" else None
    return isinstance(file, str) and "-packages/" in file
