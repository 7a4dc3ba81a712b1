"""Shows each call the context variables of its block, which is the body of a `with` or of a closure."""

from __future__ import annotations

import contextvars
import threading
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

_MAIN = threading.main_thread().ident
_UNSET = object()

current: contextvars.ContextVar[Scope] = contextvars.ContextVar("isthmus_scope")
"""The scope of the running code. The asyncio tasks that it starts inherit it."""


def is_main_thread() -> bool:
    """Another thread serves calls while it waits for a closure."""
    return threading.get_ident() == _MAIN


class Scope:
    """The state of one block, or of all calls outside of blocks."""

    def __init__(self, number: int, outer: Scope | None, caller: int | None = None) -> None:
        self.number, self._outer = number, outer
        self.caller = caller
        """The Swift task that has entered the `with`."""
        self.context = contextvars.copy_context()
        self.context.run(current.set, self)
        self.runner: Any = None
        """The `Runner` of the block, if it has an asyncio task."""
        self.is_asynchronous = False
        self.raised: dict[str, BaseException] = {}
        """See `thrown`."""
        self._first = self.context.copy()
        self._shown: contextvars.Context | None = None
        """While a call runs in the context: the variables that other calls see."""
        self._assigned: dict[contextvars.ContextVar[Any], Any] = {}
        opened[number] = self

    def chain(self) -> list[Scope]:
        """This scope and those around it, as far as they are open."""
        outer = self._outer.chain() if self._outer else []
        return [self, *outer] if self.number in opened else outer

    def run(self, function: Callable[..., Any], /, *args: Any) -> Any:
        """Call a function in this scope."""
        if self._shown is not None:
            # A call of this scope waits for a closure, and a context can be entered only once.
            before, copy = self.copy_context(), self.copy_context()
            try:
                return copy.run(function, *args)
            finally:
                self.adopt(before, copy)
        try:
            while self._assigned:
                self.context.run(contextvars.ContextVar.set, *self._assigned.popitem())
            self._shown = self.context.copy()
            return self.context.run(function, *args)
        finally:
            shown, self._shown = self._shown, None
            if self._assigned and shown is not None:
                # This call has ended after those that it has let in, so its values stay.
                for variable, value in self.context.items():
                    if value is not shown.get(variable, _UNSET):
                        self._assigned.pop(variable, None)

    def _variables(self) -> contextvars.Context:
        return self.context if self._shown is None else self._shown

    def copy_context(self) -> contextvars.Context:
        """The context variables, for code that runs beside other calls."""
        copy = self._variables().copy()
        for variable, value in self._assigned.items():
            copy.run(variable.set, value)
        return copy

    def adopt(self, before: contextvars.Context, after: contextvars.Context) -> None:
        """Keep what such code has assigned, as the next line in Python would see it. Later values stay."""
        for variable, value in after.items():
            own = self._assigned.get(variable, self._variables().get(variable, _UNSET))
            if own is before.get(variable, _UNSET) is not value:
                self._assigned[variable] = value

    def close(self) -> None:
        """What the block has not undone stays, as in Python. A second call does nothing."""
        if self.number not in opened:
            return
        self._hand_over()
        del opened[self.number]
        # The contexts refer to this scope, and would keep their values until a garbage collection.
        self.context = self._first = contextvars.Context()
        self.raised, self.runner = {}, None

    def _hand_over(self) -> None:
        self.chain()[1].adopt(self._first, self.copy_context())


class ClosureScope(Scope):
    """That of a closure. Its calls run on top of the code that waits for it, and in that code's context."""

    def __init__(self, number: int) -> None:
        super().__init__(number, present())
        current.set(self)

    def run(self, function: Callable[..., Any], /, *args: Any) -> Any:
        """Call a function in this scope."""
        self._take_assigned()
        try:
            return function(*args)
        finally:
            self.context = contextvars.copy_context()

    def _take_assigned(self) -> None:
        while self._assigned:
            contextvars.ContextVar.set(*self._assigned.popitem())

    def _hand_over(self) -> None:
        self._take_assigned()
        current.set(self.chain()[1])


opened: dict[int, Scope] = {}
ROOT = Scope(0, None)


def present() -> Scope:
    """The open scope of the running code."""
    scope = current.get(ROOT)
    return scope if scope.number in opened else scope.chain()[0]
