"""The attempts that an engine has received in one session with the scheduler.

Attempts for which the engine has no room are queued here, where the scheduler can retract them at once.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Any, Final

from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import Call, CallId, Options, Outcome
from isthmus_bridge.backends.driver import Cancel
from isthmus_bridge.tasks.metric_reports import REPORT_PART

from ..._protocol import attempt_records as records
from ..._protocol import wire
from ..._values import requirements
from ...errors import ClusterError
from . import limits
from .clients import Clients, UnknownValueError
from .link import Ended, Event, Interrupted, ReceivedRecord, Welcome, WorkerLink

_logger: Final = logging.getLogger("isthmus.backend")
_MEMORY_LIMIT: Final = wire.REASONS.index("memoryLimit")
_MALFORMED: Final = wire.REASONS.index("malformed")
#: Codes of refusals after which the worker tries again with a new session.
_RETRIED_REFUSALS: Final = frozenset({"", "session", "malformed"})


class WorkerSession:
    """`cancel` passes a request to the backend. `drain` is called if an operator drains the worker."""

    def __init__(self, link: WorkerLink, cancel: Callable[[Cancel], None], drain: Callable[[], None]) -> None:
        self.link = link
        self.is_welcomed = False
        self.is_draining = False
        self.has_ended = False
        self.wants_drivers = False
        """Whether the scheduler has asked for the driver worker."""
        self._is_drain_confirmed = False
        self._is_interrupted = False
        self._cancel = cancel
        self._drain = drain
        self._clients = Clients()
        self._waiting: dict[CallId, Call] = {}
        """Calls for which the engine has no room, in order of arrival."""
        self._open: set[CallId] = set()
        """The calls that the backend has."""
        self._retracted: set[CallId] = set()
        """Calls of the backend that the scheduler has retracted.

        They are returned unless they have started.
        """
        self._report_at = 0.0

    @property
    def has_waiting(self) -> bool:
        """Whether `take` has a call."""
        return bool(self._waiting) and not self._is_interrupted

    def turn(self, now: float) -> None:
        """Exchange frames with the scheduler. A draining session ends when it has nothing left to do."""
        # Until the scheduler has confirmed the drain, an attempt may be on its way. At a goodbye, it would
        # count as possibly started.
        if self._is_drain_confirmed and not self._open and self.link.is_delivered():
            self.close()
            return
        if now >= self._report_at:
            self._report_at = now + limits.REPORT_SECONDS
            self._report_load()
        for event in self.link.turn():
            self._absorb(event)

    def start_draining(self, why: str) -> None:
        """Accept no more attempts, and return those that the engine does not have."""
        if self.is_draining:
            return
        _logger.info("a session drains: %s", why)
        self.is_draining = True
        self._report_load()
        if self._waiting:
            self.link.add(records.attempts(wire.RETURNED, self._waiting))
            self._waiting.clear()

    def retract_all(self) -> None:
        """Ask the engine to return the calls that it has not started."""
        if unasked := self._open - self._retracted:
            self._retracted |= unasked
            self._cancel(Cancel(tuple(unasked), running=False))

    def close(self) -> None:
        """Say goodbye, and stop the calls that the engine still has."""
        self.link.turn()
        self.link.close()
        self._end()

    def _end(self) -> None:
        self.has_ended = True
        if self._open:
            self._cancel(Cancel(tuple(self._open), running=True))

    def _report_load(self, metrics: bytes = b"") -> None:
        self.link.add(records.report(len(self._open), len(self._waiting), metrics, draining=self.is_draining))

    def report(self, outcomes: Sequence[Outcome]) -> None:
        """Send the outcomes of this session's calls, and ignore the others."""
        link, returned = self.link, []
        for outcome in outcomes:
            name = outcome.id
            if name not in self._open:
                continue
            self._open.discard(name)
            was_retracted = name in self._retracted
            self._retracted.discard(name)
            is_back = outcome.is_given_back and not outcome.may_have_run and outcome.reason != base.UNSERVABLE
            if is_back or (was_retracted and outcome.status == base.CANCELLED):
                if outcome.detail:
                    _logger.warning("returned %s: %s", ":".join(map(str, name)), outcome.detail)
                returned.append(name)
            else:
                self._finish(link, outcome)
        if returned:
            link.add(records.attempts(wire.RETURNED, returned))

    def _finish(self, link: WorkerLink, outcome: Outcome) -> None:
        reason = outcome.reason
        if outcome.is_given_back and reason not in (base.EXECUTOR_CRASHED, base.UNSERVABLE):
            reason = base.WORKER_LOST
        while outcome.parts and outcome.parts[-1][0] == REPORT_PART:
            self._report_load(bytes(outcome.parts[-1][2]))
            outcome = outcome._replace(parts=outcome.parts[:-1])
        is_held = False
        if outcome.kept is not None:
            value: Any = outcome.parts[0][1:]
            is_held = self._clients.keep(outcome.id[:2], wire.Payload(*value), outcome.kept)
        record, attachments = records.finished(
            outcome.id, outcome.status, reason, outcome.detail, outcome.ran, link.identity, outcome.parts,
            is_held=is_held,
        )  # fmt: skip
        link.add(record, attachments)

    def started(self, calls: Sequence[CallId]) -> None:
        """Report those of these running calls that belong to this session."""
        known = [name for name in calls if name in self._open]
        if known:
            self.link.add(records.attempts(wire.WORKER_STARTED, known))

    def _absorb(self, event: Event) -> None:
        if isinstance(event, ReceivedRecord):
            self._take_record(event)
        elif isinstance(event, Welcome):
            self.is_welcomed = True
            self._is_interrupted = False
        elif isinstance(event, Interrupted):
            # If the scheduler has died, the next one runs again whatever starts here from now on.
            self._is_interrupted = True
            self.retract_all()
            _logger.warning(
                "the connection to the scheduler was lost; running calls continue (%s)", event.trouble
            )
        elif isinstance(event, Ended):
            if event.code not in _RETRIED_REFUSALS:
                raise ClusterError(f"the scheduler refuses this worker: {event.why}")
            _logger.warning("%s; joining anew", event.why)
            self.link.channel.close()
            self._end()

    def _take_record(self, received: ReceivedRecord) -> None:
        frame, record, attachments = received
        kind = record.type
        if kind == wire.ASSIGN:
            self._assign(records.decode_assign(frame, record, attachments), attachments)
        elif kind == wire.FUNCTION:
            self._clients.define(records.decode_function(frame, record, attachments))
        elif kind == wire.WORKER_SETUP:
            self._clients.add_setup(records.decode_setup(frame, record, attachments))
        elif kind == wire.VALUE:
            self._clients.hold(*records.decode_value(frame, record, attachments))
        elif kind == wire.FORGET_VALUES:
            self._clients.forget_values(records.decode_tasks(frame, record))
        elif kind == wire.RETRACT:
            self._stop(wire.decode_attempts(frame, record), running=False)
        elif kind == wire.STOP:
            self._stop(wire.decode_attempts(frame, record), running=True)
        elif kind == wire.FORGET_WORKER_FUNCTION:
            self._clients.forget_function(*records.decode_session_function(frame, record))
        elif kind == wire.FORGET_SESSION:
            self._forget(records.decode_session(frame, record))
        elif kind == wire.SERVICE_MESSAGE:
            # No other service has a part in a backend.
            self.wants_drivers = True
        elif kind == wire.DRAIN:
            self._take_drain(record.flags)
        elif kind not in (wire.FREE_SLOT, wire.RECORDED):
            # FREE_SLOT is ignored: a backend has no slots to lend, so a task that waits for others keeps its
            # slot. So is RECORDED: this worker brings no outcomes to the next scheduler.
            raise ClusterError(f"a scheduler does not send records of type {kind} to a worker")

    def _take_drain(self, flags: int) -> None:
        self._is_drain_confirmed = True
        if not flags & wire.CONFIRMS_DRAIN:
            self.start_draining("an operator requests it")
            self._drain()

    def _assign(self, assignment: records.Assignment, attachments: Sequence[wire.Bytes]) -> None:
        name, link = CallId(*assignment.attempt), self.link
        if assignment.follows or self.is_draining:
            # The engine runs the attempt that this one follows, but cannot pass its value on. The scheduler
            # will send this attempt again together with the value.
            link.add(records.attempts(wire.RETURNED, [name]))
            return
        problem = (0, "")
        if assignment.kind != wire.KIND_PYTHON:
            problem = base.UNSERVABLE, "this engine runs Python only"
        elif any(len(one) > base.PART_BYTES_MAX for one in attachments):
            problem = base.UNSERVABLE, f"an argument is too large; {base.TOO_LARGE}"
        elif any(isinstance(one, wire.Missing) for one in attachments):
            problem = _MEMORY_LIMIT, "there was no memory for its arguments in the process of this backend"
        else:
            try:
                call = self._call(name, assignment)
            except (UnknownValueError, KeyError) as error:
                problem = (
                    _MALFORMED,
                    f"it refers to a value or function that this worker never received: {error}",
                )
        if problem[0]:
            record, _ = records.finished(name, base.LOST, *problem, 0, link.identity, ())
            link.add(record)
            return
        self._waiting[name] = call

    def _call(self, name: CallId, assignment: records.Assignment) -> Call:
        timeout = assignment.timeout / 1_000 if assignment.timeout else None
        options = Options(timeout, assignment.grace / 1_000, assignment.rank)
        if fields := assignment.fields:
            engine = str(fields.get("backend_options", ""))
            options = options._replace(resources=requirements.asked(fields), engine_json=engine)
        return Call(
            name,
            self._clients.function(name.session, assignment.function),
            assignment.arguments,
            self._clients.values(assignment.values),
            options,
            assignment.result_codec,
            self._clients.setups(name.session),
            self._clients.kept(assignment.values),
            assignment.can_move,
            assignment.is_idempotent,
        )

    def take(self, room: int) -> list[Call]:
        """Remove as many waiting calls as the engine has room for, the most urgent ones first."""
        if room <= 0 or not self.has_waiting:
            return []
        calls = list(self._waiting.values())
        if len({call.options.priority for call in calls}) > 1:
            calls.sort(key=lambda call: -call.options.priority)
        calls = calls[:room]
        for call in calls:
            del self._waiting[call.id]
            self._open.add(call.id)
        return calls

    def _stop(self, attempts: Sequence[records.Attempt], *, running: bool) -> None:
        """Return waiting calls, or end them as cancelled; ask the engine to stop those that it has."""
        link = self.link
        names = [CallId(*attempt) for attempt in attempts]
        here = [name for name in names if self._waiting.pop(name, None)]
        there = tuple(name for name in names if name in self._open)
        if here and not running:
            link.add(records.attempts(wire.RETURNED, here))
        elif here:
            for name in here:
                self._finish(link, Outcome(name, base.CANCELLED, base.CLIENT_REQUEST))
        if there:
            self._retracted.difference_update(there) if running else self._retracted.update(there)
            self._cancel(Cancel(there, running))

    def _forget(self, session: int) -> None:
        """A client's session has ended: drop its waiting calls and cancel the others."""
        self._clients.forget(session)
        for name in [name for name in self._waiting if name.session == session]:
            del self._waiting[name]
        stopped = tuple(name for name in self._open if name.session == session)
        self._open.difference_update(stopped)
        self._retracted.difference_update(stopped)
        if stopped:
            self._cancel(Cancel(stopped, running=True))
