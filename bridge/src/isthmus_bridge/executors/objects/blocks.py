"""The statement `with`, whose body runs in Swift.

If an object supports both `with` and `async with`, the asynchronous form is used. The entry, the body's calls
and the exit then run in one asyncio task. Calls from Swift child tasks run concurrently with that task, and
are cancelled with it. Cancellation is never suppressed.
"""

from __future__ import annotations

import contextlib
import contextvars
import sys
import warnings
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled
from isthmus_bridge.executors.objects import (
    awaitables,
    awaiting,
    locks,
    overlaps,
    scopes,
    table,
    thrown,
)
from isthmus_bridge.executors.objects.limits import LOCK_POLL_SECONDS
from isthmus_bridge.executors.objects.settings import Snapshot, package_of

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from isthmus_bridge.executors.objects.runners import Runner

#: These keep the settings of a thread in compiled code that `settings` does not know.
_NOT_ISOLATED = {"jax", "tensorflow", "mlx"}


class Context:
    """One `with` statement."""

    def __init__(self, manager: Any, entry: int, number: int, owns_outer: bool) -> None:
        awaitables.note_opened(manager)
        self._entered = [manager] if entry in table.entered else []
        self._manager = manager = table.entered.pop(entry, manager)
        # An asynchronous one often has an `__enter__` that only raises an exception.
        self._is_asynchronous = hasattr(type(manager), "__aenter__")
        names = ("__aenter__", "__aexit__") if self._is_asynchronous else ("__enter__", "__exit__")
        if not all(hasattr(type(manager), name) for name in names):
            raise TypeError(f"an object of type {type(manager).__name__} is not a context manager")
        locks.install()
        overlaps.note_entry(entry)
        # The guard of a lock must see `__enter__` at the time of the entry, and in the scope of the block.
        self._enter: Callable[[], Any] = lambda: getattr(manager, names[0])()
        self._leave = getattr(manager, names[1])
        self._lock = locks.of_manager(manager)
        self._number, self._owns_outer = number, owns_outer
        self._outer = self._scope = scopes.present()
        self._runner: Runner | None = None
        self._shared_name: str | None = None
        self._is_open = self._is_entered = False
        self._answer: bool | Exception = False

    def enter(self) -> Any:
        """Enter the context. Swift calls `leave` afterwards, whatever happens."""
        is_generator = isinstance(self._manager, contextlib._GeneratorContextManagerBase)
        maker = getattr(self._manager, "func", None) if is_generator else type(self._manager)
        package = package_of(maker)
        self._shared_name = overlaps.name_if_shared(maker)
        # A lock waits for the other task, and an asynchronous manager may do so.
        if self._shared_name and self._lock is None and not self._is_asynchronous:
            overlaps.note_call()
        own = self._take_back() if overlaps.is_eager(type(self._manager)) else []
        self._is_open = True
        if scopes.is_main_thread():
            self._scope = scopes.Scope(self._number, self._outer)
            self._scope.runner = self._outer.runner if self._owns_outer else None
            scopes.activate(self._scope)
        for setting, value in own:
            setting.write(value)
        if package in _NOT_ISOLATED:
            text = f"all Swift tasks of an interpreter see what a block of {package} sets: give each its own"
            warnings.warn(text, RuntimeWarning, stacklevel=1)
        # The cancel scopes of anyio are ordinary managers, but belong to a task.
        needs_task = self._is_asynchronous or (package == "anyio" and maker.__module__ != "anyio.from_thread")
        if not needs_task and not self._must_wait():
            return self._has_entered(self._run(self._enter))
        self._runner = self._scope.runner or awaiting.new_runner()
        if needs_task and self._scope is not self._outer:
            self._scope.runner = self._runner
        return self._in_task(self._enter_in_task(), is_cleanup=False)

    def _take_back(self) -> list[Any]:
        """Undo what the constructor has set, and return it."""
        snapshot = Snapshot(contextvars.copy_context())
        self._leave(None, None, None)
        return list(snapshot.changes())

    def _must_wait(self) -> bool:
        """Whether another Swift task has this lock. Blocking on it would block that task too."""
        return self._lock is not None and locks.is_held_by_other(self._lock)

    def _run(self, method: Any, *args: Any) -> Any:
        return method(*args) if self._scope is self._outer else self._scope.run(method, *args)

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
        while self._must_wait():
            await sys.modules["asyncio"].sleep(LOCK_POLL_SECONDS)
        if self._entered:
            return self._has_entered(self._entered.pop())
        return self._has_entered(await self._enter() if self._is_asynchronous else self._enter())

    def _has_entered(self, value: Any) -> Any:
        self._is_entered = True
        if self._scope is self._outer:
            thrown.begin_catching(self)
            return value
        if self._lock is not None:
            locks.entered[self._scope] = self._lock
        if self._shared_name:
            overlaps.watched[self._scope] = self._shared_name
        self._scope.note_changes()
        self._scope.owns_globals = isinstance(
            self._manager, (contextlib.ExitStack, contextlib.AsyncExitStack)
        )
        return value

    def leave(self, told: Any) -> Any:
        """Leave the context, if it was entered. Returns whether the error of the body is suppressed."""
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
            self._run(leaving.send, None)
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
        thrown.end_catching(self)
        if self._runner is not None and self._runner is not self._outer.runner:
            self._runner.close()
        if self._scope is not self._outer:
            locks.entered.pop(self._scope, None)
            overlaps.watched.pop(self._scope, None)
            self._scope.close()
