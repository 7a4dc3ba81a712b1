"""Takes calls back from members that do not start them, while another member could."""

from __future__ import annotations

import math
from collections.abc import Sequence

from ..._protocol import client_records, wire
from .. import limits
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
        return self.due if queue.overdue or due < math.inf else now + limits.POOL_FIND_SECONDS

    def take_back(self, now: float) -> None:
        """Called while calls are overdue, before free members get new ones."""
        for flight in self._queue.recall(now):
            if _is_unbegun(flight):
                self._ask(flight)

    def _ask(self, flight: Flight[Call]) -> None:
        outbox = self._engine.outbox
        sequence = flight.task.sequence
        if sequence:
            with outbox.lock:
                outbox.add(client_records.cancel(sequence, wire.UNLESS_BEGUN))
            self._sender.has_unsent = True


def _is_unbegun(flight: Flight[Call]) -> bool:
    task = flight.task
    if task is None or not task.sequence or flight.is_cancelled:
        return False
    return not (task.is_fixed or task.running() or task.done())


def is_being_recalled(task: Call) -> bool:
    """Whether the scheduler has yet to say if it gives this task back."""
    flight = task.flight
    return (
        flight is not None and flight.is_asked and bool(task.sequence) and not (task.running() or task.done())
    )
