"""A task that waits for tasks that it submitted lends its slot to other tasks, or runs them itself.

Otherwise tasks that fill all slots could wait for ever for the tasks that they submitted. The client inside
a task therefore reports when the task starts and stops waiting, and what it waits for. The scheduler uses the
slot in the meantime, or sends the awaited task here (`inner`).

Waits with the methods of this package, with `concurrent.futures` and with `await` are known to the client. A
task can also wait in ways that the client does not see: for an `Event` that a callback sets, for another
thread, or by asking `done` in a loop. For these, the client looks from time to time whether the process is
idle although tasks that it submitted are unfinished.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

from isthmus_bridge import cancellation
from isthmus_bridge.runtime import guests, task_end

from ..._base import limits
from ..._protocol import attempt_records as records
from ...errors import ClusterError
from ...future import Future
from ..future_owner import Awaited
from ..link.outbox import Outbox
from .inner import InnerTasks
from .lead import Lead
from .subtasks import Attempt, Canceller, SubTasks, current_attempt
from .waiting import Condition

if TYPE_CHECKING:
    import asyncio


class Reporter(Canceller, Protocol):
    """The interface that is needed from the engine."""

    outbox: Outbox
    lead: Lead

    def push(self) -> None:
        """Send the outbox."""


class BlockedTask:
    """Tells the scheduler when the task that contains this client waits for other tasks."""

    def __init__(self, running: Callable[[], Attempt | None], engine: Reporter) -> None:
        self.subtasks = SubTasks(running, engine, self._hand_over)
        self.inner = InnerTasks(engine)
        self._running = running
        self._engine = engine
        self._attempt: Attempt | None = None
        #: The number of current waits in this attempt. A wait whose end is missed counts until the attempt
        #: ends.
        self._count = 0
        #: Whether the process was idle at the last look, and whether the scheduler was told that the task
        #: waits.
        self._is_idle = self._is_reported = False
        #: The time of the last look, and the cpu time that the process had used.
        self._looked_at = self._used = 0.0
        #: `Ledger.returns` at the last look.
        self._returns = 0
        guests.wakers.append(self.wake)
        engine.when_closed(lambda: guests.wakers.remove(self.wake))

    def noted_waiters(self, waiters: list[Any]) -> Waiters:
        """See `Owner`."""
        return Waiters(waiters, self)

    def noted_await(self, loop: asyncio.AbstractEventLoop) -> AsyncWait:
        """See `Owner`."""
        return AsyncWait(self, loop)

    def enter(self, awaited: int = 0, *, runs: bool = False) -> None:
        """A wait begins, for the task with this sequence number, if it is not 0.

        `runs` says that this thread can run the task itself.
        """
        if self._begin_attempt() is not None:
            self._count += 1
            self._report(awaited, runs=runs)

    def leave(self, *, lingers: bool = False) -> None:
        """A wait has ended. With `lingers`, the slot stays lent until the next `look`, for further waits."""
        attempt = self._running()
        if attempt is None or attempt != self._attempt or not self._count:
            return
        self._count -= 1
        if not self._count:
            self._is_idle, self._looked_at = lingers, 0.0
        self._report()

    def wait_for(self, awaited: Awaited, timeout: float | None) -> bool:
        """Like `Lead.wait_for`, for a wait inside a task."""
        lead, moment = self._engine.lead, limits.LEND_AFTER_SECONDS
        if timeout is not None and timeout <= moment:
            return lead.wait_for(awaited, timeout)
        self._refuse_endless(awaited)
        end = math.inf if timeout is None else time.monotonic() + timeout
        if self.inner.is_used:
            moment = 0.0
        while not lead.wait_for(awaited, moment):
            left = end - time.monotonic()
            if left <= 0:
                return False
            runs = self.inner.can_run() and left > limits.INNER_TIMEOUT_SECONDS_MIN
            with self.inner.waits(runs):
                self.enter(self.sequence(awaited), runs=runs)
                try:
                    self._wait(awaited, end, runs=runs)
                finally:
                    self.leave()
                if runs and self.inner.is_due() and not awaited.done():
                    self.run_inner()
            moment = limits.LEND_AFTER_SECONDS
        return True

    def _wait(self, awaited: Awaited, end: float, *, runs: bool) -> None:
        """Wait until the end of the wait, or until there is a task to run. Repeat the report meanwhile."""
        lead, pause = self._engine.lead, limits.ASK_AGAIN_SECONDS
        over: Awaited = Condition(lambda: awaited.done() or self.inner.is_due()) if runs else awaited
        while True:
            left = end - time.monotonic()
            if left <= 0 or lead.wait_for(over, min(pause, left)):
                return
            self.inner.is_used = False
            pause = min(2 * pause, limits.ASK_AGAIN_SECONDS_MAX)
            self.ask(self.sequence(awaited), runs=runs)

    def ask(self, awaited: int, *, runs: bool) -> None:
        """Repeat the report, because what the task waits for may have changed."""
        if not awaited or self._attempt is None:
            return
        outbox = self._engine.outbox
        with outbox.lock:
            outbox.add(records.blocked(self._attempt, awaited, runs=runs))
        self._engine.push()

    def run_inner(self) -> None:
        """Run a task that this one waits for."""
        resume = self.subtasks.set_aside()
        try:
            self.inner.run()
        except cancellation.TaskCancelled:
            resume()
            self.subtasks.parent_stopped()
            raise
        finally:
            resume()

    def sequence(self, awaited: Awaited) -> int:
        """The number of the task that a wait is for.

        If the wait is for several tasks, this is the oldest unfinished one of the running task. 0 if there is
        none.
        """
        future: Any = getattr(awaited, "future", awaited)
        if isinstance(future, Future) and future.sequence in self._engine.ledger.table:
            return future.sequence
        return self.subtasks.oldest()

    def _hand_over(self, how: task_end.How) -> None:
        """Wait until the scheduler has what the ending task has submitted.

        Otherwise these tasks could be lost with the process, after their job has succeeded.
        """
        ledger = self._engine.ledger
        last = ledger.sequence
        over = Condition(lambda: ledger.has_accepted(last) or not ledger.table)
        if how == "stopped" or over.done():
            return
        self._engine.push()
        if not self._engine.lead.wait_for(over, limits.IDLE_SECONDS):
            # Large arguments may wait for room that only other tasks can make.
            self.enter()
            try:
                self._engine.lead.wait_for(over, None)
            finally:
                self.leave()
        if how == "returned" and ledger.has_failed and not ledger.has_accepted(last):
            raise ClusterError(f"the tasks that this one has submitted were not accepted: {ledger.refusal}")

    def _refuse_endless(self, awaited: Awaited) -> None:
        """Raise `RuntimeError` if a task waits for itself, or for one that it runs inside."""
        future: Any = getattr(awaited, "future", awaited)
        if not isinstance(future, Future):
            return
        task = self._engine.ledger.session, future.sequence
        around = self._running(), current_attempt(), *cancellation.inner
        if any(attempt is not None and attempt[:2] == task for attempt in around):
            raise RuntimeError(
                f"task {future.task_id} waits for its own end, which never comes: do not wait in a task for "
                "its own future, or for that of a task that waits for it"
            )

    def wake(self) -> None:
        """Wake the thread that waits, because another one may have ended its wait."""
        self._engine.lead.waker.wake()

    def look(self) -> float:
        """Check whether the task waits in a way that the client does not see.

        Only the background thread calls this. Returns the number of seconds until the next look.
        """
        self.inner.stop_ended()
        self.inner.give_back()
        attempt = self._begin_attempt()
        if attempt is None:
            return math.inf
        self._repeat_report()
        period = limits.IDLE_SECONDS
        if self._count:
            return period
        if not self.subtasks.are_unfinished():
            self._is_idle, self._looked_at = False, 0.0
            self._report()
            return period
        now = time.monotonic()
        passed = now - self._looked_at
        if passed < period:
            return period - passed
        # Do not count the work of this thread.
        used = time.process_time() - time.thread_time()
        # After a longer break, only the time from now on is known to belong to the same wait.
        if passed < 2 * period:
            self._is_idle = used - self._used < limits.IDLE_CPU_SHARE * passed
        self._looked_at, self._used = now, used
        self._report()
        return period

    def _repeat_report(self) -> None:
        """A scheduler that has restored the session does not know that the task waits."""
        returns = self._engine.ledger.returns
        if returns == self._returns:
            return
        self.inner.scheduler_changed()
        self._returns = returns
        with self._engine.outbox.lock:
            if self._is_reported and self._attempt is not None:
                self._engine.outbox.add(records.blocked(self._attempt, 0, runs=False))
        self._engine.push()

    def _begin_attempt(self) -> Attempt | None:
        """The running attempt. If it is a new one, it does not wait yet."""
        attempt = self._running()
        if attempt is not None and attempt != self._attempt:
            self._attempt, self._count, self._looked_at = attempt, 0, 0.0
            self._is_idle = self._is_reported = False
        return attempt

    def _report(self, awaited: int = 0, *, runs: bool = False) -> None:
        """Tell the scheduler if the task has started or stopped waiting."""
        outbox = self._engine.outbox
        with outbox.lock:
            waits = self._count > 0 or self._is_idle
            if waits == self._is_reported or self._attempt is None:
                return
            self._is_reported = waits
            attempt = self._attempt
            outbox.add(records.blocked(attempt, awaited, runs=runs) if waits else records.resumed(attempt))
        self._engine.push()


class AsyncWait:
    """One `await` of a future inside a task. It is reported if it takes longer and the event loop is free."""

    def __init__(self, blocked: BlockedTask, loop: asyncio.AbstractEventLoop) -> None:
        self._blocked = blocked
        self._loop = loop
        self._is_entered = False
        self._pause = limits.LEND_AFTER_SECONDS
        self._timer = loop.call_later(self._pause, self._enter)

    def _enter(self) -> None:
        """Report the wait. Then look from time to time whether there is a task to run."""
        blocked = self._blocked
        awaited, runs = blocked.sequence(self), blocked.inner.can_run()
        if not self._is_entered:
            self._is_entered = True
            blocked.inner.waiting += 1
            blocked.enter(awaited, runs=runs)
        elif runs and blocked.inner.is_due():
            self._run()
            blocked.ask(blocked.sequence(self), runs=runs)
            self._pause = limits.LEND_AFTER_SECONDS / 2
        elif self._pause > limits.ASK_AGAIN_SECONDS:
            blocked.ask(awaited, runs=runs)
        self._timer = self._loop.call_later(self._pause, self._enter)
        self._pause = min(2 * self._pause, limits.ASK_AGAIN_SECONDS_MAX)

    def _run(self) -> None:
        try:
            self._blocked.run_inner()
        except cancellation.TaskCancelled as error:
            # An event loop would only log it.
            coroutine = cancellation.coroutine
            if coroutine.cancel is None:
                raise
            coroutine.reason = error.reason
            coroutine.cancel()

    def done(self) -> bool:
        """See `Awaited`."""
        return False

    def end(self) -> None:
        """The `await` has ended."""
        self._timer.cancel()
        if self._is_entered:
            self._blocked.inner.waiting -= 1
            self._blocked.leave()


class Waiters(list[object]):
    """The waiters of a future, which `wait` and `as_completed` of concurrent.futures add and remove."""

    def __init__(self, waiters: list[object], blocked: BlockedTask) -> None:
        super().__init__(waiters)
        self._waiters, self._blocked = waiters, blocked

    def append(self, waiter: Any) -> None:
        """Let the thread that is about to wait do so with this client."""
        if not isinstance(waiter.event, WaiterEvent):
            waiter.event = WaiterEvent(self._blocked)
        self._waiters.append(waiter)

    def remove(self, waiter: object) -> None:
        """The wait is over."""
        self._waiters.remove(waiter)


class WaiterEvent(threading.Event):
    """Replaces the event of a waiter, so that the wait is like one for a single future."""

    def __init__(self, blocked: BlockedTask) -> None:
        super().__init__()
        self._blocked = blocked

    def set(self) -> None:
        """See `threading.Event`."""
        super().set()
        self._blocked.wake()

    def wait(self, timeout: float | None = None) -> bool:
        """See `threading.Event`."""
        return self.is_set() or self._blocked.wait_for(Condition(self.is_set), timeout)
