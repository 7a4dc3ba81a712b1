"""Turns the flights and the probes of a pool into tasks."""

from __future__ import annotations

import copy
import threading
from collections.abc import Sequence
from concurrent.futures import CancelledError
from contextlib import suppress
from contextvars import Context
from itertools import groupby
from typing import Any, Final

from isthmus_bridge.tasks import actors
from isthmus_bridge.values import envelopes

from ..._base import limits
from ..._protocol import wire
from ..._session.future_internals import set_limits
from ..._session.link.swift_definitions import swift_number
from ..._session.task_table import fail
from ..._tasks.submitter import StaleNumber, Submitter
from ..._values.pickling.packing import Packed
from ...errors import ClusterError, LimitExceeded, SessionLost
from ...options import ActorRole, SwiftFunction, TaskOptions
from . import arguments
from .core import PROBED, RAISED, CallQueue, Flight
from .futures import BatchedFuture, QueuedFuture
from .members import Form, Replica

Call = QueuedFuture[Any]
#: More than the record of a task takes without its arguments.
_RECORD_BYTES_MAX: Final = 128


class Sender:
    """It never waits: without credit, a flight stays as it is. The caller holds the lock of the pool."""

    def __init__(self, submitter: Submitter, queue: CallQueue[Call]) -> None:
        self.submitter, self._queue = submitter, queue
        self.engine = submitter.engine
        self._ledger = self.engine.ledger
        self.calls = submitter.actor_calls()
        #: Whether tasks are in the outbox that nobody has to send yet.
        self.has_unsent = False
        #: Whether a future was ended here, for which the thread that drives the link may be waiting.
        self.has_settled = False

    def send_all(self, flights: Sequence[Flight[Call]], fresh: Call | None) -> None:
        """Submit the tasks of new flights. Those that go ahead to one member are submitted together."""
        if not flights or not flights[-1].is_ahead:
            for flight in flights:
                self.send(flight, fresh)
            return
        for key, group in groupby(flights, _series_of):
            series = list(group)
            if key is None or not self._series(series, *key):
                for flight in series:
                    self.send(flight, fresh)

    def _series(self, flights: Sequence[Flight[Call]], member: Any, form: Any) -> bool:
        """Returns false, without any effect, if they have to be sent one by one."""
        if member.refusal is not None:
            return False
        ledger, credit = self._ledger, self._ledger.credit
        calls = [(flight.calls[0], flight.calls[0].arguments[0]) for flight in flights]
        size = sum(len(data) for _, data in calls) + _RECORD_BYTES_MAX * len(calls)
        credit.allows(size, ledger.sequence)
        if (
            ledger.has_failed or ledger.sequence + len(calls) > credit.granted_tasks
            or credit.bytes_submitted + size > credit.granted_bytes
        ):  # fmt: skip
            return False
        for flight in flights:
            flight.task = flight.calls[0]
        self.has_unsent = True
        # The next step finds the flights that have no task.
        with suppress(StaleNumber, ClusterError):
            number = self.submitter.definitions.importable_number(form.function)
            self.calls.submit_series(number, member.options(form), calls)
        for call, _ in calls:
            if call.waiter is not None:
                call.waiter.sent(None)
        return True

    def send(self, flight: Flight[Call], fresh: Call | None) -> None:
        """Submit its task. The caller of `fresh` is just submitting that, and will probably wait for it."""
        first = flight.calls[0]
        member: Any = flight.member
        if member.refusal is not None:
            self._give_up(flight, member.refusal)
            return
        try:
            if not (self._batch if first.kind.batch_size else self._single)(flight):
                return
        except StaleNumber:
            return
        except Exception as error:
            if not isinstance(error, (LimitExceeded, CancelledError)) and not self._ledger.has_failed:
                raise
            self._give_up(flight, error)
            return
        line = self._ledger.unanswered.get(flight.task.sequence)
        if line is None:
            self.has_unsent = True
        for call in flight.calls:
            if call.waiter is not None and call.waiter.sent(line):
                flight.is_claimed = True
                return
        if line is not None and first is fresh:
            flight.sender = threading.get_ident()
        elif line is not None:
            line.watch()

    def _single(self, flight: Flight[Call]) -> bool:
        call = flight.task = flight.calls[0]
        if call.pool is None or call.sequence or call.done():
            return False
        return self._submit(call, flight.member, call.arguments, call)

    def _batch(self, flight: Flight[Any]) -> bool:
        calls: Sequence[BatchedFuture[Any]] = [call for call in flight.calls if not call.done()]
        if not calls:
            self._queue.drop(flight, is_suspect=False)
            return False
        first, total = calls[0], 0
        form, packed = first.kind, first.arguments
        if type(packed) is not Packed:
            parts = [call.arguments for call in calls]
            packed = arguments.joined(form.method, parts, form.function is None, self.submitter.keep)
        task: Call = QueuedFuture(self.engine, None, form, None, 0)
        task.flight = flight
        set_limits(task, form.limits)
        for call in calls:
            call.batch, call.first = task, total
            total += call.rows
        for call in calls:
            call.total = total
        flight.calls, flight.task = calls, task
        if not self._submit(task, flight.member, packed, first, len(calls) > 1):
            return False
        for call in calls:
            call.sequence = task.sequence
        return True

    def _submit(self, task: Call, member: Any, packed: Packed, call: Call, is_shared: bool = False) -> bool:
        """Submit `task` with the options and the context of `call`. Returns false if there is no credit."""
        ledger, form, submitter = self._ledger, call.kind, self.submitter
        buffers: list[Any]
        data, buffers, dependencies = packed
        credit, size = ledger.credit, (packed.size if buffers else len(data)) + limits.FRAME_BYTES
        if (
            ledger.sequence >= credit.granted_tasks or credit.bytes_submitted + size > credit.granted_bytes
        ) and not credit.allows(min(size, limits.COUNTED_PAYLOAD_BYTES_MAX), ledger.sequence):
            return False
        if form.function is None:
            function: SwiftFunction = member.target.function
            number, kind, codec = swift_number(self.engine.outbox, function), wire.KIND_SWIFT, wire.NEUTRAL
        else:
            number = submitter.definitions.importable_number(form.function)
            kind, codec = wire.KIND_PYTHON, wire.PICKLE
        if call.envelope:
            data = envelopes.before(call.envelope, codec, data)
        options = member.options(form, is_shared)
        if call.context is None and not (buffers or dependencies) and len(data) < limits.INLINE_BYTES_MAX:
            self.calls.submit(number, options, kind, codec, data, None, task)
            return True
        if any(one.cancelled() for one in call.inputs):
            raise CancelledError("a future among its arguments was cancelled")
        if not form.batch_size:
            buffers = [submitter.keep(one) if type(one) is bytes else one for one in buffers]
        # The task that a context stands for takes its own tasks along when it is stopped.
        context = Context() if is_shared or call.context is None else call.context
        payload = wire.Payload(codec, data, buffers)
        context.run(submitter.add, number, options, kind, payload, dependencies, True, 0, task)
        return True

    def _give_up(self, flight: Flight[Call], error: Exception) -> None:
        calls = [call for call in flight.calls if not call.done()]
        if isinstance(error, LimitExceeded) and len(calls) > 1:
            self._queue.again(flight, calls, RAISED, flight.sent_at)
        else:
            for call in calls:
                self.fail(call, self.not_run(call) if self._ledger.has_failed else error)
        self._queue.drop(flight, is_suspect=False)

    def not_run(self, call: Call) -> BaseException:
        """The error of a call that has no task when the session ends."""
        error = self.submitter.refusal()
        if not isinstance(error, SessionLost):
            return copy.copy(error)
        known = "it may have run" if call.may_have_run else "it waited in its pool, so it has not run"
        return SessionLost(
            f"{error} What is known about this call: {known}.", error.code, "", call.may_have_run
        )

    def fail(self, call: Call, error: BaseException) -> None:
        """End a call that is not in the table of tasks."""
        if not call.done() and (callbacks := fail(call, error)):
            self._ledger.call_back(call, callbacks)
        self.has_settled = True
        finish(call)

    def probe(self, member: Replica, now: float) -> None:
        """Send a call that does nothing. Like an actor, it keeps no client from ending."""
        target = member.target
        options = TaskOptions(
            name=f"{target.about.type} (probe)",
            idempotent=True,
            priority=target.changes.get("priority"),
            role=ActorRole(callee=target.id),
        )
        is_swift = target.about.is_swift
        form = member.probe_form = member.probe_form or Form("", options, None if is_swift else actors.call)
        packed = arguments.whole(self.engine, (actors.PROBE, *member.needed_methods), {}, is_swift, bytes)
        probe: Call = QueuedFuture(self.engine, None, form, None, now)
        probe.context = Context()
        member.probe, member.probed_at = probe, now
        try:
            if not self._submit(probe, member, packed, probe):
                return
        except Exception as error:
            if not isinstance(error, StaleNumber) and not self._ledger.has_failed:
                raise
            return
        self.engine.hosts.add(probe.sequence, is_actor=False)
        member.state, self.has_unsent = PROBED, True
        if (line := self._ledger.unanswered.get(probe.sequence)) is not None:
            line.watch()


def _series_of(flight: Flight[Call]) -> tuple[Any, Any] | None:
    call = flight.calls[0]
    return (flight.member, call.kind) if flight.is_ahead and call.is_plain and call.pool is not None else None


def finish(call: Call) -> None:
    """A call has ended. Wake its waiter, and let go of what it has kept alive."""
    waiter = call.waiter
    if waiter is not None:
        waiter.ended()
    call.arguments = call.flight = call.waiter = None
    if call.inputs:
        call.inputs = call.late = ()
    if not call.kind.batch_size:
        call.pool = None
