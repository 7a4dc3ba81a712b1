"""The steps by which a client closes: it refuses new tasks, then finishes or cancels those that it has."""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable

from ..._base import limits
from ..future_owner import Awaited
from ..link.link import Link
from .cancelling import Cancelling
from .closing_room import ClosingRoom
from .hosts import Hosts
from .lead import Lead
from .subtasks import Feed
from .waiting import Condition


class Closing:
    """Decides when the session of one client may end. The background thread then ends it."""

    def __init__(
        self,
        link: Link,
        lead: Lead,
        hosts: Hosts,
        cancelling: Cancelling,
        feeds: set[Feed],
        wait_for: Callable[[Awaited, float | None], bool],
        wake: Callable[[], None],
    ) -> None:
        self._link, self._lead, self._hosts, self._cancelling = link, lead, hosts, cancelling
        self._ledger, self._table = link.ledger, link.ledger.table
        self._feeds, self._wait_for, self._wake = feeds, wait_for, wake
        self._room = ClosingRoom(link)
        self.has_begun = False
        #: A stall that the scheduler has reported before the closing may be over.
        self._earlier_stall = self._ledger.stall
        #: How long the end of the session waits for the confirmation of a put or an ack.
        self.patience = limits.CLOSE_CALLS_SECONDS
        #: Whether it waits without this limit for puts to a broker that outlives the client.
        self.waits_for_room = True
        #: Waits a moment for the work of an embedded cluster, and returns whether that wait is over.
        self.await_cluster: Callable[[], bool] | None = None
        #: The part of that work that is awaited: "all", "running" or "none".
        self._work = "all"
        #: Whether an interrupt ends that wait. The first one before it leaves running jobs their time.
        self._is_waiting = False
        self._notice_at = math.inf
        #: Run when a closing client has no tasks left. They may still call services.
        self.last_calls: list[Callable[[], None]] = []

    def refuse_tasks(self, after: str) -> None:
        """Let `submit` raise from now on. `after` names the cause in its message."""
        with self._link.outbox.lock:
            if self._ledger.refusal is None:
                self._ledger.refusal = RuntimeError(f"cannot schedule new futures after {after}")

    def begin(self, cancel: bool) -> list[Feed]:
        """With `cancel`, tasks that have not started are cancelled. Returns the maps to finish."""
        feeds = list(self._feeds)
        self._earlier_stall = self._ledger.stall
        if cancel:
            if self._work == "all":
                self._work = "running"
            for feed in feeds:
                feed.give_up()
            # A task that an idle slot could start immediately gets the chance to, so wait until the scheduler
            # has received all tasks. Their workers know which ones have started, and cancel the others.
            ledger, last = self._ledger, self._ledger.sequence
            self._wait_for(
                Condition(lambda: ledger.accepted >= last or not self._table), limits.HAND_OVER_SECONDS
            )
            self._cancelling.let_go()
            self._link.ask_to_cancel()
        self.has_begun = True
        self._wake()
        return feeds

    def wait_for_tasks(self, feeds: list[Feed]) -> None:
        """Finish these maps in this thread, and wait until no task needs the client."""
        for feed in feeds:
            feed.finish()
        if self._hosts.count:
            self._wait_for(Condition(lambda: self._hosts.are_alone() or self._is_done()), None)
            self._wake()
        self._wait_for(Condition(self._is_done), None)
        self._wake()

    def give_up(self, after: str) -> None:
        """Cancel all tasks, including running ones, except those that outlive this client."""
        self.refuse_tasks(after)
        for feed in list(self._feeds):
            feed.give_up()
        self._cancelling.cancel_own(list(self._table))
        self._cancelling.let_go()
        self._link.unfetched.wanted = "none"
        self.limit_patience(is_interrupted=after != "close")
        self.patience = limits.CANCEL_UNCONNECTED_SECONDS

    def limit_patience(self, *, is_interrupted: bool = False) -> None:
        """The program is in a hurry, so the end of the session may give up on puts at a full queue."""
        self.waits_for_room = False
        if is_interrupted:
            self.patience = limits.CANCEL_UNCONNECTED_SECONDS
            self._work = "none" if self._is_waiting else "running"
            self._is_waiting = True
            self._notice_at = time.monotonic() + limits.SHUTDOWN_NOTICE_SECONDS

    def awaited_work(self) -> str:
        """Asked again and again while the client waits for the work of its embedded cluster."""
        self._is_waiting = True
        if self._work == "running" and time.monotonic() > self._notice_at:
            self._notice_at = math.inf
            logging.getLogger("isthmus").warning("waiting for running jobs: press Ctrl-C again to stop them")
        return self._work

    def abandon(self) -> None:
        """Like `Engine.close` without waiting, for a client to which no reference is left."""
        self.has_begun = True
        self._wake()

    def feed(self, feeds: list[Feed]) -> None:
        """Finish abandoned maps in a thread of their own, because the user's iterables may block."""

        def finish() -> None:
            for feed in feeds:
                feed.finish()
            self._wake()

        threading.Thread(target=finish, name="isthmus map", daemon=True).start()

    def turn(self, *, is_embedded: bool) -> bool:
        """Called in each turn of the background thread, once it `has_begun`. True if the session may end."""
        ledger = self._ledger
        stall = ledger.stall
        if ledger.detached and stall and stall is not self._earlier_stall and not self._has_no_tasks():
            with ledger.link_lock:
                self._link.ending.fail(stall)
            self._lead.waker.wake()
        is_done = self._has_no_tasks() and (not self._feeds or ledger.has_failed)
        while is_done and self.last_calls:
            self.last_calls.pop()()
        # The work of the cluster may need the actors of this client, so they end after it.
        if self.await_cluster is not None and not self._feeds and self._hosts.are_alone():
            if not self.await_cluster():
                self._wake()
                return False
            self.await_cluster = None
        calls = ledger.calls
        # An embedded cluster has finished its work, so nothing makes room in a queue any more.
        waits_for_room = self.waits_for_room and not is_embedded
        if (
            is_done
            and not self._link.unfetched.fetch_all()
            and (not calls or calls.may_close(self.patience, waits_for_room))
        ):
            return True
        if self._table:
            self._room.tend(may_submit=bool(self._feeds))
            if self._hosts.count and not self._feeds and self.await_cluster is None:
                self._hosts.end(self._cancelling.cancel_own)
        return False

    def _is_done(self) -> bool:
        return (self._has_no_tasks() and not self._feeds) or self._lead.closed.is_set()

    def _has_no_tasks(self) -> bool:
        """Whether no task needs this client any more. Those of a detached one only have to be accepted."""
        ledger = self._ledger
        return (
            ledger.has_failed or ledger.has_accepted(ledger.sequence) if ledger.detached else not self._table
        )
