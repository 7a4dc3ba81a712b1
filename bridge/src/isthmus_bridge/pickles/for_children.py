"""Sends functions and classes of a script between a task and its children of `multiprocessing`.

`pickle` would send a name, and each process would use its own object of that name, with its own globals. Here
a random token takes the place of the name, and the definition comes with it. A process loads the definition
only if the token is new to it, and takes only the globals that it lacks. So what the initializer of a pool
has set stays, and a forked child uses what it has inherited.
"""

from __future__ import annotations

import io
import os
import pickle
import sys
import weakref
from importlib.machinery import PathFinder
from multiprocessing import connection, context, process
from types import FunctionType
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import by_value, sources
from isthmus_bridge.pickles.later import Later

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["before_fork", "reduced"]

SPARE_BYTES_MAX: Final = 16 << 10
"""A larger definition is left out if all children have inherited it, since it would go with each message."""

_SPACE: Final = "__isthmus_space__"
"""The global that holds the token of its namespace."""
_CACHED: Final = "_lru_cache_wrapper"


class _Entry:
    """What this process knows of a function or class."""

    def __init__(self, token: bytes, *, is_own: bool) -> None:
        self.token = token
        self.origin = os.getpid() if is_own else None
        #: These were there before the token.
        self.lacking = {child.pid for child in _children()}
        #: Whether its definition was too large to be sent as a spare, or had no pickle.
        self.is_heavy = False

    def is_known_around(self) -> bool:
        """Whether the parent has given it to this process, or all children have inherited it."""
        children = _children()
        if context.get_spawning_popen() is not None or not (children or self.origin != os.getpid()):
            return False
        return all(child.method == "fork" and child.pid not in self.lacking for child in children)


_entries: Final[weakref.WeakKeyDictionary[Any, _Entry]] = weakref.WeakKeyDictionary()
_known: Final[weakref.WeakValueDictionary[bytes, Any]] = weakref.WeakValueDictionary()
_spaces: Final[dict[str, dict[str, Any]]] = {}
_kept: Final[set[Any]] = set()
"""A child keeps namespaces and definitions, as a module would. An executor outlives the script."""
os.register_at_fork(after_in_child=lambda: _kept.update(_known.values()))


def _children() -> list[Any]:
    # `active_children` would reap them, behind the back of a thread that waits for one.
    started = (vars(child).get("_popen") for child in vars(process)["_children"].copy())
    return [child for child in started if hasattr(child, "method")]


def _is_child() -> bool:
    return process.parent_process() is not None or hasattr(process.current_process(), "_inheriting")


def _entry(value: Any) -> _Entry | None:
    """None for what is sent anew each time, such as a local function, whose closure may change."""
    kind = type(value)
    is_function = kind is FunctionType or kind.__name__ == _CACHED
    if not (issubclass(kind, type) or (is_function and "<" not in getattr(value, "__qualname__", "<"))):
        return None
    if value not in _entries:
        if by_value.is_importable(value):
            return None
        _known[_entries.setdefault(value, _Entry(os.urandom(12), is_own=True)).token] = value
    return _entries[value]


def _space_token(space: dict[str, Any]) -> str:
    return space.get(_SPACE) or str(space.setdefault(_SPACE, os.urandom(12).hex()))


def before_fork(functions: Iterable[FunctionType]) -> None:
    """Give tokens to all that has come by value, so that the child has them too."""
    for function in functions:
        _entry(function)
        _known[_space_token(function.__globals__).encode()] = function
    for reference in CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.valuerefs():
        _entry(reference())


def reduced(value: Any) -> Any:
    """How `multiprocessing` pickles a function or class that has no name in the other process."""
    if sources.is_source(str(value.__module__)) and by_value.is_importable(value):
        return pickle.loads, (sources.included(pickle.dumps(value)),)
    name, entry = getattr(value, "__qualname__", repr(value)), _entry(value)
    _check_reader(name)
    if entry is not None and entry.is_known_around():
        return _find, (entry.token, name, _spare(value, entry))
    try:
        return _find, (entry and entry.token, name, _definition(value, sys.maxsize))
    except Exception as error:
        raise pickle.PicklingError(
            f"{name} is sent to another process of its task with the globals that it uses, but: {error}. "
            "Pass queues, locks and pipes as arguments, and open anything else in the child"
        ) from error


