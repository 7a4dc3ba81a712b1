"""Takes calls back from members that do not start them, while another member could."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Sequence
from typing import Any

from ..._protocol import wire
from ..._protocol.service_records import call_body
from ..._services.call import Call as ServiceCall
from ..._services.handle import calls_of
from ...errors import ClusterError
from .. import limits
from ..service import SERVICE
from .core import CallQueue, Flight
from .members import Replica
from .sending import Call, Sender


class Recalls:
    """The caller holds the lock of the pool."""

    def __init__(self, queue: CallQueue[Call], sender: Sender) -> None:
        self._queue, self._sender, self._engine = queue, sender, sender.engine
        #: When `look` has to be called, at the earliest.
        self.due = 0.0

    def look(self, members: Sequence[Replica], now: float) -> float:
        """Find the calls that are late. Returns when that has to be done again if no call is sent."""
        queue = self._queue
        due = queue.look(members, now, _is_unbegun)
        self.due = min(due, now + limits.POOL_START_SECONDS)
        for member in members:
            if member.flights:
                self._look_for_restart(member, now)
        is_open = queue.overdue or any(member.question is not None for member in members)
        return self.due if is_open or due < math.inf else now + limits.POOL_FIND_SECONDS

    def take_back(self, now: float) -> None:
        """Called while calls are overdue, before free members get new ones."""
        for flight in self._queue.recall(now):
            if _is_unbegun(flight):
                self._ask(flight, wire.UNLESS_BEGUN)

    def _ask(self, flight: Flight[Call], scope: int) -> None:
        outbox = self._engine.outbox
        flight.is_asked = True
        sequence = flight.task.sequence
        if sequence:
            with outbox.lock:
                outbox.add(wire.cancel(sequence, scope))
            self._sender.has_unsent = True

    def _look_for_restart(self, member: Replica, now: float) -> None:
        """A call that is to be repeated moves if it cannot be why its member has died."""
        question = member.question
        if question is not None and question.done():
            member.question = None
            row = question.result() if question.error is None else None
            if row and row.get("is_blameless") and (row["state"] == "waiting" or not row["running_calls"]):
                for flight in self._repeated(member, member.asked_at):
                    flight.task.await_answer()
                    self._ask(flight, wire.UNLESS_RUNNING)
        elif question is None and now >= member.asked_at + limits.POOL_FIND_SECONDS:
            member.asked_at = now
            if self._repeated(member, now):
                # The calls learn of a lost session, and after a shutdown they stay where they are.
                with contextlib.suppress(ClusterError, RuntimeError):
                    calls = calls_of(member.target.client(), SERVICE)
                    asked: ServiceCall[Any] = ServiceCall(calls, call_body(SERVICE, "find", member.target.id))
                    calls.add(asked)
                    member.question, self._sender.has_unsent = asked, True

    def _repeated(self, member: Replica, now: float) -> list[Flight[Call]]:
        """Its calls that may be waiting for another attempt, if they have somewhere to go."""
        if len(self._queue.members) < 2 and member in self._queue.members:
            return []
        return [
            flight
            for flight in member.flights
            if now - flight.sent_at > limits.POOL_START_SECONDS
            and (task := flight.task) is not None
            and task.kind.options.idempotent
            and not (task.is_fixed or task.kind.is_stream or len(flight.calls) > 1)
            and (task.running() or (flight.has_begun and not flight.is_asked))
        ]


def _is_unbegun(flight: Flight[Call]) -> bool:
    task = flight.task
    return task is not None and bool(task.sequence) and not (task.is_fixed or task.running() or task.done())


def is_being_recalled(task: Call) -> bool:
    """Whether the scheduler has yet to say if it gives this task back."""
    flight = task.flight
    return (
        flight is not None and flight.is_asked and bool(task.sequence) and not (task.running() or task.done())
    )
