"""How a session ends in the client: every future that still waits gets an error that says why."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from ..._transport.search import Search
from ...errors import ClusterError, SessionLost, SessionRefused
from ...future import Future
from ..ledger import Ledger
from ..task_table import fail
from .outbox import Outbox
from .transfers import Transfers
from .unfetched import UnfetchedValues

#: What is known about a task, and whether it may have run.
_NOT_SENT: Final = ("it was not sent, so it has not run", False)
_SENT: Final = ("it was sent, and may have reached the scheduler and run", True)
_ACCEPTED: Final = ("the scheduler had accepted it, and it may have run", True)
_STARTED: Final = ("a worker had started it, and it may have finished", True)


class Ending:
    """Completes everything that waits when a session ends. The caller holds the lock of the link."""

    def __init__(
        self, search: Search, ledger: Ledger, outbox: Outbox, unfetched: UnfetchedValues, transfers: Transfers
    ) -> None:
        self._search, self._ledger, self._outbox = search, ledger, outbox
        self._unfetched, self._transfers = unfetched, transfers
        #: Whether the client begins another session when this one is lost.
        self.renews = False
        #: Returns the engine of that session, once there is one.
        self.successor: Callable[[], Any] = lambda: None

    def fail(self, error: BaseException, of: Callable[[Future[Any]], BaseException] | None = None) -> None:
        """End the session in this client.

        Later submits raise `error`, and each task ends with `of(future)`.
        """
        ledger = self._ledger
        with self._outbox.lock:
            # The shutdown of a detached client reports why its tasks were not accepted.
            if ledger.refusal is None or (ledger.detached and not ledger.has_failed):
                ledger.refusal = error
            ledger.has_failed = True
            self._outbox.clear()
        self._end_tasks(lambda future: error if of is None else of(future))
        self._end_rest(error)
        ledger.given_up.clear()
        ledger.failures += 1

    def close(self) -> None:
        """The client was shut down."""
        ledger, words = self._ledger, "the client was shut down"
        if ledger.detached:
            words += f". Its tasks go on: `client.attach({ledger.detached!r})` has their results"
        error = ClusterError(words)
        with self._outbox.lock:
            ledger.has_failed = True
        self._end_rest(error)
        # Some tasks may have been submitted at the moment when the last task ended.
        self._end_tasks(lambda _: error)

    def is_renewable(self) -> bool:
        """Whether the session has ended in a way that the client is to outlive."""
        return self.renews and isinstance(self._ledger.refusal, SessionRefused)

    def _end_tasks(self, of: Callable[[Future[Any]], BaseException]) -> None:
        """End every unfinished task with the error `of(future)`."""
        ledger = self._ledger
        while ledger.table:
            future = ledger.table.popitem()[1]
            callbacks = fail(future, of(future))
            if callbacks:
                ledger.call_back(future, callbacks)

    def _end_rest(self, error: BaseException) -> None:
        """End the calls of services, the waits for values that stayed in the cluster, and the transfers."""
        ledger = self._ledger
        if ledger.calls is not None:
            ledger.calls.end(error)
        if ledger.direct is not None:
            ledger.direct.end()
        for future, callbacks in self._unfetched.fail(error):
            if callbacks:
                ledger.call_back(future, callbacks)
        # A task whose arguments were not read does not count as accepted.
        ledger.accepted = ledger.uploads.complete(ledger.accepted)
        self._transfers.clear()

    def session_forgotten(self) -> None:
        """The scheduler no longer knows the session, so its tasks are lost."""
        self.lose(
            f"the scheduler at {self._search.channel.address} no longer knows the session of this client: "
            "it was restarted, or it did not hear from this client for longer than the lease",
            "session",
        )

    def lose(self, what: str, code: str) -> None:
        """End every task with an error that says what is known about it."""
        unfinished, sent, accepted = len(self._ledger.table), self._outbox.tasks_sent, self._ledger.accepted
        if self._ledger.direct is not None:
            sent = max(sent, self._ledger.direct.last_call)
        advice = "Make a new Client. One with renew_session=True begins a new session by itself."
        if self.renews:
            advice = "The client goes on with a new session: submit again what is still needed."
        elif unfinished == 1:
            advice = "1 unfinished task is lost. Make a new Client and submit it again."
        elif unfinished:
            advice = f"{unfinished} unfinished tasks are lost. Make a new Client and submit them again."

        def of(future: Future[Any]) -> SessionLost:
            known, may_have_run = _NOT_SENT
            if future.running():
                known, may_have_run = _STARTED
            elif future.sequence <= accepted:
                known, may_have_run = _ACCEPTED
            elif future.sequence <= sent:
                known, may_have_run = _SENT
            return SessionLost(
                f"{what}. What is known about this task: {known}. {advice}", code, "", may_have_run
            )

        self.fail(SessionLost(f"{what}. {advice}", code), of)
