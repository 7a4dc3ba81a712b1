"""Runs the queue of a pool: finds the tasks that have ended, and sends the calls that may follow.

It has no thread. A step is taken by whoever submits a call, reads an answer or drives the link. Steps never
wait, and run no code of the user but to unpickle a batch. A thread that finds another one in a step leaves
its work to that one.

The lock of the pool comes after `lead_lock`, and before the other locks of `_session.ledger`.
"""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import CancelledError
from typing import Any, Final

from ..._base.interrupts import is_interactive
from ..._base.locks import reentrant_lock
from ..._protocol import client_records, wire
from ..._session.future_owner import run_callbacks
from ..._session.task_table import fail, outcome_lock
from ..._session.threads.subtasks import Attempt
from ..._tasks.submitter import Submitter
from ...errors import DeadlineExceeded, ForkedClientError
from .. import limits
from ..health import problems
from ..serving import Serving
from .core import READY, UNKNOWN, CallQueue
from .endings import Endings
from .futures import BatchedFuture
from .members import Replica
from .recalls import Recalls, is_being_recalled
from .sending import Call, Sender, finish
from .short_cut import ShortCut

_monotonic = time.monotonic
#: A member with more unfinished tasks is searched for ended ones only if it is full, or by the link's driver.
_FEW_FLIGHTS: Final = 8
#: The scheduler ends a call that has waited less than this at its deadline, and gives it an outcome.
_AT_ONCE_SECONDS: Final = 1e-3


