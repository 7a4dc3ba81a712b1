"""Awaits for several calls in one asyncio task, as timeouts, task groups and cancel scopes expect."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import types
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Generator
    from contextvars import Context

    from isthmus_bridge.executors.objects import scopes
    from isthmus_bridge.executors.objects.loops import Loop

_tasks: set[asyncio.Task[None]] = set()
"""The loop refers to tasks only weakly."""


class Job:
    """One `await`. Without a context of its own, it uses that of its scope."""

    def __init__(
        self, awaitable: Awaitable[Any], scope: scopes.Scope, context: Context | None, runner: Runner
    ) -> None:
        self.runner, self._scope, self._variables = runner, scope, context
        self._awaitable: Any = awaitable
        self._outcome: list[Any] = []
        self.is_done = self.is_cancelled = False
        self.is_cleanup = False
        """Whether it runs even though its task was cancelled before."""
        self.when_done: list[Callable[[], object]] = []

    def take(self) -> Any:
        """Return the result, or raise the exception and forget it: its traceback refers to this job."""
        if self.has_result():
            return self._outcome[0]
        del self._outcome[1:]
        raise self._outcome.pop()

    def has_result(self) -> bool:
        """Whether it has ended without an exception."""
        return self._outcome[1:] == [False]

    def end(self, outcome: Any, *, has_failed: bool) -> None:
        """Record the outcome."""
        if type(self._awaitable) is types.CoroutineType:
            # It has not begun, and would warn of that.
            self._awaitable.close()
        self._awaitable, self._outcome[:], self.is_done = None, [outcome, has_failed], True
        while self.when_done:
            self.when_done.pop()()
        self.runner.loop.check()

    def discard(self) -> None:
        """Cancel it, because nobody waits for it."""
        self.when_done.append(self._outcome.clear)
        self._outcome.clear()
        self.runner.cancel(self)

    def __await__(self) -> Generator[Any, Any, Any]:
        # A task has one context, so each step is given its own here.
        steps, self._awaitable = _awaited(self._awaitable), None
        step: Callable[[Any], Any] = steps.send
        given: Any = None
        while True:
            try:
                waits_for = (self._scope if self._variables is None else self._variables).run(step, given)
            except StopIteration as end:
                return end.value
            finally:
                given = None
            try:
                step, given = steps.send, (yield waits_for)
            except BaseException as error:
                step, given = steps.throw, error


async def _awaited(awaitable: Awaitable[Any]) -> Any:
    return await awaitable


class Runner:
    """An asyncio task that does jobs one after the other, until it is closed."""

    def __init__(self, loop: Loop) -> None:
        self.loop = loop
        self.children: set[Job] = set()
        """The jobs of Swift's child tasks. Their parent waits in Swift, where no cancellation reaches it."""
        self._jobs: collections.deque[Job] = collections.deque()
        self._running: Job | None = None
        self._interruption: asyncio.CancelledError | None = None
        self._wake: asyncio.Future[None] | None = None
        self._is_closed = False
        self.task = contextvars.Context().run(loop.create_task, self._serve())
        _tasks.add(self.task)
        self.task.add_done_callback(self._ended)

    def add(self, job: Job) -> None:
        """Do a job after the earlier ones."""
        self._jobs.append(job)
        self._rouse()
        if self.task.done():
            self.loop.call_soon(self._ended, self.task)

    def is_free(self) -> bool:
        """Whether a new job would begin at once, and undisturbed."""
        return not (self._jobs or self._running or self._interruption or self.task.done())

    def close(self) -> None:
        """End after the jobs that it has."""
        self._is_closed = True
        self._rouse()

    def cancel(self, job: Job) -> None:
        """Cancel one job."""
        if not job.is_cancelled:
            job.is_cancelled = True
            if job is self._running:
                self.task.cancel()

    def take_interruption(self) -> asyncio.CancelledError | None:
        """The cancellation that has come while Swift ran, for the next `await` or the end of the block."""
        interruption, self._interruption = self._interruption, None
        return interruption

    def _rouse(self) -> None:
        if self._wake is not None and not self._wake.done() and not self.loop.is_closed():
            self._wake.set_result(None)

    async def _serve(self) -> None:
        while self._jobs or not self._is_closed:
            if self._jobs:
                await self._do(self._jobs.popleft())
                continue
            self._wake = self.loop.create_future()
            # A program that waits for all tasks must not wait for this one, which only Swift can end.
            asyncio._unregister_task(self.task)
            try:
                await self._wake
            except asyncio.CancelledError as error:
                self._interruption = error
                for child in self.children:
                    child.runner.cancel(child)
            asyncio._register_task(self.task)

    async def _do(self, job: Job) -> None:
        if not job.is_cleanup and (job.is_cancelled or self._interruption):
            job.end(self.take_interruption() or asyncio.CancelledError(), has_failed=True)
            return
        self._running = job
        try:
            job.end(await job, has_failed=False)
        except BaseException as error:
            job.end(error, has_failed=True)
        self._running = None
        if job.is_cancelled:
            # The task goes on. Python 3.10 does not count cancellations.
            with contextlib.suppress(AttributeError):
                self.task.uncancel()  # type: ignore[attr-defined, unused-ignore]

    def supervise(self, child: Job) -> None:
        """Cancel a job of another task when this one is cancelled."""
        self.children.add(child)
        child.when_done.append(lambda: self.children.discard(child))
        if self._interruption:
            child.runner.cancel(child)

    def _ended(self, task: asyncio.Task[None]) -> None:
        # Jobs are left if a program has cancelled all tasks before this one began.
        _tasks.discard(task)
        while self._jobs:
            self._jobs.popleft().end(asyncio.CancelledError(), has_failed=True)
