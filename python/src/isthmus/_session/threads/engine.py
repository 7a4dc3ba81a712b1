"""The inner part of a client: its link to the scheduler and the threads that drive it.

A thread that waits for a result drives the link itself (`lead`). The background thread drives it while nobody
waits; otherwise it sleeps and only checks from time to time. User callbacks run only in the background
thread, never inside `submit` or `result`, whose caller may hold a lock of its own.
"""

from __future__ import annotations

import atexit
import logging
import math
import select
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

from ..._base import limits
from ..._base.locks import importing
from ..._protocol import wire
from ..._transport.search import Search
from ...errors import ClusterError, ForkedClientError
from ...future import Future
from ..future_owner import Awaited, run_callbacks
from ..ledger import Ledger
from ..link.link import Link
from ..link.outage import Outage, Timeout
from ..task_table import Callbacks
from .cancelling import Cancelling
from .closing import Closing
from .hosts import Hosts
from .lead import Lead, Poller
from .subtasks import Feed, running_attempt
from .waiting import Condition
from .waker import CLOSED, Waker

if TYPE_CHECKING:
    from .blocking import AsyncWait, BlockedTask

_monotonic = time.monotonic
_logger = logging.getLogger("isthmus")


class Engine:
    """One session with a scheduler, and the threads that serve it."""

    def __init__(
        self,
        search: Search,
        session_id: int,
        hello: dict[str, wire.FieldValue],
        reconnect_timeout: Timeout = "auto",
    ) -> None:
        self.session_id = session_id
        #: Whether the scheduler is on this machine, and can be given shared memory.
        self.is_local = search.is_local
        #: Whether all tasks are known to run on this machine. Others may join a cluster at a local address.
        self.shares_files = False
        #: The argument of `move_from` for the tasks of this session.
        self.start_folder: str | None = None if running_attempt() is None else ""
        self.ledger = Ledger(self._call_back, session_id)
        self.outage = Outage(reconnect_timeout, self.later)
        self.link = Link(search, hello, self.ledger, self.outage)
        if self.ledger.detached:
            # The values of a batch stay in the cluster.
            self.link.unfetched.wanted = "none"
        self.released = self.ledger.released
        self.outbox = self.link.outbox
        self.table = self.ledger.table
        self.hosts = Hosts(self.link)
        self.link.receiver.transfers.wake = self._wake_all
        #: Maps whose iterables have not been read completely.
        self.feeds: set[Feed] = set()
        #: After the shutdown, only operations that had already begun may still submit tasks.
        self.is_shut = False
        #: Whether the session belongs to a process from which this one was forked.
        self.is_inherited = False
        #: Inside a task: tells the scheduler when the task waits for others.
        self.blocked: BlockedTask | None = None
        self._when_closed: list[Callable[[], None]] = []
        self._say_why: Callable[[], str] | None = None
        self._callbacks: deque[Callable[[], object]] = deque()
        self.lead = Lead(self.link, self._leader_stopped, self._cluster_gone)
        self.cancelling = Cancelling(self.link, self.lead, self.hosts, self.push, self._wake_all, self.later)
        self.closing = Closing(
            self.link, self.lead, self.hosts, self.cancelling, self.feeds, self.wait_for, self.wake
        )
        self._closed = self.lead.closed
        self._thread_sleeps = self._napping = False
        self._waker = Waker()
        self._thread: threading.Thread | None = threading.Thread(
            target=self._run, name="isthmus", daemon=True
        )
        self.lead.thread = self._thread

    @property
    def needs_successor(self) -> bool:
        """Whether its client has to open another session, unless it was shut down."""
        return self.is_inherited or (self.ledger.has_failed and self.link.ending.is_renewable())

    def start(self, seconds: float | None = None) -> None:
        """Connect and wait until the scheduler has accepted the session. Raises `ClusterError`."""
        link, joining = self.link, self.link.joining
        link.open()
        assert self._thread is not None
        self._thread.start()
        if not joining.is_renewal:
            self.wait_for(Condition(joining.is_answered), seconds or joining.connect_seconds)
            if not joining.is_answered() or link.channel.is_key_refused:
                self._fail(joining.why_unanswered())
            if self.ledger.refusal is not None:
                self.close(wait=True, cancel=True)
                raise self.ledger.refusal
        running = running_attempt()
        if running is not None:
            with importing:
                from .blocking import BlockedTask
            self.blocked = BlockedTask(running, self)
            atexit.register(self._leave)
            self.when_closed(partial(atexit.unregister, self._leave))

    def watch_process(self, descriptor: int, say_why: Callable[[], str]) -> None:
        """Treat the cluster as ended when `descriptor` becomes readable. `say_why` returns the reason."""
        self._say_why = say_why
        self.lead.process_end = descriptor

    def when_closed(self, action: Callable[[], None]) -> None:
        """Run `action` after the session has ended."""
        self._when_closed.append(action)

    def wait_for_credit(self, size: int, late: bool = False) -> None:
        """Block until the scheduler accepts more work.

        This also works in an event loop and in a callback: the waiting thread drives the link, so it receives
        the outcomes that free credit. `late` means that the task may be submitted after the shutdown.
        """
        ledger = self.ledger

        def is_over() -> bool:
            is_refused = ledger.has_failed or (ledger.refusal is not None and not late)
            return is_refused or ledger.credit.allows(size, ledger.sequence)

        self.wait_for(Condition(is_over), None)

    def send_gathered(self, is_first: bool) -> None:
        """Called after a task was added to the outbox: send it now, or leave it for the next sender.

        `is_first` says that the outbox was empty when the task was added. This was read under the outbox's
        lock, so exactly one thread is responsible for sending each batch.
        """
        outbox = self.outbox
        if is_first:
            if outbox.after_submit is not None:
                outbox.after_submit()
            others = len(self.table) - 1
            if (
                others
                and others > self.hosts.count
                and _monotonic() - self.link.pushed_at < limits.GATHER_SECONDS
            ):
                self.wake()
                return
        elif outbox.records and outbox.size < limits.FRAME_BYTES:
            return
        elif outbox.records:
            # If the link is slow, frames must not grow beyond the size that a peer accepts.
            with outbox.lock:
                outbox.close_frame()
        self.push()

    def release_now(self) -> None:
        """Put the releases of deleted futures ahead of the next task, which may need their room."""
        ledger = self.ledger
        # A signal handler may have interrupted this thread while it held a lock.
        if ledger.refusal is None and not ledger.link_lock._is_owned() and not ledger.is_changing_here():
            with ledger.link_lock:
                self.link.release()

    def push(self) -> None:
        """Send the outbox. If another thread is using the link, wake that thread instead."""
        link, lead, lock = self.link, self.lead, self.ledger.link_lock
        channel = link.channel
        # This may be a signal handler that interrupted this same thread while it used the link.
        is_free = not lock._is_owned()
        while is_free:
            try:
                # Acquire inside the `try`, because an interrupt can arrive directly after the call.
                if lock.acquire(False):
                    if link.push():
                        # Anybody who has added something since then also wakes the sleeping thread.
                        return
                    if channel.signals_once and (lead.is_taken or self._thread_sleeps):
                        # Sending may have consumed the readiness signal that another thread is sleeping on.
                        lead.drained(link.drain())
            finally:
                try:
                    lock.release()
                except RuntimeError:
                    # Another thread holds the lock.
                    is_free = False
            if channel.has_unsent or link.answers:
                # The sleeping thread must now wait for the descriptor to become writable, or send answers.
                (lead.waker if lead.is_taken else self._waker).wake()
            if is_free and not link.can_push():
                return
        # The thread that drives the link may already have checked the outbox and be about to sleep.
        (lead.waker if lead.is_taken else self._waker).wake()

    def wake(self) -> None:
        """Wake the background thread. Can be called from any thread at any time."""
        self._waker.wake()

    def _wake_all(self) -> None:
        self.lead.waker.wake()
        self.wake()

    def push_soon(self) -> None:
        """Let the background thread send the outbox within a tick, unless another thread does so first."""
        if self._napping or self._thread_sleeps:
            self.wake()

    def wait_for(self, awaited: Awaited, timeout: float | None) -> bool:
        """See `Lead.wait_for`. Inside a task, the task's slot is lent to others if the wait takes longer."""
        blocked = self.blocked
        if blocked is None or awaited.done():
            return self.lead.wait_for(awaited, timeout)
        return blocked.wait_for(awaited, timeout)

    def noted_waiters(self, waiters: list[Any]) -> list[Any]:
        """See `Owner`."""
        return waiters if self.blocked is None else self.blocked.noted_waiters(waiters)

    def noted_await(self, loop: Any) -> AsyncWait | None:
        """See `Owner`."""
        return None if self.blocked is None else self.blocked.noted_await(loop)

    def _leader_stopped(self) -> None:
        if self._napping or self.lead.followers or self._callbacks:
            self.wake()

    def _cluster_gone(self) -> None:
        self._fail(ClusterError(self._say_why() if self._say_why else "the cluster has ended"))

    def fetch(self, future: Future[Any]) -> None:
        """Request the value of a task, even if it is large."""
        if self.link.unfetched.fetch(future):
            self.push()

    def cancel(self, future: Future[Any], running: bool) -> bool:
        """See `Owner`."""
        return self.cancelling.cancel(future, running)

    def cancel_interrupted(self, sequences: Iterable[int]) -> None:
        """See `Owner`."""
        self.cancelling.cancel_interrupted(sequences)

    def share_authkey(self) -> None:
        """Let executors use proxies of this process's `multiprocessing` managers."""
        from ..link import authkey

        authkey.share(self.outbox, self.is_local)

    def _run(self) -> None:
        """The background thread.

        Whatever ends it, all futures are completed, so that nobody waits for ever.
        """
        try:
            self._turn_until_closed()
        except BaseException as error:
            _logger.exception("the thread of the client ended")
            failure = ClusterError(
                f"the client of {self.link.channel.address} has failed: {type(error).__name__}: {error}"
            )
            failure.__cause__ = error
            self._fail(failure)
            self._run_callbacks()
        finally:
            self._finish()

    def _turn_until_closed(self) -> None:
        link, lead, ledger = self.link, self.lead, self.ledger
        seen, nap, submitted = 0, limits.TICK_SECONDS, 0
        poller: Poller | None = None
        nap_poller = select.poll()
        nap_poller.register(self._waker.descriptor, select.POLLIN)
        closing = self.closing
        while True:
            self._run_callbacks()
            if closing.has_begun and closing.turn(is_embedded=self._say_why is not None):
                break
            calls = ledger.calls
            look = math.inf if self.blocked is None else self.blocked.look()
            if calls is not None:
                look = min(look, calls.look())
            drives = lead.is_taken or lead.count != seen
            # An outbox that cannot be sent, without a connection or credit, is no reason to stay awake.
            if drives and not link.can_push() and not ledger.release_is_due():
                # Another thread is waiting, or was a moment ago, and drives the link; two threads would only
                # compete for it. The longer it waits, the longer this thread sleeps; the other one wakes it
                # when it stops waiting.
                longer = nap * (2 if ledger.released or look < math.inf else limits.TICK_GROWTH)
                nap = min(longer, limits.TICK_SECONDS_MAX) if lead.count == seen else limits.TICK_SECONDS
                seen, self._napping = lead.count, nap > limits.TICK_SECONDS
                # `push_soon` may have looked just before.
                if not self._callbacks and not (self._napping and link.can_push()):
                    lead.sleep(nap_poller, self._waker, nap)
                self._napping = False
                continue
            seen, nap = lead.count, limits.TICK_SECONDS / 2
            if ledger.sequence + ledger.last_call - submitted > limits.BURST_TASKS and not self._callbacks:
                # Another thread is submitting many tasks and sends each frame when it is full. If this thread
                # woke up for every outcome and every first record, it would only take the GIL from the other
                # one.
                time.sleep(limits.BURST_SECONDS)
            submitted = ledger.sequence + ledger.last_call
            self._thread_sleeps = True
            with self.ledger.link_lock:
                before = link.messages
                link.release()
                wait = link.turn()
                lead.drained(link.messages - before)
            wait = min(wait, lead.tend())
            if wait > 0 and not self._callbacks and not lead.is_taken:
                poller = lead.fitting_poller(poller, self._waker)
                lead.sleep(poller[2], self._waker, min(wait, look))
            self._thread_sleeps = False

    def _run_callbacks(self) -> None:
        while self._callbacks:
            try:
                self._callbacks.popleft()()
            except BaseException:
                _logger.exception("exception in the thread of the client")

    def _call_back(self, future: Future[Any], callbacks: Callbacks) -> None:
        """Schedule a future's callbacks. Called by the thread that uses the link."""
        self.later(partial(run_callbacks, callbacks, future))

    def later(self, action: Callable[[], object]) -> None:
        """Run `action` in the background thread.

        Can be called from any thread at any time, under any lock.
        """
        self._callbacks.append(action)
        self.wake()

    def _fail(self, error: BaseException) -> None:
        """Complete all futures with `error`."""
        with self.ledger.link_lock:
            self.link.ending.fail(error)
        self.lead.waker.wake()

    def close(self, wait: bool, cancel: bool = False) -> None:
        """Accept no more tasks, and end the session when all submitted tasks have ended or were cancelled."""
        self.closing.refuse_tasks("shutdown")
        self.is_shut = True
        feeds = self.closing.begin(cancel)
        thread = self._thread
        if not wait or thread is None or threading.current_thread() is thread:
            if feeds:
                self.closing.feed(feeds)
            return
        self.closing.wait_for_tasks(feeds)
        self._closed.wait()
        thread.join()
        self._thread = None

    def _leave(self) -> None:
        """The executor ends without waiting for tasks. Say goodbye, so that the session does not linger."""
        with self.ledger.link_lock:
            self.link.close()

    def interrupt(self, wait: bool, after: str = "an interrupt") -> None:
        """Handle Ctrl-C: cancel all tasks, including running ones, except those that outlive this client.

        `wait` is for the end of the session only.
        """
        self.closing.give_up(after)
        try:
            # An embedded cluster has to end together with its client.
            self.close(wait=wait or self._say_why is not None)
        except KeyboardInterrupt:
            self.closing.limit_patience(is_interrupted=True)
            raise

    def _finish(self) -> None:
        """Called at the end of the background thread: say goodbye and release all resources."""
        try:
            with self.ledger.link_lock:
                try:
                    self.link.close()
                finally:
                    self.link.search.dispose()
        except Exception:
            _logger.exception("the connection to %s could not be closed", self.link.channel.address)
        self._run_callbacks()
        try:
            for action in self._when_closed:
                action()
            self._when_closed.clear()
        finally:
            self.feeds.clear()
            self.lead.end()
            # Close the descriptor even if the client object is kept, and break reference cycles.
            self._waker = CLOSED
            self.link.receiver.transfers.wake = CLOSED.wake
            self.ledger.call_back = _call_back_here

    def forked(self) -> None:
        """Reset the state in a forked child.

        The connection belongs to the parent; other threads do not exist.
        """
        self.is_inherited = True
        self.ledger.forked()
        self.lead.forked()
        self._closed = self.lead.closed
        self._thread_sleeps = self._napping = False
        self._waker = CLOSED
        for feed in self.feeds:
            feed.forked()
        self.feeds.clear()
        self.link.search.forsake()
        self.link.ending.fail(
            ForkedClientError(
                "this belongs to the parent process: a forked child cannot use its unfinished futures, its "
                "embedded cluster, or a client that was shut down. Make a new Client in the child; "
                "`Client(client.address)` joins an embedded cluster for as long as the parent keeps it"
            )
        )


def _call_back_here(future: Future[Any], callbacks: Callbacks) -> None:
    """Runs callbacks after the background thread has ended."""
    run_callbacks(callbacks, future)
