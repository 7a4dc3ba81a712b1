"""Connects a backend engine to a scheduler as a worker. Used by `isthmus_bridge.backends.driver`.

The slots and resources of a worker's session are fixed. When those of the engine change, a new session takes
over, and the old one drains: it ends with its last call. While the engine is unavailable, all sessions drain.
"""

from __future__ import annotations

import logging
import math
import secrets
import select
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import Call, CallId, Health, Outcome
from isthmus_bridge.backends.driver import Work

from ..._protocol import wire
from ..._session.threads.waker import Waker
from ..._transport.search import Search
from ..._values import requirements
from . import limits
from .attempts import WorkerSession
from .drivers import DriverWorker
from .link import Ended, WorkerLink

_logger: Final = logging.getLogger("isthmus.backend")


class SchedulerChannel:
    """A `driver.Channel` to a scheduler. `about` contains the fields of the hello, except the slots."""

    def __init__(
        self,
        make_search: Callable[[], Search],
        about: dict[str, wire.FieldValue],
        drivers: DriverWorker | None = None,
    ) -> None:
        self._make_search = make_search
        self._drivers = drivers
        self._about = about | {"life": secrets.randbits(64)}
        self._sessions: list[WorkerSession] = []
        """The oldest comes first."""
        self._notice: WorkerLink | None = None
        """A connection that only tells the scheduler why the engine is unavailable."""
        self._waker = Waker()
        self._lock = threading.Lock()
        """Protects the sessions and their links from `keep_alive`."""
        self._uploading: list[Call] = []
        """The calls that `next` has returned, until the driver comes back."""
        self._turned_at = 0.0
        self._health = Health(False)
        self._slots = 0
        self._offer: dict[str, wire.FieldValue] = {}
        """The slots and resources of the engine, as fields of the hello."""
        self._offered = self._offer
        """Those of the newest session."""
        self._work: list[Work] = []
        self._join_at = 0.0
        self._give_up_at = math.inf
        """While the engine is unavailable: the time at which its calls are given up."""
        self._leave_at = math.inf
        """After `drain`: the time at which the worker leaves even with unfinished calls."""
        self.is_dismissed = False
        """Whether an operator has drained the worker."""

    def drain(self, seconds: float) -> None:
        """Return unstarted calls, let the others and the drivers finish within this time, then stop."""
        self._leave_at = min(self._leave_at, time.monotonic() + seconds)
        self.wake()

    def wake(self) -> None:
        """See `driver.Channel`."""
        self._waker.wake()

    def next(self, room: int, seconds: float) -> Sequence[Work] | None:
        """See `driver.Channel`."""
        is_leaving, drivers = self._leave_at < math.inf, self._drivers
        has_drivers = drivers and is_leaving and time.monotonic() < self._leave_at and drivers.drain()
        if is_leaving and not self._sessions and not has_drivers:
            if drivers:
                drivers.stop()
            return None
        with self._lock:
            self._uploading = []
            self._turn()
            if not self._work and not (room > 0 and any(one.has_waiting for one in self._sessions)):
                self._sleep(seconds)
                self._turn()
        is_wanted = self._health.is_ready and self._sessions and self._sessions[-1].wants_drivers
        if drivers and is_wanted and not is_leaving:
            drivers.keep_running(self._sessions[-1].link.channel.address)
        elif drivers and not is_leaving:
            drivers.keep_running_unasked()
        work = self._work.copy()
        self._work.clear()
        for session in self._sessions:
            calls = session.take(room)
            room -= len(calls)
            work += calls
            self._uploading += calls
        return work

    def report(self, outcomes: Sequence[Outcome]) -> None:
        """See `driver.Channel`."""
        with self._lock:
            for session in self._sessions:
                session.report(outcomes)

    def started(self, calls: Sequence[CallId]) -> None:
        """See `driver.Channel`."""
        with self._lock:
            for session in self._sessions:
                session.started(calls)

    def keep_alive(self) -> None:
        """Keep the leases while the driver's thread uploads large calls. Needs a thread of its own."""
        while True:
            time.sleep(limits.ENGINE_UPLOAD_LOOK_SECONDS)
            with self._lock:
                blocked = time.monotonic() - self._turned_at
                if blocked > limits.ENGINE_UPLOAD_LOOK_SECONDS and blocked < _upload_seconds(self._uploading):
                    for session in self._sessions:
                        session.link.exchange()

    def tell(self, health: Health, slots: int, resources: Mapping[str, float]) -> None:
        """See `driver.Channel`."""
        if health.is_final:
            self._explain_end(health.detail)
            raise base.BackendError(health.detail)
        if health.detail and health.detail != self._health.detail:
            _logger.warning("the backend %s is unavailable: %s", self._about["backend"], health.detail)
            self._explain_absence(health.detail)
        if health.is_ready and not self._health.is_ready:
            _logger.info("the engine is available, with %d slots", slots)
            self._give_up_at = math.inf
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

    def _turn(self) -> None:
        now = self._turned_at = time.monotonic()
        if self._needs_session() and now >= self._join_at:
            self._join()
        for session in self._sessions:
            self._drain_if_due(session)
            if now >= min(self._leave_at, self._give_up_at):
                session.close()
            else:
                session.turn(now)
            if session.has_ended and not session.is_draining:
                self._join_at, self._offered = now + limits.REJOIN_SECONDS, {}
        self._sessions = [session for session in self._sessions if not session.has_ended]
        if self._notice is not None and any(isinstance(event, Ended) for event in self._notice.turn()):
            self._end_notice()

    def _needs_session(self) -> bool:
        if not self._health.is_ready or not self._slots or self._leave_at < math.inf:
            return False
        if not self._sessions or self._sessions[-1].is_draining:
            return True
        return self._offer != self._offered and len(self._sessions) < limits.ENGINE_SESSIONS_MAX

    def _drain_if_due(self, session: WorkerSession) -> None:
        if self._leave_at < math.inf:
            session.start_draining("this worker ends")
            session.retract_all()
        elif not self._health.is_ready:
            session.start_draining("the engine is away")
        elif not self._slots:
            session.start_draining("the engine has no slots")
        elif session is not self._sessions[-1] and self._sessions[-1].is_welcomed:
            session.start_draining("the slots or resources of the engine have changed")

    def _join(self) -> None:
        _logger.info("joining with %d slots", self._slots)
        self._end_notice()
        self._offered = self._offer
        self._sessions.append(WorkerSession(self._connect(self._offer), self._work.append, self._dismiss))

    def _dismiss(self) -> None:
        self.is_dismissed = True
        self.drain(self._drivers.drain_seconds if self._drivers else limits.DRAIN_SECONDS)

    def _explain_absence(self, why: str) -> None:
        self._end_notice()
        if len(why) > limits.ENGINE_PROBLEM_CHARACTERS_MAX:
            # Only in a whole URL does the scheduler find the secrets.
            why = why[: limits.ENGINE_PROBLEM_CHARACTERS_MAX].rsplit(" ", 1)[0]
        self._notice = self._connect({"unavailable": why})

    def _explain_end(self, why: str) -> None:
        """The tasks that wait for this engine are refused later, and their users may not see this log."""
        self._explain_absence(why)
        until = time.monotonic() + limits.ENGINE_FAREWELL_SECONDS
        while self._notice is not None and time.monotonic() < until:
            if any(isinstance(event, Ended) for event in self._notice.turn()):
                return
            time.sleep(limits.ENGINE_FAREWELL_SECONDS / 100)

    def _end_notice(self) -> None:
        if self._notice is not None:
            self._notice.channel.close()
            self._notice = None

    def _connect(self, fields: dict[str, wire.FieldValue]) -> WorkerLink:
        return WorkerLink(self._make_search(), secrets.randbits(64), self._about | fields)

    def _sleep(self, seconds: float) -> None:
        poller = select.poll()
        poller.register(self._waker.descriptor, select.POLLIN)
        for link in (session.link for session in self._sessions):
            seconds = min(seconds, link.sleep_limit())
            if link.channel.descriptor >= 0:
                events = select.POLLIN | (select.POLLOUT if link.channel.has_unsent else 0)
                poller.register(link.channel.descriptor, events)
        poller.poll(seconds * 1_000)
        self._waker.clear()


def _upload_seconds(calls: list[Call]) -> float:
    """The longest time that an engine's client may need to send these calls."""
    setups = [setup for call in calls for setup in call.setups]
    payloads = [one.arguments for one in setups]
    payloads += [payload for call in calls for payload in (call.arguments, *call.values)]
    functions = [*(call.function for call in calls), *(setup.function for setup in setups)]
    payloads += {one.digest: one.definition for one in functions if one is not None}.values()
    return base.size_of(*payloads) / limits.ENGINE_UPLOAD_BYTES_PER_SECOND_MIN
