"""Cancels tasks that have not begun. Only the cluster knows which ones these are, so this waits for it.

The answer for a task is its outcome, or the report of its start. A series of requests suspends the tasks
(`_session.link.suspension`), so that most of them need no answer.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from ..._base import limits
from ..._protocol import client_records, wire
from ...future import Future
from ..future_owner import run_callbacks
from ..link.link import Link
from .lead import Lead
from .waiting import Condition


class UnbegunTasks:
    """Asks the cluster to cancel tasks unless they have begun. `push` sends the outbox."""

    def __init__(self, link: Link, lead: Lead, push: Callable[[], None]) -> None:
        self._link, self._ledger, self._lead, self._push = link, link.ledger, lead, push
        #: The time of the last answer, and how long that took.
        self._answered_at = self._round_trip = 0.0
        #: The requests of the present series, and how much longer it has waited than it has paused.
        self._series, self._waited = 0, 0.0
        #: The number of received messages when the last wait ended without an answer; otherwise -1.
        self._silent_at = -1

    def known(self, future: Future[Any]) -> bool | None:
        """Whether the task cannot begin while the caller holds the lock of the link; None if unknown."""
        return self._link.suspension.is_unbegun(future.sequence, self._round_trip)

    def cancel(self, future: Future[Any]) -> None:
        """Ask for one task. If it may have begun, it goes on."""
        start, suspension = time.monotonic(), self._link.suspension
        self._waited -= start - self._answered_at
        if self._waited <= 0:
            self._series, self._waited = 0, 0.0
        is_series = self._series >= limits.CANCEL_SERIES_MIN and self._waited >= limits.CANCEL_SERIES_SECONDS
        if is_series or suspension.covers(future.sequence):
            self._series, self._waited = 0, 0.0
            with self._ledger.link_lock:
                suspension.ask()
        self.ask([future], wire.UNLESS_BEGUN)
        self._answered_at = time.monotonic()
        self._round_trip = self._answered_at - start
        self._series += 1
        self._waited += self._round_trip

    def ask(self, futures: list[Future[Any]], scope: int) -> None:
        """Send the requests, and wait for the answers. A request without an answer stays in force."""
        link, caught = self._link, self._link.receiver.caught
        try:
            with self._ledger.link_lock, link.outbox.lock:
                futures = [future for future in futures if future.sequence in self._ledger.table]
                for future in futures:
                    caught.setdefault(future.sequence, [])
                    link.outbox.add(client_records.cancel(future.sequence, scope))
            self._push()
            self._wait(futures[::-1])
        finally:
            with self._ledger.link_lock:
                callbacks = [caught.pop(future.sequence, []) for future in futures]
            # As in `concurrent.futures`, the thread that cancels runs them.
            for future, own in zip(futures, callbacks, strict=True):
                run_callbacks(own, future)

    def _wait(self, unanswered: list[Future[Any]]) -> None:
        def is_answered() -> bool:
            while unanswered and (unanswered[-1].done() or unanswered[-1].running()):
                unanswered.pop()
            return not unanswered

        # A loop over many futures waits only once for a scheduler that is away.
        link = self._link
        while not is_answered():
            if self._silent_at == link.messages or (
                self._silent_at >= 0 and link.session.phase != "established"
            ):
                return
            before = len(unanswered)
            self._lead.wait_for(Condition(is_answered), limits.CANCEL_SECONDS)
            if len(unanswered) == before:
                self._silent_at = link.messages
                return
        self._silent_at = -1
