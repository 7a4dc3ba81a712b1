"""The usual step of a pool in one piece: a serial member has returned a small value, and gets a plain call.

A caller of a short method waits for each Python call of a step. This does what `Endings`, `CallQueue` and
`Sender` would do, and leaves everything else to them. It may stop between any two calls of the pool.
"""

from __future__ import annotations

import threading
import time
from operator import attrgetter
from typing import Any, Final

from ..._base.limits import INLINE_BYTES_MAX
from ..._protocol import wire
from ..._tasks.submitter import StaleNumber
from ...errors import ClusterError
from .. import limits
from .core import READY, CallQueue, Flight
from .sending import Call, Sender

_monotonic = time.monotonic
_thread = threading.get_ident
#: The member that has been idle for longest goes first, so that they take turns.
_last_use: Final = attrgetter("used_at")
#: A plain call with its record.
_SIZE_MAX: Final = 2 * INLINE_BYTES_MAX
_BACKLOG: Final = limits.POOL_BACKLOG_CALLS_MIN


class ShortCut:
    """The caller holds the lock of the pool."""

    __slots__ = ("_ledger", "_numbers", "_queue", "_sender", "sent_at", "until")

    def __init__(self, queue: CallQueue[Call], sender: Sender) -> None:
        self._queue, self._sender, self._ledger = queue, sender, sender.engine.ledger
        self._numbers = sender.engine.outbox.by_name
        #: From this time on, a full step is due.
        self.until = 0.0
        #: When it has last sent a call.
        self.sent_at = 0.0

    def step(self, fresh: Call | None) -> bool:  # noqa: PLR0912 - in one piece
        """Returns false if a full step has to follow."""
        now, queue, ledger = _monotonic(), self._queue, self._ledger
        waiting, table = queue.waiting, ledger.table
        if now >= self.until or ledger.refusal is not None or not queue.is_direct or queue.is_paused:
            return False
        free: list[Any] = []
        for member in queue.members:
            flights = member.flights
            if member.state != READY or member.places != 1 or len(flights) > 1:
                return False
            if not flights:
                free.append(member)
                continue
            (flight,) = flights
            task = flight.task
            if task is None or not task.is_plain or flight.returned:
                return False
            if task.sequence not in table:
                if (ran := task.let_go()) is None:
                    return False
                queue.ended(flight, now, ran)
                free.append(member)
        if len(free) > 1:
            free.sort(key=_last_use)
        for member in free:
            if not waiting:
                return True
            (call,) = front = waiting.front(1)
            number = self._numbers.get(call.kind.function)
            credit = ledger.credit
            if (
                not call.is_plain or number is None or ledger.sequence >= credit.granted_tasks
                or credit.bytes_submitted + _SIZE_MAX > credit.granted_bytes
            ):  # fmt: skip
                return False
            member.flights[flight := Flight(member, front, now)] = None
            call.flight, flight.task = flight, call
            waiting.discard(call)
            self.sent_at = member.used_at = now
            options, data = member.options(call.kind), call.arguments[0]
            try:
                self._sender.calls.submit(number, options, wire.KIND_PYTHON, wire.PICKLE, data, None, call)
            except (StaleNumber, ClusterError):
                return False
            line = ledger.unanswered.get(call.sequence)
            if call.waiter is not None and call.waiter.sent(line):
                flight.is_claimed = True
            elif line is not None and call is fresh:
                flight.sender = _thread()
            elif line is not None:
                line.watch()
            if line is None:
                self._sender.has_unsent = True
                return False
        return len(waiting) < (1 if queue.is_series else _BACKLOG)
