"""How a session ends in the client: every future that still waits gets an error that says why."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from .._ledger import Ledger, fail
from .._protocol.session import Session
from .._transport.search import Search
from ..errors import ClusterError, SessionRefused
from ..future import Future
from .fallbacks import Fallbacks
from .losses import losses
from .outage import Outage
from .receiving import Receiver
from .state import LinkState
from .unfetched import UnfetchedValues


class Ending(LinkState):
    """The part of a link that completes futures when the session ends."""

    def __init__(self, search: Search, ledger: Ledger, outage: Outage) -> None:
        super().__init__(search.channel, Session(ledger.session, search.policy, time.monotonic_ns()), ledger)
        self.search = search
        self.outage = outage
        #: Values that stay in the cluster until they are requested.
        self.unfetched = UnfetchedValues(ledger, self.outbox)
        fallbacks = Fallbacks(ledger, outage.later, lambda: self.quote_log())
        self.receiver = Receiver(ledger, self.unfetched, fallbacks)
        #: Returns the end of the scheduler's log, if it belongs to an embedded cluster.
        self.quote_log: Callable[[], str] = str
        #: Whether the client begins another session when this one is lost.
        self.renews = False
        #: Returns the engine of that session, once there is one.
        self.successor: Callable[[], Any] = lambda: None

    def fail(self, error: BaseException, of: Callable[[Future[Any]], BaseException] | None = None) -> None:
        """End the session in this client.

        Later submits raise `error`, and each task ends with `of(future)`.
        """
        ledger = self.ledger
        with self.outbox.lock:
            # The shutdown of a detached client reports why its tasks were not accepted.
            if ledger.refusal is None or (ledger.detached and not ledger.has_failed):
                ledger.refusal = error
            ledger.has_failed = True
            self.outbox.clear()
        self.end_tasks(lambda future: error if of is None else of(future))
        self.end_calls(error)
        self.lose_unfetched(error)
        self.drop_transfers()
        ledger.given_up.clear()
        ledger.failures += 1

    def is_renewable(self) -> bool:
        """Whether the session has ended in a way that the client is to outlive."""
        return self.renews and isinstance(self.ledger.refusal, SessionRefused)

    def end_tasks(self, of: Callable[[Future[Any]], BaseException]) -> None:
        """End every unfinished task with the error `of(future)`."""
        ledger = self.ledger
        while ledger.table:
            future = ledger.table.popitem()[1]
            callbacks = fail(future, of(future))
            if callbacks:
                ledger.call_back(future, callbacks)

    def end_calls(self, error: BaseException) -> None:
        """End every open call of a service."""
        if self.ledger.calls is not None:
            self.ledger.calls.end(error)

    def lose_unfetched(self, error: BaseException) -> None:
        """Values that stayed in the cluster can no longer be fetched."""
        for future, callbacks in self.unfetched.fail(error):
            if callbacks:
                self.ledger.call_back(future, callbacks)

    def drop_transfers(self) -> None:
        """Free the memory of transfers. A task whose arguments were not read does not count as accepted."""
        ledger = self.ledger
        ledger.accepted = min([ledger.accepted, *(sequence - 1 for sequence in ledger.uploads.copy())])
        self.receiver.transfers.clear()

    def session_forgotten(self) -> None:
        """The scheduler no longer knows the session, so its tasks are lost."""
        self.lose(
            f"the scheduler at {self.channel.address} no longer knows the session of this client: it was "
            "restarted, or it did not hear from this client for longer than the lease",
            "session",
        )

    def lose(self, what: str, code: str) -> None:
        """End every task with an error that says what is known about it."""
        ledger = self.ledger
        sent = self.outbox.tasks_sent
        self.fail(*losses(what, code, len(ledger.table), sent, ledger.accepted, self.renews))

    def ended(self, why: str) -> None:
        """The state machine of the session has ended it for this reason."""
        if why == "forgotten":
            self.session_forgotten()
        elif why == "closed":
            self.lose(f"the scheduler at {self.channel.address} was stopped{self.quote_log()}", "closed")
        else:
            self.fail(ClusterError(f"the session with {self.channel.address} has ended: {why}"))
