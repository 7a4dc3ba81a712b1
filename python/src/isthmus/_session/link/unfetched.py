"""Large values that stay in the cluster until they are requested.

A future whose value was left there is done, since its outcome is known. The first large value of a client is
requested after its outcome has arrived. From then on, a thread that waits for a value requests it
immediately, and it arrives with the outcome. As long as no value is large, no requests are sent.
"""

from __future__ import annotations

import weakref
from collections.abc import Iterable
from typing import Any, Literal

from ..._protocol import client_records
from ...errors import ClusterError
from ...future import Future
from ..future_internals import is_passed_on
from ..ledger import Ledger
from ..task_table import Callbacks, fail, has_callbacks, is_unfetched, lacks_value
from .outbox import Outbox


class UnfetchedValues:
    """The values of one session that stayed in the cluster.

    The caller holds the lock of the link, except for `fetch`.
    """

    def __init__(self, ledger: Ledger, outbox: Outbox) -> None:
        self._ledger = ledger
        #: The values that the end of the session waits for: those of all futures that still exist, those for
        #: which callbacks wait, or none.
        self.wanted: Literal["all", "callbacks", "none"] = "all"
        self._outbox = outbox
        self._asked: set[int] = set()
        #: The tasks whose values the end waits for even if they were passed to other tasks.
        self.lasting: set[int] = set()
        self._futures: dict[int, weakref.ref[Future[Any]]] = {}

    def fetch(self, future: Future[Any]) -> bool:
        """Request the value of a future. Returns false if no request is needed.

        Can be called from any thread.
        """
        line = self._ledger.unanswered.get(future.sequence)
        if line is not None:
            # The value of a direct call is expected to be small.
            if has_callbacks(future):
                line.watch()
            return False
        if not self._ledger.has_unfetched or not lacks_value(future):
            return False
        sequence = future.sequence
        if self._outbox.is_held_here():
            # This is a signal handler that must not wait for the lock. The later wait for the value sends the
            # request.
            return False
        with self._outbox.lock:
            if sequence in self._asked or not sequence:
                return False
            # In this order, an interrupt in between leads to a second request and not to a missing one.
            self._outbox.add(client_records.want(sequence))
            self._asked.add(sequence)
        return True

    def add(self, future: Future[Any]) -> None:
        """Called when the outcome of a future arrived without its value."""
        self._ledger.has_unfetched = True
        self._futures[future.sequence] = weakref.ref(future)

    def future(self, sequence: int) -> Future[Any] | None:
        """The future that lacks this value, if it still exists."""
        found = self._futures.get(sequence)
        return None if found is None else found()

    def sequences(self) -> list[int]:
        """The tasks whose values are still in the cluster."""
        return list(self._futures)

    def asked(self) -> set[int]:
        """The tasks whose values were requested. Some of them may have arrived."""
        return self._asked.copy()

    def is_asked(self, sequence: int) -> bool:
        """Whether this value was requested and has not arrived."""
        return sequence in self._asked

    def arrived(self, sequence: int) -> None:
        """The value was stored in its future."""
        self._futures.pop(sequence, None)
        self._asked.discard(sequence)

    def released(self, sequences: Iterable[int]) -> None:
        """These futures no longer exist."""
        for sequence in sequences:
            self._asked.discard(sequence)
            self.lasting.discard(sequence)
            self._futures.pop(sequence, None)

    def fetch_all(self) -> bool:
        """Before the session ends: request missing values. Returns false if none are missing.

        A value does not count as missing if it was passed to other tasks and never requested.
        """
        missing = False
        if self.wanted == "none":
            return False
        for found in list(self._futures.values()):
            future = found()
            if future is None or not is_unfetched(future):
                continue
            if self.wanted == "callbacks" and not has_callbacks(future):
                continue
            if future.sequence in self._asked or future.sequence in self.lasting or not is_passed_on(future):
                self.fetch(future)
                missing = True
        return missing

    def fail(self, error: BaseException) -> list[tuple[Future[Any], Callbacks]]:
        """The session has ended, so unfetched values are lost. Returns the callbacks to call."""
        due = []
        while self._futures:
            future = self._futures.popitem()[1]()
            if future is not None and is_unfetched(future):
                lost = ClusterError(
                    f"task {future.task_id} returned a large value, which stayed in the cluster and can no "
                    f"longer be fetched: {error}"
                )
                lost.__cause__ = error
                due.append((future, fail(future, lost)))
        return due
