"""Connects a backend engine to a scheduler as a worker. Used by `isthmus_bridge.backends.driver`.

The worker exists only while its engine is available. When the engine is lost, the worker returns its attempts
and ends its session; when the engine is back, it starts a new session. Attempts for which the engine has no
room are queued here, where the scheduler can retract them at once.
"""

from __future__ import annotations

import logging
import secrets
import select
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import Call, CallId, Health, Options, Outcome
from isthmus_bridge.backends.driver import Cancel, Work

from .. import _attempt_records as records
from .. import _limits as limits
from .. import _requirements as requirements
from .. import _wire as wire
from .._engine.waker import Waker
from .._transport.channel import Channel
from ..errors import ClusterError
from .clients import Clients, UnknownValueError
from .link import Ended, Interrupted, ReceivedRecord, Welcome, WorkerLink

_logger: Final = logging.getLogger("isthmus.backend")
_MEMORY_LIMIT: Final = wire.REASONS.index("memoryLimit")
_MALFORMED: Final = wire.REASONS.index("malformed")
#: Codes of refusals after which the worker tries again with a new session.
_RETRIED_REFUSALS: Final = frozenset({"", "session", "epoch", "malformed"})


class SchedulerChannel:
    """A `driver.Channel` to a scheduler. `about` contains the fields of the hello, except the slots."""

    def __init__(self, make_channel: Callable[[], Channel], about: dict[str, wire.FieldValue]) -> None:
        self._make_channel = make_channel
        self._about = about | {"life": secrets.randbits(64)}
        self._link: WorkerLink | None = None
        self._waker = Waker()
        self._clients = Clients()
        self._health = Health(False)
        self._slots = 0
        self._offer: dict[str, wire.FieldValue] = {}
        """The slots and resources of the engine, as fields of the hello."""
        self._offered = self._offer
        """Those that were announced to the scheduler in the current session."""
        self._waiting: dict[CallId, Call] = {}
        """Calls for which the engine has no room, in order of arrival."""
        self._open: set[CallId] = set()
        """The calls that the backend has."""
        self._retracted: set[CallId] = set()
        """Calls of the backend that the scheduler has retracted.

        They are returned unless they have started.
        """
        self._work: list[Work] = []
        self._join_at = 0.0
        self._give_up_at = 0.0
        """When the engine is unavailable: the time at which its calls are given up."""
        self._report_at = 0.0
        self._leave_at: float | None = None
        """While draining: the time at which the worker leaves even with unfinished calls. Otherwise None."""
        self._parting = ""
        """Why the session ends as soon as the scheduler knows that it must send nothing more.

        An attempt that is still on its way at the goodbye would count as possibly started.
        """
        self._is_finished = False

    def drain(self, seconds: float) -> None:
        """Return unstarted calls, let the others finish within this time, then stop."""
        until = time.monotonic() + seconds
        self._leave_at = until if self._leave_at is None else min(until, self._leave_at)
        self._report_at = 0.0
        self.wake()

    # Methods of `driver.Channel`.

    def wake(self) -> None:
        """See `driver.Channel`."""
        self._waker.wake()

    def next(self, room: int, seconds: float) -> Sequence[Work] | None:
        """See `driver.Channel`."""
        if self._is_finished:
            return None
        self._turn()
        if not self._work and not (self._waiting and room > 0):
            self._sleep(seconds)
            self._turn()
        work, self._work = self._work, []
        if self._leave_at is not None and not self._has_unfinished_work(self._leave_at):
            work += self._leave("this worker ends")
            self._is_finished = True
        work += self._take(room)
        return work

    def report(self, outcomes: Sequence[Outcome]) -> None:
        """See `driver.Channel`."""
        link, returned = self._link, []
        for outcome in outcomes:
            name = outcome.id
            if name not in self._open or link is None:
                # Either the client's session or the one with the scheduler has ended.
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
        if returned and link is not None:
            link.add(records.attempts(wire.RETURNED, returned))

    def _finish(self, link: WorkerLink, outcome: Outcome) -> None:
        reason = outcome.reason
        if outcome.is_given_back and reason not in (base.EXECUTOR_CRASHED, base.UNSERVABLE):
            reason = base.WORKER_LOST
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
        """See `driver.Channel`."""
        known = [name for name in calls if name in self._open]
        if known and self._link is not None:
            self._link.add(records.attempts(wire.WORKER_STARTED, known))

    def tell(self, health: Health, slots: int, resources: Mapping[str, float]) -> None:
        """See `driver.Channel`."""
        if health.is_final:
            raise base.BackendError(health.detail)
        if health.detail and health.detail != self._health.detail:
            _logger.warning("%s", health.detail)
        if health.is_ready and not self._health.is_ready:
            _logger.info("the engine is available, with %d slots", slots)
        if self._health.is_ready and not health.is_ready:
            self._give_up_at = time.monotonic() + limits.ENGINE_AWAY_SECONDS
        self._health = health
        if slots > limits.SLOTS_PER_WORKER_MAX:
            if self._slots < limits.SLOTS_PER_WORKER_MAX:
                _logger.warning(
                    "the engine has %d slots; a worker offers at most %d (slotsPerWorkerMax): start several "
                    "for more",
                    slots, limits.SLOTS_PER_WORKER_MAX,
                )  # fmt: skip
            slots = limits.SLOTS_PER_WORKER_MAX
        self._slots = slots
        self._offer = {"slots": slots, **requirements.offered(resources)}

    # The session.

    def _turn(self) -> None:
        link, now = self._link, time.monotonic()
        if link is None:
            if self._health.is_ready and self._slots and now >= self._join_at and self._leave_at is None:
                self._join()
            return
        if not self._parting and (why := self._reason_to_leave(now)):
            self._parting, self._report_at = why, 0.0
        elif self._parting and link.is_delivered():
            self._work += self._leave(self._parting)
            return
        if now >= self._report_at:
            self._report_at = now + limits.REPORT_SECONDS
            draining = self._leave_at is not None or bool(self._parting)
            link.add(records.report(len(self._open), len(self._waiting), draining=draining))
        for event in link.turn():
            self._absorb(event)

    def _reason_to_leave(self, now: float) -> str:
        if not self._health.is_ready:
            return "the engine is away" if not self._open or now >= self._give_up_at else ""
        if self._offer != self._offered and not (self._open or self._waiting):
            # Slots and resources can only be changed by starting a new session.
            return f"the engine has {self._offer} now, not {self._offered}"
        return ""

    def _join(self) -> None:
        self._parting = ""
        self._offered = self._offer
        hello = self._about | self._offer
        self._link = WorkerLink(self._make_channel(), secrets.randbits(64), hello)
        self._report_at = 0.0

    def _leave(self, why: str) -> list[Work]:
        """End the session and tell the backend to cancel its calls."""
        link, self._link = self._link, None
        if link is None:
            return []
        _logger.info("leaving: %s", why)
        if self._waiting:
            link.add(records.attempts(wire.RETURNED, self._waiting))
        link.turn()
        link.close()
        return self._forget_all()

    def _forget_all(self) -> list[Work]:
        stopped = tuple(self._open)
        self._open.clear()
        self._waiting.clear()
        self._retracted.clear()
        self._clients = Clients()
        return [Cancel(stopped, running=True)] if stopped else []

    def _has_unfinished_work(self, leave_at: float) -> bool:
        """While draining: whether calls are unfinished or reports undelivered."""
        link = self._link
        if link is None or time.monotonic() >= leave_at:
            return False
        if self._waiting:
            link.add(records.attempts(wire.RETURNED, self._waiting))
            self._waiting.clear()
        if self._open:
            unasked = self._open - self._retracted
            self._retracted |= unasked
            if unasked:
                self._work.append(Cancel(tuple(unasked), running=False))
            return True
        return not link.is_delivered()

    def _sleep(self, seconds: float) -> None:
        link, poller = self._link, select.poll()
        poller.register(self._waker.descriptor, select.POLLIN)
        if link is not None:
            seconds = min(seconds, link.sleep_limit())
            if link.channel.descriptor >= 0:
                events = select.POLLIN | (select.POLLOUT if link.channel.has_unsent else 0)
                poller.register(link.channel.descriptor, events)
        poller.poll(seconds * 1_000)
        self._waker.clear()

    def _absorb(self, event: Any) -> None:
        if isinstance(event, ReceivedRecord):
            self._take_record(event)
        elif isinstance(event, Welcome):
            _logger.info("joined with %d slots", self._offered["slots"])
        elif isinstance(event, Interrupted):
            _logger.warning(
                "the connection to the scheduler was lost; running calls continue (%s)", event.trouble
            )
        elif isinstance(event, Ended):
            if event.code not in _RETRIED_REFUSALS:
                raise ClusterError(f"the scheduler refuses this worker: {event.why}")
            _logger.warning("%s; joining anew", event.why)
            self._link = None
            self._join_at = time.monotonic() + limits.REJOIN_SECONDS
            self._work += self._forget_all()

    # Records.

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
        elif kind == wire.DRAIN:
            self.drain(limits.DRAIN_SECONDS)
        elif kind != wire.FREE_SLOT:
            # FREE_SLOT is ignored: a backend has no slots to lend, so a task that waits for others keeps its
            # slot.
            raise ClusterError(f"a scheduler does not send records of type {kind} to a worker")

    def _assign(self, assignment: records.Assignment, attachments: Sequence[wire.Bytes]) -> None:
        name, link = CallId(*assignment.attempt), self._link
        assert link is not None, "records arrive only on a link"
        if assignment.follows or self._leave_at is not None or self._parting:
            # The engine runs the attempt that this one follows, but cannot pass its value on. The scheduler
            # will send this attempt again together with the value.
            link.add(records.attempts(wire.RETURNED, [name]))
            return
        problem = (0, "")
        if assignment.kind != wire.KIND_PYTHON:
            problem = base.UNSERVABLE, "this engine runs Python only"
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
        )

    def _take(self, room: int) -> list[Call]:
        """Remove as many waiting calls as the engine has room for, the most urgent ones first."""
        if room <= 0 or not self._waiting or self._parting:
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
        link = self._link
        assert link is not None, "records arrive only on a link"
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
            self._work.append(Cancel(there, running))

    def _forget(self, session: int) -> None:
        """A client's session has ended: drop its waiting calls and cancel the others."""
        self._clients.forget(session)
        for name in [name for name in self._waiting if name.session == session]:
            del self._waiting[name]
        stopped = tuple(name for name in self._open if name.session == session)
        self._open.difference_update(stopped)
        self._retracted.difference_update(stopped)
        if stopped:
            self._work.append(Cancel(stopped, running=True))
