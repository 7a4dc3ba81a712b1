"""What Swift does with objects besides calling them. Clients name these functions, so they must stay."""

from __future__ import annotations

import importlib
import itertools
import operator
import sys
import threading
from typing import Any

from isthmus_bridge.cancellation import TaskCancelled
from isthmus_bridge.objects import awaiting, closures, table, thrown

set_attribute, delete_attribute, length, represent, awaited = setattr, delattr, len, repr, awaiting.run


def import_module(name: str) -> Any:
    """Import a module, also one that was written after the process has first looked at its folder."""
    if name not in sys.modules:
        importlib.invalidate_caches()
    return importlib.import_module(name)


def same(value: Any) -> Any:
    """Return the argument."""
    return value


def apply(name: str, *operands: Any) -> Any:
    """Apply an operator."""
    return getattr(operator, name)(*operands)


def _key(indices: tuple[Any, ...]) -> Any:
    return indices[0] if len(indices) == 1 else indices


def get_item(container: Any, *indices: Any) -> Any:
    """Read a subscript."""
    return container[_key(indices)]


def set_item(container: Any, value: Any, *indices: Any) -> None:
    """Assign to a subscript."""
    container[_key(indices)] = value


def delete_item(container: Any, *indices: Any) -> None:
    """Delete a subscript."""
    del container[_key(indices)]


def unpack(iterable: Any, numbers: list[int]) -> list[Any]:
    """Keep the elements under these numbers, and return their forms."""
    elements = list(itertools.islice(iterable, len(numbers) + 1))
    if len(elements) != len(numbers):
        found = "more" if len(elements) > len(numbers) else len(elements)
        raise ValueError(f"{len(numbers)} values are to be unpacked, but there are {found}")
    return list(map(table.keep, numbers, elements))


def iterate(iterable: Any) -> tuple[bool, Any]:
    """Whether the iteration is asynchronous, and its iterator."""
    return (True, aiter(iterable)) if hasattr(type(iterable), "__aiter__") else (False, iter(iterable))


def advance(iteration: tuple[bool, Any]) -> Any:
    """The next element."""
    is_asynchronous, iterator = iteration
    if is_asynchronous:
        return awaiting.run(awaiting.advance(iterator, table.EXHAUSTED))
    return next(iterator, table.EXHAUSTED)


class Context:
    """One `with` statement."""

    def __init__(self, manager: Any) -> None:
        # An asynchronous one often has an `__enter__` that only raises an exception.
        self._is_asynchronous = hasattr(type(manager), "__aenter__")
        names = ("__aenter__", "__aexit__") if self._is_asynchronous else ("__enter__", "__exit__")
        if not all(hasattr(type(manager), name) for name in names):
            raise TypeError(f"an object of type {type(manager).__name__} is not a context manager")
        self._enter, self._leave = (getattr(manager, name) for name in names)
        self._is_entered = False
        self._answer: bool | Exception = False

    def enter(self) -> Any:
        """Enter the context."""
        entered = awaiting.run(self._enter()) if self._is_asynchronous else self._enter()
        self._is_entered = True
        thrown.begin_catching(self)
        return entered

    def leave(self, told: Any) -> bool:
        """Leave the context, if it was entered. Returns whether the error of the body is suppressed."""
        if self._is_entered:
            self._is_entered = False
            # Swift asks again if the request or its answer was lost.
            self._answer = RuntimeError("the context manager was interrupted while it was left")
            try:
                self._answer = self._call_manager(told)
            except Exception as error:
                self._answer = RuntimeError(f"the context manager raised {error!r} when it was left")
                raise
        if isinstance(self._answer, Exception):
            raise self._answer
        return self._answer

    def _call_manager(self, told: Any) -> bool:
        error = None if told is None else thrown.exception(*told)
        thrown.end_catching(self)
        details = (None, None, None) if error is None else (type(error), error, error.__traceback__)
        try:
            result = awaiting.run(self._leave(*details)) if self._is_asynchronous else self._leave(*details)
        except BaseException as raised:
            if raised is error:
                return False
            raise
        return error is not None and not isinstance(error, TaskCancelled) and bool(result)


def tidy(idle: list[int]) -> dict[str, Any]:
    """Let threads call their closures, and say which of these closures Python does not refer to."""
    served = closures.stack.serve_threads()
    return {
        "dropped": [number for number in idle if number not in closures.living],
        "threads": bool(closures.living) and threading.active_count() > 1,
        "served": served,
    }


def script_globals() -> dict[str, Any]:
    """Those of the main module, whose functions and classes are pickled by value."""
    return vars(sys.modules["__main__"])


def _run(source: Any, mode: str, names: Any, local_names: Any) -> Any:
    if isinstance(source, (str, bytes)):
        source = compile(source.lstrip() if mode == "eval" else source, "<string>", mode, dont_inherit=True)
    return eval(source, script_globals() if names is None else names, local_names)


SCOPED: dict[str, Any] = {
    "eval": lambda source, globals=None, locals=None: _run(source, "eval", globals, locals),  # noqa: A006
    "exec": lambda source, globals=None, locals=None: _run(source, "exec", globals, locals),  # noqa: A006
    "globals": script_globals,
    "locals": script_globals,
}
"""Replacements of the built-in functions that would see the variables of their caller, the bridge."""
