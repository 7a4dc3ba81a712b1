"""Lets calls wait for their coroutines, side by side.

A call runs the event loop until its coroutine has ended or another request waits. Then it is *suspended*:
Swift keeps the loop running with `tidy`, which reports the end, and fetches the result with `resume`.
"""

from __future__ import annotations

import contextvars
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.objects import scopes, table
from isthmus_bridge.objects.limits import CLEANUP_SECONDS

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from isthmus_bridge.objects.loops import Loop
    from isthmus_bridge.objects.runners import Job, Runner

# asyncio takes long to import, and most interpreters never need it.

_loops: list[Loop] = []
"""The second is for closures that a coroutine calls, which block the first, and so on."""

_suspended: dict[int, Job] = {}
_ended: list[int] = []

cleanups: list[Job] = []
"""Jobs that nobody waits for, and that should end before the next call."""


class Await:
    """A result that has to be awaited. It is a job already if the call has chosen its asyncio task."""

    def __init__(self, awaitable: Awaitable[Any] | None = None, job: Job | None = None) -> None:
        self._awaitable, self._job = awaitable, job
        self._variables = contextvars.copy_context()

    def start(self, scope: scopes.Scope, *, owns_block: bool) -> Job:
        """Begin to await it."""
        if self._job is not None:
            return self._job
        assert self._awaitable is not None, "it has one of both"
        if owns_block and scope.runner is not None:
            return submit(self._awaitable, scope, None, scope.runner)
        before, context = self._variables, self._variables.copy()
        job = submit(self._awaitable, scope, context, new_runner())
        job.runner.close()
        job.when_done.append(lambda: scope.adopt(before, context))
        supervise(job, scope)
        return job


def is_running() -> bool:
    """Whether a call is inside the first loop."""
    return bool(_loops) and _loops[0].is_running()


def has_work() -> bool:
    """Whether anything may run in the background."""
    return any(not one.is_closed() and one.has_work() for one in _loops)


def free_loop() -> Loop:
    """The first loop that can run."""
    from isthmus_bridge.objects.loops import Loop

    _loops[:] = [one for one in _loops if not one.is_closed()]
    if all(one.is_running() for one in _loops):
        _loops.append(Loop())
    return next(one for one in _loops if not one.is_running())


def new_runner() -> Runner:
    """A new asyncio task, which has to be closed."""
    from isthmus_bridge.objects.runners import Runner

    return Runner(free_loop())


def submit(
    awaitable: Awaitable[Any], scope: scopes.Scope, context: contextvars.Context | None, runner: Runner
) -> Job:
    """Await in a certain asyncio task."""
    from isthmus_bridge.objects.runners import Job

    runner.add(job := Job(awaitable, scope, context, runner))
    return job


def supervise(job: Job, scope: scopes.Scope) -> None:
    """Let the timeouts of the blocks around a job cancel it."""
    for one in scope.chain():
        if one.runner and one.runner is not job.runner and one.runner.loop is job.runner.loop:
            one.runner.supervise(job)


def result(job: Job, number: int, *, may_suspend: bool) -> Any:
    """The result of the job of a call, or `SUSPENDED`. A request to stop cancels it."""
    loop, reason = job.runner.loop, 0
    yields = may_suspend and loop is _loops[0] and scopes.is_main_thread()
    try:
        # Other calls' coroutines must not run as this call, whose cancellation would hit their closures.
        is_waited_for = yields and bool(_suspended)
        while not job.is_done and not is_waited_for:
            is_waited_for = loop.run_until(lambda: job.is_done, lambda: job.runner.cancel(job), yields=yields)
            if coroutine.reason:
                reason, yields, is_waited_for = coroutine.reason, False, False
        if reason:
            raise TaskCancelled(reason)
    except BaseException:
        job.discard()
        raise
    if job.is_done:
        return job.take()
    table.when_freed[number] = _abandon
    _suspended[number] = job
    job.when_done.append(lambda: _ended.append(number))
    return table.SUSPENDED


def resume(number: int) -> Any:
    """The result of a suspended call, or `SUSPENDED` again."""
    return _suspended.pop(number).take() if _suspended[number].is_done else table.SUSPENDED


def _abandon(number: int) -> None:
    if (job := _suspended.pop(number, None)) is not None:
        job.discard()
        cleanups.append(job)


def clean_up() -> None:
    """Give the `cleanups` a moment. Those that need longer go on in the background."""
    jobs, cleanups[:] = cleanups[:], []
    if not _is_blocked():
        _run(lambda: all(one.is_done for one in jobs), CLEANUP_SECONDS, yields=False)


def run_loop(seconds: float) -> dict[str, Any]:
    """Run the loop while no request waits. Returns its state, and the suspended calls that have ended."""
    if not _loops or _loops[0].is_closed():
        state = "idle"
    elif _is_blocked():
        state = "blocked"
    else:
        is_interrupted = _run(lambda: _ended, seconds, yields=True)
        state = "idle" if not _loops[0].has_work() else "interrupted" if is_interrupted else "busy"
    ended, _ended[:] = _ended[:], []
    return {"loop": state, "ended": ended}


def _is_blocked() -> bool:
    return is_running() or not scopes.is_main_thread()


def _run(is_done: Any, seconds: float, *, yields: bool) -> bool:
    loop = free_loop()
    is_interrupted = loop.run_until(is_done, loop.stop, yields=yields, seconds=seconds)
    if coroutine.reason:
        raise TaskCancelled(coroutine.reason)
    return is_interrupted