def _check_reader(name: str) -> None:
    """A child that cannot load a message dies, and a pool then waits for ever."""
    is_carried = __file__.startswith("<")
    if not is_carried or all(map(PathFinder.find_spec, ("isthmus_bridge", "cloudpickle"))):
        return
    if context.get_spawning_popen() is not None or any(child.method != "fork" for child in _children()):
        raise pickle.PicklingError(
            f"a child of this engine's worker needs isthmus to load {name}: install it for {sys.executable}, "
            "or use the start method fork"
        )


def _spare(value: Any, entry: _Entry) -> bytes | None:
    """The definition for another reader, such as a sibling, or a child that starts later."""
    if not entry.is_heavy:
        try:
            return _definition(value, sys.maxsize if entry.origin is None else SPARE_BYTES_MAX)
        except Exception:
            entry.is_heavy = True
    return None


def _definition(value: Any, most: int) -> bytes:
    file = _Bounded(most)
    pickler = _Pickler(file)
    # While a child starts, queues and locks can be pickled, but only its own pickler does it right.
    starting = context.get_spawning_popen()
    context.set_spawning_popen(None)
    try:
        # The list fills while the value is pickled.
        pickler.dump((value, pickler.met))
    finally:
        context.set_spawning_popen(starting)
    return sources.included(file.getvalue())


class _Bounded(io.BytesIO):
    def __init__(self, most: int) -> None:
        self._room = most

    def write(self, data: Any) -> int:
        view = data.raw() if isinstance(data, pickle.PickleBuffer) else memoryview(data)
        self._room -= view.nbytes
        if self._room < 0:
            raise OverflowError
        return super().write(view)


class _Pickler(by_value.Pickler):
    def __init__(self, file: _Bounded) -> None:
        super().__init__(file, 5)
        self.met: list[tuple[bytes, Any]] = []

    def reducer_override(self, value: Any) -> Any:
        if type(value) is connection.Connection:
            raise TypeError("the end of a pipe cannot be copied")
        if (entry := _entry(value)) is not None:
            self.met.append((entry.token, value))
        return super().reducer_override(value)

    def _dynamic_function_reduce(self, function: Any) -> Any:
        make, (code, head, *rest), state, *_ = super()._dynamic_function_reduce(function)
        module: Any = sys.modules.get(getattr(function.__globals__.get("__spec__"), "name", ""))
        if getattr(module, "__dict__", None) is function.__globals__:
            # A local function of a module that the reader can import.
            space, state[1]["__globals__"] = Later(vars, module), {}
        else:
            space = Later(_space, _space_token(function.__globals__), head)
        return make, (code, space, *rest), state, None, None, _set_state


def _space(token: str, head: dict[str, Any]) -> dict[str, Any]:
    inherited = _known.get(token.encode())
    head[_SPACE] = token
    space = head if inherited is None else inherited.__globals__
    return _spaces.setdefault(token, space) if _is_child() else space


def _set_state(function: FunctionType, state: tuple[dict[str, Any], dict[str, Any]]) -> None:
    own, slots = state
    new = {name: value for name, value in slots["__globals__"].items() if name not in function.__globals__}
    CLOUDPICKLE.function_setstate(function, (own, slots | {"__globals__": new}))


def _find(token: bytes | None, name: str, definition: bytes | None) -> Any:
    if token is not None and (found := _known.get(token)) is not None:
        return found
    if definition is None:
        raise pickle.UnpicklingError(
            f"this process has not inherited {name}, whose globals are large or have no pickle: start all "
            "children before you send it, or define it in a module"
        )
    value, met = pickle.loads(definition)
    for its_token, one in met:
        _entries.setdefault(one, _Entry(its_token, is_own=False))
        if _known.setdefault(its_token, one) is one and _is_child():
            _kept.add(one)
    return value
