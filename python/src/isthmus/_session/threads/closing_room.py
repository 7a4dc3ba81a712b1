"""Keeps a shutdown going while object stores cannot spill.

The shutdown waits for tasks that find no room for their results, and the program cannot release a value while
it waits. So if a store is in trouble, the client fetches the values now that it would fetch at the end, and
releases them and all others. Otherwise they stay, because the program may still ask for any of them.
"""

from __future__ import annotations

import time
from collections.abc import Iterable

from ..._base import limits
from ..._protocol import client_records
from ..link.link import Link


class ClosingRoom:
    """Used by the background thread, so it never waits for an answer."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._check_at: float | None = None
        #: The number of the last question about the stores.
        self._request = 0
        #: The tasks that have not been released here; None until a store is in trouble.
        self._kept: Iterable[int] | None = None

    def tend(self, may_submit: bool) -> None:
        """Make room if that is necessary. `may_submit` means that a map may still pass on futures."""
        link, ledger, now = self._link, self._link.ledger, time.monotonic()
        if self._check_at is None:
            self._check_at = now + limits.ROOM_CHECK_SECONDS
        if now < self._check_at or may_submit or not ledger.has_unfetched or ledger.has_failed:
            return
        self._check_at = now + limits.ROOM_CHECK_SECONDS
        if self._kept is None:
            if not self._lacks_room():
                return
            self._kept = range(1, ledger.sequence + 1)
        with ledger.link_lock:
            link.unfetched.fetch_all()
            kept: list[int] = []
            ended: list[int] = []
            for sequence in self._kept:
                is_needed = sequence in ledger.table or link.unfetched.is_asked(sequence)
                (kept if is_needed else ended).append(sequence)
            self._kept = kept
            if ended:
                with link.outbox.lock:
                    link.outbox.add(client_records.release(ended))

    def _lacks_room(self) -> bool:
        """Whether the last answer names a store in trouble. Asks again if it does not."""
        from isthmus_bridge.values import neutral

        link, reports = self._link, self._link.ledger.reports
        if self._request:
            report = reports[self._request]
            if report is None:
                return False
            del reports[self._request]
            link.ledger.questions.pop(self._request, None)
            if any(store.get("trouble") for store in neutral.unpack(report)):
                return True
        self._request = next(link.ledger.requests)
        reports[self._request] = None
        # A new scheduler is asked again.
        link.ledger.questions[self._request] = question = client_records.memory(self._request)
        with link.outbox.lock:
            link.outbox.add(question)
        return False
