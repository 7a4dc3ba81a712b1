"""Lets calls wait for their coroutines, side by side.

A call runs the event loop until its coroutine has ended or another request waits. Then it is *suspended*:
Swift keeps the loop running with `tidy`, which reports the end, and fetches the result with `resume`.

While the loop has work, the client submits about three tasks a second to keep it going. The coroutines of one
Swift task run in one asyncio task. A cancelled call waits to learn whether its coroutine had already
finished, and if so returns the result. A closure that a coroutine calls blocks the loop, so the coroutines
that the closure calls run in a second loop, and cannot use objects that are bound to the first.
"""

from __future__ import annotations

import contextlib
import contextvars
import importlib
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.executors.objects import scopes, table
from isthmus_bridge.executors.objects.limits import CALLERS_KEPT_MAX, CLEANUP_SECONDS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterator

    from isthmus_bridge.executors.objects.loops import Loop
    from isthmus_bridge.executors.objects.runners import Job, Runner

# asyncio takes long to import, and most interpreters never need it.

_loops: list[Loop] = []
"""The second is for closures that a coroutine calls, which block the first, and so on."""

_callers: dict[int, Runner] = {}
"""The asyncio task of each Swift task, the latest last. Sessions and locks may belong to one."""

_jobs: dict[int, Job] = {}
"""Those of calls that Swift has not released. A cancelled call may still come for its result."""

_suspended: set[int] = set()
_ended: list[int] = []

cleanups: list[Job] = []
"""Jobs that nobody waits for, and that should end before the next call."""


class Await:
    """A result that has to be awaited. It is a job already if the call has chosen its asyncio task."""

    def __init__(self, awaitable: Awaitable[Any] | None = None, job: Job | None = None) -> None:
        self._awaitable, self._job = awaitable, job
        self._variables = contextvars.copy_context()

    def start(self, scope: scopes.Scope, caller: int, *, owns_block: bool) -> Job:
        """Begin to await it."""
        if self._job is not None:
            return self._job
        assert self._awaitable is not None, "it has one of both"
        if owns_block and scope.runner is not None:
            return submit(self._awaitable, scope, None, scope.runner)
        before, context = self._variables, self._variables.copy()
        job = submit(self._awaitable, scope, context, _runner_of(caller))
        job.when_done.append(lambda: scope.adopt(before, context))
        supervise(job, scope)
        return job


def is_running() -> bool:
    """Whether a call is inside the first loop."""
    return bool(_loops) and _loops[0].is_running()


def has_work() -> bool:
    """Whether anything may run in the background."""
    return any(one.is_running() or (not one.is_closed() and one.has_work()) for one in _loops[:1])


@contextlib.contextmanager
def held() -> Iterator[None]:
    """Keep the running loop from returning to its call while a closure has taken the place of that."""
    holders = _loops[0].holders if is_running() and scopes.is_main_thread() else []
    try:
        holders.append(None)
        yield
    finally:
        del holders[-1:]
        if is_running():
            # The call goes on as another task of the cluster, which has to watch for requests anew.
            _loops[0].call_soon_threadsafe(_loops[0].end_run)


def free_loop() -> Loop:
    """The first loop that can run."""
    # First, because this import makes the first loop.
    importlib.import_module("asyncio")
    from isthmus_bridge.executors.objects.loops import Loop

    _loops[:] = [one for one in _loops if not one.is_closed()]
    if all(one.is_running() for one in _loops):
        _loops.append(Loop())
    return next(one for one in _loops if not one.is_running())


def new_runner() -> Runner:
    """A new asyncio task, which has to be closed."""
    loop = free_loop()
    from isthmus_bridge.executors.objects.runners import Runner

    return Runner(loop)


def _runner_of(caller: int) -> Runner:
    # A closure runs in the Swift task of a call that may still use its own.
    caller = -caller if is_running() else caller
    runner = _callers.pop(caller, None)
    if runner is not None and (not runner.is_free() or runner.loop is not free_loop()):
        runner.close()
        runner = None
    runner = _callers[caller] = runner or new_runner()
    if len(_callers) > CALLERS_KEPT_MAX:
        _callers.pop(next(iter(_callers))).close()
    return runner


def submit(
    awaitable: Awaitable[Any], scope: scopes.Scope, context: contextvars.Context | None, runner: Runner
) -> Job:
    """Await in a certain asyncio task."""
    from isthmus_bridge.executors.objects.runners import Job

    runner.add(job := Job(awaitable, scope, context, runner))
    return job


def supervise(job: Job, scope: scopes.Scope) -> None:
    """Let the timeouts of the blocks around a job cancel it."""
    for one in scope.chain():
        if one.runner and one.runner is not job.runner and one.runner.loop is job.runner.loop:
            one.runner.supervise(job)


def result(job: Job, number: int) -> Any:
    """The result of the job of a call, or `SUSPENDED`. A request to stop cancels it."""
    loop, reason = job.runner.loop, 0
    yields = loop is _loops[0] and scopes.is_main_thread()
    _jobs[number], table.when_freed[number] = job, _abandon
    table.note_made(number)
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
        job.runner.cancel(job)
        raise
    if job.is_done:
        return job.take()
    _suspended.add(number)
    job.when_done.append(lambda: _ended.append(number))
    return table.SUSPENDED


def resume(number: int) -> Any:
    """The result of a suspended call, or `SUSPENDED` again."""
    if not _jobs[number].is_done:
        return table.SUSPENDED
    _suspended.discard(number)
    return _jobs[number].take()


def recover(number: int) -> Any:
    """Cancel the coroutine of a call. Returns its result if that comes too late, and otherwise `STOPPED`."""
    if (job := _jobs.get(number)) is None:
        return table.STOPPED
    job.runner.cancel(job)
    return resume(number) if job.has_result() else table.STOPPED


def _abandon(number: int) -> None:
    job = _jobs.pop(number)
    _suspended.discard(number)
    job.discard()
    if not job.is_done:
        cleanups.append(job)


def clean_up() -> None:
    """Give the `cleanups` a moment. Those that need longer go on in the background."""
    jobs, cleanups[:] = cleanups[:], []
    if not _is_blocked():
        _run(lambda: all(one.is_done for one in jobs), CLEANUP_SECONDS, yields=False)


def run_loop(seconds: float) -> dict[str, Any]:
    """Run the loop while no request waits. Returns its state, and the suspended calls that have ended."""
    if _loops and _is_blocked():
        state = "blocked"
    elif not has_work():
        state = "idle"
    elif _is_paused():
        state = "paused"
    else:
        is_interrupted = _run(lambda: _ended, seconds, yields=True)
        state = "idle" if not _loops[0].has_work() else "interrupted" if is_interrupted else "busy"
    ended, _ended[:] = _ended[:], []
    return {"loop": state, "ended": ended, "awaits": bool(_callers or _jobs)}


def _is_paused() -> bool:
    """As in Python, other coroutines run during a synchronous block only while its own code awaits."""
    if not table.holds or not table.holds[-1].pauses_loop:
        return False
    own = table.holds[-1].entries
    return not (
        any(number in own and not job.is_done for number, job in _jobs.items())
        or any(number in own and scope.is_asynchronous for number, scope in scopes.opened.items())
    )


def _is_blocked() -> bool:
    return is_running() or not scopes.is_main_thread()


def _run(is_done: Any, seconds: float, *, yields: bool) -> bool:
    loop = free_loop()
    is_interrupted = loop.run_until(is_done, loop.stop, yields=yields, seconds=seconds)
    if coroutine.reason:
        raise TaskCancelled(coroutine.reason)
    return is_interrupted
