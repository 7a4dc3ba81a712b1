"""Reads the answers to direct calls, stores their values, and passes them on to the scheduler.

A thread that waits for one call reads its line itself, and no other thread wakes. Other answers are read by
the thread that drives the link: at once if their line is watched, and otherwise with the next report. The
reports go on while any call is unanswered, so they also finish what an interrupt has left half done.
"""

from __future__ import annotations

import math
import select
import time
from collections.abc import Iterator
from typing import Any, Final, cast

from ..._base.interrupts import raise_if_from_handler
from ..._base.limits import FRAME_BYTES
from ..._protocol import wire
from ...future import Future
from ..future_internals import is_passed_on
from ..threads.engine import Engine
from . import limits, records
from .line import Callee, Line

_monotonic = time.monotonic
#: Only Linux has it, and only there do executors run.
EPOLL: Final[Any] = getattr(select, "epoll", None)


class Answers:
    """The lines of one session; see `DirectAnswers`. The outbox's lock protects them."""

    def __init__(self, engine: Engine) -> None:
        self._engine, self._ledger, self._outbox = engine, engine.ledger, engine.outbox
        self._unanswered = cast("dict[int, Line]", engine.ledger.unanswered)
        #: By the id of the actor.
        self.callees: dict[str, Callee] = {}
        self.has_input = False
        self.due = math.inf
        self.last_call = self._last_reported = 0
        #: By their descriptors.
        self._lines: dict[int, Line] = {}
        self._epoll: Any = None
        self._connects_from = 0.0

    def offered(self, body: bytes) -> None:
        """See `DirectAnswers`."""
        offer = records.decode_offer(body)
        callee = self.callees.get(offer.actor())
        if callee is not None:
            callee.offer = offer

    def connect(self, callee: Callee, offer: records.Offer) -> Line | None:
        """None if the calls have to go through the scheduler."""
        if len(self._lines) >= limits.CONNECTIONS_MAX or _monotonic() < self._connects_from:
            return None
        try:
            if self._epoll is None:
                self._epoll = EPOLL()
                self._engine.when_closed(self._epoll.close)
            self._engine.lead.direct_input = self._epoll.fileno()
            line = Line(callee, offer, self._epoll)
        except OSError as error:
            # The executor has ended, or belongs to another user or container; or no descriptor is free.
            raise_if_from_handler(error)
            self._connects_from = _monotonic() + limits.CONNECT_PAUSE_SECONDS
            return None
        callee.line = self._lines[line.descriptor] = line
        return line

    def wait(self, awaited: Any, timeout: float | None) -> bool:
        """See `DirectAnswers`."""
        if not isinstance(awaited, Future) or not awaited.sequence:
            for other in self._unanswered.copy().values():
                other.watch()
            return False
        line = self._unanswered.get(awaited.sequence)
        if line is None:
            return False
        is_patient = timeout is None or timeout > limits.READ_SECONDS
        self._read(line, awaited, limits.READ_SECONDS if is_patient else max(timeout or 0.0, 0.0))
        if line.call is awaited:
            line.watch()
        return awaited.done()

    def turns(self, future: Future[Any]) -> Iterator[None]:
        """See `DirectAnswers`."""
        line = self._unanswered.get(future.sequence)
        if line is None or records.unpack_ran(line.buffer)[0] > limits.AWAIT_SECONDS * 1e6 / 2:
            return
        # This comes first, so that a loop of calls lets other coroutines run.
        yield
        if line.call is future and line.watched != future.sequence:
            line.await_input(limits.AWAIT_SECONDS)
            self._read(line, future, 0.0)

    def _read(self, line: Line, future: Future[Any], seconds: float) -> None:
        """Wait for the answer and take it, unless another thread is to do that."""
        if line.call is future and not line.has_reader and line.watched != future.sequence:
            line.has_reader = True
            try:
                if not line.poll(seconds * 1000):
                    return
                with self._ledger.link_lock, self._outbox.lock:
                    is_urgent = line.call is future and self._take(line, future)
            finally:
                line.has_reader = False
            if is_urgent:
                self._engine.push()

    def take_from(self, line: Line) -> None:
        """An event loop has found input on this line."""
        call = line.call
        if call is None or line.has_reader:
            return
        with self._ledger.link_lock, self._outbox.lock:
            is_urgent = line.call is call and self._take(line, call)
        if is_urgent:
            self._engine.push()
        if line.watched == call.sequence:
            self._engine.lead.drained(1)

    def watch_needed(self) -> None:
        """See `DirectAnswers`."""
        for line in self._unanswered.copy().values():
            call = line.call
            if call is not None and self._is_needed(line, call):
                line.watch()

    def _is_needed(self, line: Line, call: Future[Any]) -> bool:
        """Whether a later call, a dependent task or a cancellation waits for the answer at the scheduler."""
        sequence = call.sequence
        return line.callee.last != sequence or sequence not in self._ledger.table or is_passed_on(call)

    def report_at(self, due: float) -> None:
        """Begin the reports. Whoever drives the link may be in a longer sleep."""
        self.due = due
        self._engine.lead.drained(1)
        self._engine.wake()

    def tend(self) -> None:
        """See `DirectAnswers`."""
        now = _monotonic()
        if not self.has_input and now < self.due:
            return
        lead, before = self._engine.lead, len(self._ledger.table)
        with self._outbox.lock:
            if self.has_input:
                self.has_input = False
                self._take_ready()
            if now >= self.due:
                self._report(now)
        if not self._ledger.lead_lock._is_owned():
            lead.drained(before - len(self._ledger.table))

    def _take_ready(self) -> None:
        # A thread that slept while another one ended the session may still report input.
        if not self._lines:
            return
        for descriptor, events in self._epoll.poll(0, limits.CONNECTIONS_MAX):
            line = self._lines.get(descriptor)
            if line is None:
                continue
            line.is_broken |= events != select.POLLIN
            if line.call is not None:
                line.watched = line.call.sequence
                self._take(line, line.call)
            else:
                self._close(line)

    def _report(self, now: float) -> None:
        """Take the answers that nobody waits for, and let the link send what was gathered."""
        for sequence, line in self._unanswered.copy().items():
            waited = now - line.sent_at
            # A reader may be held up by a signal handler, which may wait for the same call.
            if line.call is None or (line.has_reader and waited < limits.READ_SECONDS):
                continue
            line.watch()
            if waited > limits.SILENCE_SECONDS and not line.buffer[0] and not line.receive(sequence):
                line.break_off(sequence, may_have_begun=True)
            self._take(line, line.call)
        self._outbox.close_frame()
        is_loop = self.last_call - self._last_reported >= limits.LOOP_CALLS_MIN
        self.due = now + (limits.LOOP_REPORT_SECONDS if is_loop else limits.REPORT_SECONDS)
        if not self._unanswered and self._last_reported == self.last_call:
            self.due = math.inf
        self._last_reported = self.last_call

    def _take(self, line: Line, call: Future[Any]) -> bool:
        """Process the answer if it has come, also again after an interrupt. The caller holds both locks.

        Returns whether the outbox has to be sent now.
        """
        ledger, outbox, buffer, sequence = self._ledger, self._outbox, line.buffer, call.sequence
        if not buffer[0] and not line.receive(sequence):
            return False
        size = wire.RECORD_HEADER_BYTES + records.unpack_length(buffer)[0]
        answer = buffer[:size].tobytes()
        is_value = answer[0] == wire.FINISHED
        # Nothing waits at the scheduler for a call that it has not heard of.
        is_known = sequence <= ledger.sequence - outbox.deferred_tasks
        is_urgent = not is_value or (is_known and self._is_needed(line, call))
        # No calls or jumps in either branch; see `interrupts`.
        if line.passed_on != sequence and not is_urgent and not outbox.records:
            line.passed_on = sequence
            outbox.deferred += (answer,)
            outbox.deferred_size += size
        elif line.passed_on != sequence:
            line.passed_on = sequence
            outbox.records += (answer,)
            outbox.size += size
        if outbox.size + outbox.deferred_size >= FRAME_BYTES:
            outbox.close_frame()
            is_urgent = True
        if line.watched == sequence:
            line.report(0)
        if is_value:
            value = answer[records.VALUE_AT :]
            if (
                records.unpack_form(buffer) != records.PLAIN_FORM
                or not ledger.take_answer(call, answer[records.HEAD], value)
            ):  # fmt: skip
                self._engine.link.receiver.absorb(records.AS_OUTCOME + answer[1:], 1, ())
            line.callee.started = sequence
        if line.is_broken:
            self._connects_from = _monotonic() + limits.CONNECT_PAUSE_SECONDS
            self._close(line)
        # No calls in these lines.
        line.call, buffer[0], line.polls = None, 0, 0
        del self._unanswered[sequence]
        return is_urgent

    def _close(self, line: Line) -> None:
        line.close()
        if self._lines.get(line.descriptor) is line:
            del self._lines[line.descriptor]

    def forked(self) -> None:
        """See `DirectAnswers`."""
        # The parent has the same instance, and would lose the lines that `end` removes from it.
        if self._epoll is not None:
            self._epoll.close()

    def end(self) -> None:
        """See `DirectAnswers`."""
        with self._outbox.lock:
            self.due, self.has_input = math.inf, False
            for line in [*self._lines.values(), *self._unanswered.values()]:
                line.call = None
                self._close(line)
            self._unanswered.clear()
            self.callees.clear()