class Dispatcher:
    """The queue of one pool in one session. While it has calls, it is a `Feed` of the engine."""

    #: See `Feed`. Its calls may come from many tasks.
    parent: Attempt | None = None

    def __init__(self, submitter: Submitter, serving: Serving) -> None:
        self.submitter, self.engine, self.ledger = submitter, submitter.engine, submitter.engine.ledger
        most = math.inf if serving.max_waiting is None else serving.max_waiting
        self.queue: CallQueue[Call] = CallQueue(most, serving.batch_wait)  # type: ignore[arg-type]
        self.queue.splits_failed_batches = serving.split_failed_batches
        self.lock = reentrant_lock()
        #: The members of the queue, with those that are starting or finishing their last calls.
        self.members: Sequence[Replica] = ()
        #: The calls that wait for futures among their arguments, and those of them that no longer do.
        self.parked: dict[Call, None] = {}
        self.unparked: deque[Call] = deque()
        #: The probes of a detached client would be tasks of its batch, so it sends them only on request.
        self.sends_probes = not self.ledger.detached
        self.is_active = False
        #: Whether all members have calls in advance, whose outcomes will soon lead to a step.
        self.is_ahead = False
        self.expires_at = math.inf
        self.sender = Sender(submitter, self.queue)
        self._endings = Endings(self.queue, self.sender)
        self._recalls = Recalls(self.queue, self.sender)
        self._short_cut = ShortCut(self.queue, self.sender)
        self._is_due = self._is_thorough = self._was_interrupted = False
        self._busy_at = self._look_at = 0.0
        #: When the thread that drives the link has to come back, and when it will.
        self._due = self._promised = math.inf
        self.ledger.labels_tasks = True

    def step(self, fresh: Call | None = None) -> None:
        """Take a step, or let another thread do that. `fresh` is a call that this thread is submitting."""
        self._is_due, lock = True, self.lock
        if lock._is_owned() or self.ledger.is_changing_here():
            # This is a signal handler, or a part of a step.
            self.engine.wake()
            return
        while self._is_due:
            try:
                # Acquire inside the `try`, because an interrupt can arrive directly after the call.
                if lock.acquire(False):
                    self._is_due = False
                    if self._is_thorough or self.unparked or not self._short_cut.step(fresh):
                        self._step(fresh)
            except BaseException:
                self._was_interrupted = self._is_thorough = True
                self.engine.later(self.tend)
                raise
            finally:
                try:
                    lock.release()
                except RuntimeError:
                    # Another thread holds the lock.
                    lock = None
            if lock is None:
                return

    def tend(self) -> float:
        """See `lead.Tended`."""
        self._is_thorough, self._promised = True, 0.0
        self.step()
        now = _monotonic()
        self._promised = due = self._due if self._due > now else now + limits.POOL_AHEAD_SECONDS
        return due - now

    def catch_up(self) -> None:
        """Take a step in this thread."""
        with self.lock:
            self._is_thorough = True
            try:
                self._step(None)
            except BaseException:
                self._was_interrupted = self._is_thorough = True
                raise
        if self._is_due:
            self.step()

    def _step(self, fresh: Call | None) -> None:  # noqa: PLR0912 - each part is skipped without a call
        now, queue, sender, table = _monotonic(), self.queue, self.sender, self.ledger.table
        is_thorough, self._is_thorough, self.is_ahead = self._is_thorough, False, False
        self._short_cut.until = 0.0
        if self._was_interrupted:
            queue.repair(self.members)
            self._was_interrupted, sender.has_unsent, is_thorough = False, True, True
        for member in self.members:
            flights = member.flights
            if flights and (is_thorough or not _FEW_FLIGHTS < len(flights) < member.places):
                ended = [one for one in flights if one.task is None or one.task.sequence not in table]
                if ended and self._endings.take(ended, now):
                    self.expires_at = 0.0
            if member.state != READY:
                self._endings.take_probe(member, now)
        if self.unparked or self._endings.fetching or now >= self.expires_at or self.ledger.has_failed:
            self._rare_work(now)
        if now >= self._recalls.due:
            queue.is_direct = self.engine.outbox.allows_direct
            self._look_at = self._recalls.look(self.members, now)
        if queue.overdue:
            self._recalls.take_back(now)
        if flights_made := queue.dispatch(now):
            self.send(flights_made, fresh)
        has_waiting = bool(queue.waiting)
        if not has_waiting:
            queue.is_series = False
        if queue.overdue:
            queue.doubt()
        is_busy, is_ahead = bool(has_waiting or self.parked or self._endings.fetching), True
        for member in self.members:
            count = len(member.flights)
            is_busy, is_ahead = is_busy or count > 0, is_ahead and count > member.places + _FEW_FLIGHTS
            if member.state == UNKNOWN and self.sends_probes and (is_busy or self.ledger.refusal is None):
                sender.probe(member, now)
        self.is_ahead = is_ahead and not has_waiting
        self._plan(now, is_busy)
        # The link's driver comes back in time to look after the calls that the short cut sends.
        is_calm = self.is_active and not (queue.overdue or self._was_interrupted or queue.batch_wait)
        if (
            is_calm
            and self._due <= now + limits.POOL_START_SECONDS * 1.5
            and len(self.members) <= _FEW_FLIGHTS
        ):
            self._short_cut.until = self._due

    def send(self, flights: Sequence[Any], fresh: Call | None = None) -> None:
        """Submit the tasks of new flights. The caller holds the lock."""
        self.sender.send_all(flights, fresh)
        self._look_at = min(self._look_at, self._recalls.due)

    def _rare_work(self, now: float) -> None:
        while self.unparked:
            call = self.unparked[0]
            if call in self.parked:
                self.queue.add(call, now)
                del self.parked[call]
            self.unparked.popleft()
        self._endings.take_fetched()
        if self.ledger.has_failed:
            for call in [*self.queue.waiting.front(None), *self.parked.copy()]:
                self._end_unsent(call, self.sender.not_run(call))
        if now >= self.expires_at:
            self._expire(now)

    def _plan(self, now: float, is_busy: bool) -> None:
        """Send what the step has left in the outbox, and arrange the next step."""
        engine, sender = self.engine, self.sender
        if sender.has_unsent:
            engine.push()
            sender.has_unsent = False
        if sender.has_settled:
            if not self.ledger.lead_lock._is_owned():
                engine.lead.drained(1)
            sender.has_settled = False
        if is_busy:
            is_seen = self._short_cut.sent_at < self._recalls.due - limits.POOL_START_SECONDS
            self._busy_at, due = now, self._look_at if is_seen else min(self._look_at, self._recalls.due)
            if not self.is_active:
                engine.feeds.add(self)
                engine.lead.tended.add(self)
                self.is_active, self._promised = True, math.inf
        elif self.is_active and (
            self.ledger.refusal is not None or now > max(self._busy_at, self._short_cut.sent_at) + _IDLE
        ):
            self.is_active, due = False, math.inf
            engine.lead.tended.discard(self)
            engine.feeds.discard(self)
            self.became_idle()
            self._wake()
        else:
            due = now + limits.POOL_START_SECONDS if self.is_active else math.inf
        self._due = due = min(due, self.queue.due, self.expires_at)
        if due < self._promised - _AT_ONCE_SECONDS and self.is_active:
            self._promised = due
            self._wake()

    def _wake(self) -> None:
        self.engine.lead.drained(1)
        self.engine.wake()

    def became_idle(self) -> None:
        """The pool has had no calls for a while."""

    def open_calls(self) -> Iterator[Call]:
        """The calls that have not ended. The caller holds the lock."""
        flights = [*self._endings.fetching, *(one for member in self.members for one in member.flights)]
        unsent = [*self.queue.waiting.front(None), *self.parked.copy()]
        calls = [*(call for one in flights for call in one.calls), *unsent]
        return (call for call in calls if not call.done())

    # Ending calls early.

    def _expire(self, now: float) -> None:
        self.expires_at, due = math.inf, math.inf
        for call in self.open_calls():
            seconds, flight = call.kind.deadline, call.flight
            is_sent_at_once = flight is not None and flight.sent_at - call.arrived < _AT_ONCE_SECONDS
            if seconds is None or (is_sent_at_once and not call.kind.batch_size):
                continue
            if now < call.arrived + seconds:
                due = min(due, call.arrived + seconds)
                continue
            words = f"a call of {call.kind.options.name} did not end within its deadline of {seconds:g} s"
            error = DeadlineExceeded("; ".join([f"{words} and was given up", *problems(self.queue.members)]))
            if callbacks := self._leave(call, error):
                self.ledger.call_back(call, callbacks)
        # Each search goes through all calls.
        self.expires_at = min(self.expires_at, max(due, now + limits.POOL_AHEAD_SECONDS))

    def _end_unsent(self, call: Call, error: BaseException) -> None:
        self.sender.fail(call, error)
        self.queue.waiting.discard(call)
        self.parked.pop(call, None)

    def _leave(self, call: Call, error: BaseException) -> Any:
        """End a call now, and stop its task if no other caller has a part in it. Returns its callbacks."""
        ledger, callbacks = self.ledger, []
        flight = call.flight
        task = None if flight is None else flight.task
        with ledger.link_lock:
            if call.done():
                return []
            if task is not call or not call.sequence:
                callbacks = fail(call, error)
            if task is not None and (task is call or all(one.done() for one in flight.calls)):
                task.is_fixed = True
                if task.sequence in ledger.table:
                    with ledger.outbox_lock:
                        self.engine.outbox.add(client_records.cancel(task.sequence, wire.EVEN_IF_RUNNING))
                    self.sender.has_unsent = True
                    callbacks += ledger.give_up(task, error if task is call else None)
        self.queue.waiting.discard(call)
        self.parked.pop(call, None)
        self.sender.has_settled = True
        finish(call)
        return callbacks

    def _is_nested(self) -> bool:
        """Whether this is a signal handler that must not wait for the lock."""
        ledger = self.ledger
        return bool(self.lock._is_owned() or ledger.link_lock._is_owned() or ledger.is_changing_here())

    def cancel(self, call: Call, running: bool) -> bool:
        """See `futures.Pool`."""
        if self._is_nested():
            self.engine.later(lambda: self.cancel(call, running))
            return False
        callbacks, task = [], None
        with self.lock:
            if not running:
                task = self._task_of(call)
            if running or (task is None and not call.may_have_run):
                callbacks = self._leave(call, CancelledError())
            elif task is not None and not call.may_have_run and _is_alone(call):
                with outcome_lock:
                    call.flight.is_cancelled = True
            else:
                task = None
        if task is not None and not task.sequence:
            # It was given back a moment ago.
            self.catch_up()
            return self.cancel(call, running)
        if task is not None:
            self.engine.cancel(task, False)
            self.catch_up()
        else:
            self.step()
        run_callbacks(callbacks, call)
        return call.cancelled()

    def _task_of(self, call: Call) -> Call | None:
        flight = call.flight
        return (
            flight.task if flight is not None and flight.task is not None and flight.task.sequence else None
        )

    def withdraw(self, call: Call) -> bool:
        """See `futures.Pool`."""
        with self.lock, outcome_lock:
            call.is_fixed = True
            has_task = bool(call.sequence)
        self.step()
        return not has_task and self.cancel(call, True)

    def force(self, calls: Sequence[Call]) -> None:
        """Send those of these calls that wait, although no member may be free."""
        with self.lock:
            try:
                unsent = (call for call in calls if call in self.queue.waiting or call in self.parked)
                waiting = [call for call in unsent if not call.late]
                flights = self.queue.force(waiting, _monotonic())
                for call in waiting:
                    self.parked.pop(call, None)
                self.send(flights)
            except BaseException:
                self._was_interrupted = self._is_thorough = True
                raise
        self.catch_up()

    def fix(self, call: Call) -> None:
        """See `futures.Pool`."""
        while not call.done() and not (call.is_fixed and call.sequence):
            if self._is_nested():
                raise RuntimeError(
                    "a signal handler cannot use this future here: it interrupted an operation of the client"
                )
            with self.lock, outcome_lock:
                call.is_fixed = call.is_fixed or not is_being_recalled(call)
            self.catch_up()
            if call.is_fixed:
                self.force([call])
            if not (call.is_fixed and call.sequence):
                # The scheduler has yet to answer, or to grant credit.
                self.engine.lead.wait_for(call, limits.POOL_AHEAD_SECONDS)

    def flush(self) -> None:
        """See `lead.Tended`."""
        with self.lock:
            calls = list(self.open_calls())
        self.force(calls)

    def is_flushed(self) -> bool:
        """See `lead.Tended`."""
        with self.lock:
            is_sent = all(call.sequence or call.flight is None for call in self.open_calls())
        self.step()
        return is_sent

    def interrupted(self, waited: set[int]) -> set[int]:
        """See `lead.Tended`."""
        if not is_interactive() or self._is_nested():
            return set()
        self.ledger.cells.note(self.ledger.sequence)
        with self.lock:
            calls = list(self.open_calls())
        own = {call.sequence for call in calls}
        for call in calls:
            if call.cell == self.ledger.cells.number or (call.sequence and call.sequence in waited):
                self.cancel(call, True)
        return own

    # The interface of a `Feed`.

    def finish(self) -> None:
        """The client shuts down. It waits until this is no longer one of its feeds."""
        self.step()

    def give_up(self) -> None:
        """Cancel the calls that have no task. The client goes on to cancel the tasks."""
        if self._is_nested():
            self.engine.later(self.give_up)
            return
        with self.lock:
            with outcome_lock:
                for member in self.members:
                    for flight in member.flights:
                        flight.is_cancelled = flight.task is not None
            for call in self.open_calls():
                if self._task_of(call) is None:
                    self._end_unsent(call, CancelledError())
        self.step()

    def forked(self) -> None:
        """The calls belong to the parent process. The pool of the child gets another dispatcher."""
        self.lock = reentrant_lock()
        error = ForkedClientError("this call belongs to the parent process: submit it again in the child")
        for call in self.open_calls():
            if isinstance(call, BatchedFuture) or not call.sequence:
                call.forget_watchers()
                fail(call, error)
        self.engine.lead.tended.discard(self)


_IDLE: Final = limits.POOL_IDLE_SECONDS


def _is_alone(call: Call) -> bool:
    return all(other is call or other.done() for other in call.flight.calls)
