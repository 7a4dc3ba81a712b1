"""Shows each call the state of its `with` block, and of no other: context variables, and `settings`.

A call that waits for a closure is like a block, whose body is the closure.

The closure's calls see the waiting function's settings and share its locks; other calls do neither. There are
two exceptions. Standard streams, `warnings` filters, the working directory and library options are hidden
only if the call has a closure among its arguments. And while reading an attribute waits for a closure, only
context variables are hidden.
"""

from __future__ import annotations

import contextlib
import contextvars
import threading
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.executors.objects.settings import Setting, Snapshot, is_same

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_MAIN = threading.main_thread().ident
_UNSET = object()

current: contextvars.ContextVar[Scope] = contextvars.ContextVar("isthmus_scope")
"""The scope of the running code. The asyncio tasks that it starts inherit it."""


def is_main_thread() -> bool:
    """Another thread, which serves calls while it waits for a closure, has state of its own."""
    return threading.get_ident() == _MAIN


class _Change:
    """A setting that has another value inside a scope."""

    def __init__(self, setting: Setting, original: Any) -> None:
        self.setting, self.original = setting, original
        self.hidden = original
        """The outer value while the scope is active, and otherwise the inner one."""


class Scope:
    """The state of one block, or of all calls outside of blocks."""

    def __init__(self, number: int, outer: Scope | None) -> None:
        self.number, self._outer = number, outer
        self.context = contextvars.copy_context()
        self.context.run(current.set, self)
        self.runner: Any = None
        """The `Runner` of the block, if it has an asyncio task."""
        self.raised: dict[str, BaseException] = {}
        """See `thrown`."""
        self.owns_globals = True
        """Whether a change of a setting of the process is the manager's. The body's are meant for all."""
        self._first = self.context.copy()
        self._shown: contextvars.Context | None = None
        """While a call runs in the context: the variables that other calls see."""
        self._assigned: dict[contextvars.ContextVar[Any], Any] = {}
        self._changes: dict[object, _Change] = {}
        opened[number] = self

    def chain(self) -> list[Scope]:
        """This scope and those around it, as far as they are open."""
        outer = self._outer.chain() if self._outer else []
        return [self, *outer] if self.number in opened else outer

    def run(self, function: Callable[..., Any], /, *args: Any) -> Any:
        """Call a function in this scope."""
        if _Active.scope is not self:
            activate(self)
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

    def go_on(self) -> None:
        """Code of this scope goes on in its own context, after other calls may have run."""
        activate(self)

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

    def note_changes(self) -> None:
        """Take what has changed while this scope was active as its own."""
        if _Active.scope is self and _Active.snapshot is not None:
            for setting, before in _Active.snapshot.changes():
                if self.owns_globals or not setting.is_global:
                    self._changes.setdefault(setting.key, _Change(setting, before))

    def exchange(self) -> None:
        """Put the hidden values of its settings in place."""
        for change in self._changes.values():
            shown = change.setting.read()
            change.setting.write(change.hidden)
            change.hidden = shown

    def close(self) -> None:
        """What the block has not undone stays, as in Python."""
        activate(self)
        with _uninterrupted():
            self.note_changes()
            outer = self.chain()[1]
            for key, change in self._changes.items():
                if is_same(change.setting.read(), change.original):
                    change.setting.write(change.hidden)
                elif outer is not ROOT and (outer.owns_globals or not change.setting.is_global):
                    outer._changes.setdefault(key, _Change(change.setting, change.hidden))
            outer.adopt(self._first, self.copy_context())
            del opened[self.number]
            # The contexts refer to this scope, and would keep their values until a garbage collection.
            self.context = self._first = contextvars.Context()
            self._changes, self.raised, self.runner = {}, {}, None
            _Active.scope, _Active.snapshot = outer, _snapshot(outer)


class CallScope(Scope):
    """The state of a call that may wait for closures, which only the calls of these closures see.

    It runs in the context of the scope around it, where a later call may reset a variable by its token.
    """

    def __init__(self, number: int, outer: Scope, *, has_closure: bool) -> None:
        super().__init__(number, outer)
        # Reading the options of libraries takes longer than a round trip, and any call could reach a closure
        # that Python has stored. Threads share these too.
        self.owns_globals = has_closure or (outer is not ROOT and outer.owns_globals)
        self.runner, self._shown = outer.runner, self._first
        self.raised = self.raised if outer is ROOT else outer.raised
        self._snapshot: Snapshot | None = None

    def call(self, function: Callable[..., Any], *args: Any) -> Any:
        """Make the call, and close the scope."""
        try:
            try:
                current.set(self)
                activate(self)
                self._snapshot = _Active.snapshot
                return function(*args)
            finally:
                self.close()
        finally:
            # A request to stop may have interrupted the first try.
            self.close()

    def note_variables(self) -> None:
        """Another call may run on top of this one. The calls of its closure then get a copy of these."""
        self._shown = contextvars.copy_context()

    def go_on(self) -> None:
        """It takes over what the calls of its closure have assigned in such copies."""
        activate(self)
        while self._assigned:
            contextvars.ContextVar.set(*self._assigned.popitem())

    def close(self) -> None:
        """What the call has not undone stays."""
        if self.number not in opened:
            return
        outer = self.chain()[1]
        current.set(outer)
        self.go_on()
        snapshot, self._snapshot, self._shown = self._snapshot, None, None
        if snapshot is not _Active.snapshot:
            super().close()
            return
        # No other call has run, so nothing was hidden, and comparing the settings can be spared.
        _Active.scope, _Active.snapshot = outer, None if outer is ROOT else snapshot
        del opened[self.number]
        self.context = self._first = contextvars.Context()


opened: dict[int, Scope] = {}
ROOT = Scope(0, None)


class _Active:
    """The scope whose settings are in place, and their values when it became that."""

    scope = ROOT
    snapshot: Snapshot | None = None


def present() -> Scope:
    """The open scope of the running code."""
    scope = current.get(ROOT)
    return scope if scope.number in opened else scope.chain()[0]


def _snapshot(scope: Scope) -> Snapshot | None:
    return None if scope is ROOT else Snapshot(scope.copy_context(), has_globals=scope.owns_globals)


def activate(scope: Scope) -> None:
    """Put the settings of a scope in place."""
    if scope is _Active.scope or not is_main_thread():
        return
    left, entered = _Active.scope.chain(), scope.chain()
    if entered[0] is _Active.scope:
        return
    with _uninterrupted():
        left[0].note_changes()
        for one in (*left, *reversed(entered)):
            if one not in left or one not in entered:
                one.exchange()
        _Active.scope, _Active.snapshot = entered[0], _snapshot(entered[0])


@contextlib.contextmanager
def _uninterrupted() -> Iterator[None]:
    """Put off a request to stop, which would leave the settings half exchanged."""
    if coroutine.cancel is not None:
        yield
        return
    try:
        coroutine.reason, coroutine.cancel = 0, lambda: None
        yield
    finally:
        coroutine.cancel = None
    if coroutine.reason:
        raise TaskCancelled(coroutine.reason)
