"""The statement `with`, whose body runs in Swift.

A synchronous block has the interpreter to itself; see `holds`. The cancel scopes of anyio count as
asynchronous.

If an object supports both `with` and `async with`, the asynchronous form is used. The entry, the body's calls
and the exit then run in one asyncio task. Calls from Swift child tasks run concurrently with that task, and
are cancelled with it. Cancellation is never suppressed.
"""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled
from isthmus_bridge.executors.objects import awaitables, awaiting, holds, scopes, table, thrown
from isthmus_bridge.executors.objects.running_loop import package_of

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from isthmus_bridge.executors.objects.runners import Runner


def prepare(manager: Any, entry: int, number: int, owns_outer: bool, caller: int) -> bool:
    """Keep a `with` statement under the number of its block. Returns whether that will be a hold."""
    context = Context(manager, entry, number, owns_outer, caller)
    table.keep(number, context)
    return not context.needs_task


def enter(number: int) -> Any:
    """Enter the context. Swift calls `leave` afterwards, whatever happens."""
    return table.objects[number].enter()


def leave(number: int, told: Any) -> Any:
    """Leave the context, if it was entered. Returns whether the error of the body is suppressed."""
    return table.objects[number].leave(told)


class Context:
    """One `with` statement."""

    def __init__(self, manager: Any, entry: int, number: int, owns_outer: bool, caller: int) -> None:
        awaitables.note_opened(manager)
        self._entered = [manager] if entry in table.entered else []
        self._manager = manager = table.entered.pop(entry, manager)
        # An asynchronous one often has an `__enter__` that only raises an exception.
        self._is_asynchronous = hasattr(type(manager), "__aenter__")
        names = ("__aenter__", "__aexit__") if self._is_asynchronous else ("__enter__", "__exit__")
        if not all(hasattr(type(manager), name) for name in names):
            raise TypeError(f"an object of type {type(manager).__name__} is not a context manager")
        self._enter, self._leave = getattr(manager, names[0]), getattr(manager, names[1])
        is_generator = isinstance(manager, contextlib._GeneratorContextManagerBase)
        maker = getattr(manager, "func", None) if is_generator else type(manager)
        # The cancel scopes of anyio are ordinary managers, but belong to a task.
        is_cancel_scope = package_of(maker) == "anyio" and maker.__module__ != "anyio.from_thread"
        self.needs_task = self._is_asynchronous or is_cancel_scope
        self._number, self._owns_outer, self._caller = number, owns_outer, caller
        self._outer = self._scope = scopes.present()
        self._runner: Runner | None = None
        self._hold: table.Hold | None = None
        self._is_open = self._is_entered = False
        self._answer: bool | Exception = False

    def enter(self) -> Any:
        """See the function `enter`."""
        self._is_open = True
        holds.end_of(self._manager)
        self._scope = scopes.Scope(self._number, self._outer, self._caller)
        self._scope.runner = self._outer.runner if self._owns_outer else None
        if not self.needs_task:
            self._hold = holds.begin(self._scope)
            value = self._scope.run(self._enter)
            self._is_entered = True
            return value
        self._scope.is_asynchronous = True
        self._runner = self._scope.runner = self._scope.runner or awaiting.new_runner()
        return self._in_task(self._enter_in_task(), is_cleanup=False)

    def _in_task(self, awaitable: Awaitable[Any], *, is_cleanup: bool) -> awaiting.Await:
        assert self._runner is not None, "the block has a task"
        job = awaiting.submit(awaitable, self._scope, None, self._runner)
        job.is_cleanup = is_cleanup
        if is_cleanup:
            job.when_done.append(self._close)
        else:
            awaiting.supervise(job, self._scope)
        return awaiting.Await(job=job)

    async def _enter_in_task(self) -> Any:
        if self._entered:
            value = self._entered.pop()
        else:
            value = await self._enter() if self._is_asynchronous else self._enter()
        self._is_entered = True
        return value

    def leave(self, told: Any) -> Any:
        """See the function `leave`."""
        if not self._is_open:
            # Swift asks again if the request or its answer was lost.
            if isinstance(self._answer, Exception):
                raise self._answer
            return self._answer
        self._is_open = False
        self._answer = RuntimeError("the context manager was interrupted while it was left")
        leaving = self._call_manager(told)
        if self._runner is not None:
            return self._in_task(leaving, is_cleanup=True)
        try:
            # It awaits nothing.
            self._scope.run(leaving.send, None)
        except StopIteration as end:
            return end.value
        finally:
            self._close()

    async def _call_manager(self, told: Any) -> bool:
        if not self._is_entered:
            self._answer = False
            return False
        given = error = None if told is None else thrown.exception(*told)
        # A timeout that has passed while Swift ran must still take effect.
        if (
            self._runner
            and (late := self._runner.take_interruption())
            and isinstance(error or late, type(late))
        ):
            error = late
        details = (None, None, None) if error is None else (type(error), error, error.__traceback__)
        try:
            result = await self._leave(*details) if self._is_asynchronous else self._leave(*details)
            if error is not None and error is not given and not result:
                raise error
        except BaseException as raised:
            is_wrapped = isinstance(given, TaskCancelled) and getattr(raised, "exceptions", ()) == (given,)
            if raised is not given and not is_wrapped:
                self._answer = RuntimeError(f"the context manager raised {raised!r} when it was left")
                raise
            result = False
        self._answer = error is not None and not isinstance(error, TaskCancelled) and bool(result)
        return self._answer

    def _close(self) -> None:
        holds.end(self._hold)
        if self._runner is not None and self._runner is not self._outer.runner:
            self._runner.close()
        if self._scope is not self._outer:
            self._scope.close()
