"""Makes `multiprocessing` work in a task as in the task's script, which this process cannot import.

Nothing is imported or changed until a task imports `multiprocessing`. `pickles.for_children` does the work.
"""

from __future__ import annotations

import functools
import os
import sys
import weakref
from types import FunctionType
from typing import Any, Final

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.base.after_import import after_import
from isthmus_bridge.pickles import sources
from isthmus_bridge.runtime import program_modules

__all__ = ["adapt"]

_received: Final[set[weakref.ref[FunctionType]]] = set()
"""The functions that have come to this process by value."""

_HEAP_TYPE: Final = 1 << 9
"""The flag of a class that was created at run time."""

_PREPARATION: Final = """
import importlib.util, os, sys
if "--multiprocessing-fork" not in sys.argv:
    os.environ.clear()
    os.environ.update(variables)
if "isthmus_bridge" not in sys.modules and os.path.isfile(bridge):
    spec = importlib.util.spec_from_file_location("isthmus_bridge", bridge)
    sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[spec.name])
"""
"""Runs first in a child that is not forked from the task.

A fork server has the variables of the task that first used it. And this package need not be on `sys.path`.
"""


@functools.cache
def adapt() -> None:
    """Call this before the process loads its first function."""
    after_import(CLOUDPICKLE.place("make_function")[0], _note_functions)
    after_import("multiprocessing.reduction", _extend_pickler)
    after_import("multiprocessing.spawn", _extend_preparation)


def _note_functions(_module: Any) -> None:
    plain, forget = CLOUDPICKLE.make_function, _received.discard

    @functools.wraps(plain)
    def make(*args: Any) -> Any:
        function = plain(*args)
        _received.add(weakref.ref(function, forget))
        return function

    CLOUDPICKLE.replace("make_function", make)


def _extend_pickler(reduction: Any) -> None:
    # The last is the class of what `lru_cache` returns.
    named = (FunctionType, type, type(adapt))

    def reducer_override(_: object, value: Any) -> Any:
        if not issubclass(type(value), named) or _is_found_by_name(value):
            return NotImplemented
        from isthmus_bridge.pickles import for_children

        return _load, for_children.reduced(value)

    reduction.ForkingPickler.reducer_override = reducer_override
    os.register_at_fork(before=_before_fork)


def _load(make: Any, args: tuple[Any, ...]) -> Any:
    # The child may answer with an object of this class, or have children of its own.
    adapt()
    return make(*args)


def _before_fork() -> None:
    if _received:
        from isthmus_bridge.pickles import for_children

        for_children.before_fork(filter(None, (reference() for reference in _received.copy())))


def _is_found_by_name(value: Any) -> bool:
    module = str(getattr(value, "__module__", None))
    if module == "builtins" and isinstance(value, type) and not value.__flags__ & _HEAP_TYPE:
        # `pickle` has its own way for the likes of `type(None)`.
        return True
    found: Any = sys.modules.get(module)
    for part in getattr(value, "__qualname__", "").split("."):
        found = getattr(found, part, None)
    return found is value and not sources.is_source(module)


def _extend_preparation(spawn: Any) -> None:
    from isthmus_bridge.pickles.later import Later

    plain = spawn.get_preparation_data

    @functools.wraps(plain)
    def prepare(name: str) -> Any:
        names = {"variables": dict(os.environ), "bridge": sys.modules["isthmus_bridge"].__file__}
        return plain(name) | {"isthmus": Later(exec, _PREPARATION, names)}

    spawn.get_preparation_data = prepare
    program_modules.share_with_children(spawn)
