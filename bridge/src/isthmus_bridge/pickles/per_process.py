"""Locks, thread-local data and context variables in the globals and class attributes of a program.

They cannot be pickled. Each process that imports a module has its own, so an executor gets new ones too when
a function or class of `__main__` is pickled by value.
"""

from __future__ import annotations

import threading
from contextvars import Context, ContextVar
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["KINDS", "replace"]


class _New:
    """Pickled as a call of `make`."""

    def __init__(self, make: Callable[..., Any], *args: Any) -> None:
        self._call = make, args

    def __reduce__(self) -> tuple[Any, ...]:
        return self._call


def _lock() -> Any:
    return threading.Lock()


def _reentrant_lock() -> Any:
    return threading.RLock()


def _variable(name: str, *default: Any) -> ContextVar[Any]:
    return ContextVar(name, default=default[0]) if default else ContextVar(name)


def _new_variable(variable: ContextVar[Any]) -> _New:
    try:
        return _New(_variable, variable.name, Context().run(variable.get))
    except LookupError:
        return _New(_variable, variable.name)


KINDS: Final[dict[type, Callable[[Any], _New]]] = {
    type(threading.Lock()): lambda _: _New(_lock),
    type(threading.RLock()): lambda _: _New(_reentrant_lock),
    threading.local: lambda _: _New(threading.local),
    ContextVar: _new_variable,
}
"""The types, and functions that return what is pickled instead of an object of this type."""


def replace(values: dict[str, Any]) -> None:
    """Let the pickle of `values` contain new objects instead of those of this process."""
    for name, value in values.items():
        new = KINDS.get(type(value))
        if new is not None:
            values[name] = new(value)
