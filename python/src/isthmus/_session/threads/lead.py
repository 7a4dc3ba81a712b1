"""Decides which waiting thread drives the link, and how the others are notified.

A waiting thread becomes the *leader*: it drives the link itself, so a result does not have to be passed
between two threads that compete for the GIL. There is one leader at a time. Other waiting threads are
*followers*: they are notified when the outcome of their future arrives, and check from time to time whether
the role of the leader is free (the leader/followers pattern). While nobody waits, the background thread of
`engine` drives the link.

Python runs signal handlers in the main thread, between two steps of whatever that thread is doing. The role
of the leader belongs to a thread, not to a stack frame: if a handler waits while its own thread is the
leader, the handler drives the link, because the interrupted frame cannot. This is impossible if the
interrupted frame was in the middle of changing the link, the outbox or a future, and holds the lock. The wait
then ends at once with a `RuntimeError`, since it would otherwise never end.

`_session.ledger` documents the order of the locks.
"""

from __future__ import annotations

import math
import select
import threading
import time
from collections.abc import Callable
from typing import Protocol

from ..._base import limits
from ..._base.threaded import Stop, stop_of_thread
from ...future import Future
from ..future_internals import Arrival
from ..future_owner import Awaited
from ..link.link import Link
from ..task_table import sleep_until_done
from .waiting import CancellationCheck, running_loop
from .waker import CLOSED, Waker

_monotonic = time.monotonic

#: The channel's descriptor, whether data was waiting to be written, the poller, and `direct_input`.
Poller = tuple[int, bool, select.poll, int]


class Tended(Protocol):
    """A pool with unfinished calls. They become tasks as others end, whoever drives the link."""

    def tend(self) -> float:
        """Called after each turn of the link, without its lock. Returns the longest time until the next."""

    def flush(self) -> None:
        """Give all waiting calls to actors."""

    def is_flushed(self) -> bool:
        """Whether these calls have become tasks."""

    def interrupted(self, waited: set[int]) -> set[int]:
        """Cancel its calls of an interrupted cell. Returns its tasks, which other cells may have sent."""


class Lead:
    """The waiting threads of one client, one of which drives its link."""

    def __init__(self, link: Link, when_left: Callable[[], None], when_gone: Callable[[], None]) -> None:
        self._link = link
        #: Called when a thread stops being the leader.
        self._when_left = when_left
        #: Called when the embedded cluster has ended.
        self._when_gone = when_gone
        self._ledger = link.ledger
        #: Set when the client has ended.
        self.closed = threading.Event()
        #: How many times a thread has become the leader.
        self.count = 0
        #: The number of followers.
        self.followers = 0
        #: Whether there is a leader. It is set before the leader's last look at the link, so that a thread
        #: that consumes a readiness signal knows whom to wake.
        self.is_taken = False
        #: Wakes the leader.
        self.waker: Waker = Waker()
        #: Becomes readable when the embedded cluster has ended; -1 without one.
        self.process_end = -1
        #: Becomes readable when direct calls have to be tended; -1 before the first.
        self.direct_input = -1
        #: The client's background thread. While it waits, nobody runs callbacks.
        self.thread: threading.Thread | None = None
        self.tended: set[Tended] = set()
        self._poller: Poller | None = None
        # The number of stack frames of the leader that drive the link: more than one if a signal handler
        # waits.
        self._depth = 0

    def wait_for(self, awaited: Awaited, timeout: float | None) -> bool:
        """Drive the link until `awaited` is done. Returns false if `timeout` seconds have passed.

        Under `asyncio.run`, Ctrl-C cancels the running task instead of raising `KeyboardInterrupt`. In an
        event loop, this method therefore raises `CancelledError` when the task that is blocked in it is
        cancelled.
        """
        if awaited.done():
            return True
        deadline = None if timeout is None else _monotonic() + timeout
        cancellation = stop_of_thread.get() if running_loop() is None else CancellationCheck()
        if self._ledger.link_lock._is_owned() or self._ledger.is_changing_here():
            # Driving the link needs these locks.
            raise RuntimeError(
                "a signal handler cannot wait for a task here: it interrupted an operation of the client "
                "that continues only after the handler. Set a flag in the handler, and wait later"
            )
        if self._ledger.unanswered and self._is_answered(awaited, timeout, cancellation):
            return True
        lead = self._ledger.lead_lock
        while True:
            leads = True
            try:
                # Acquire inside the `try`, because an interrupt can arrive directly after the call.
                if lead.acquire(False):
                    self.count += 1
                    if self._drive(awaited, deadline, cancellation):
                        return True
            finally:
                try:
                    lead.release()
                except RuntimeError:
                    # Another thread holds the lock.
                    leads = False
                if leads:
                    self._when_left()
            remaining = None if deadline is None else deadline - _monotonic()
            if remaining is not None and remaining <= 0:
                return awaited.done()
            if cancellation is not None:
                cancellation.raise_if_cancelled()
            self._follow(awaited, remaining)
            if awaited.done():
                return True

    def _is_answered(
        self, awaited: Awaited, timeout: float | None, cancellation: CancellationCheck | Stop | None
    ) -> bool:
        """The answer to a direct call needs no leader."""
        if cancellation is not None:
            cancellation.raise_if_cancelled()
        direct = self._ledger.direct
        return direct is not None and direct.wait(awaited, timeout)

    def _drive(
        self, awaited: Awaited, deadline: float | None, cancellation: CancellationCheck | Stop | None
    ) -> bool:
        """Drive the link as the leader. Returns false when the time is up or the client has ended."""
        link, lock = self._link, self._ledger.link_lock
        self._depth += 1
        self.is_taken = True
        try:
            wait = link.rest()
            if deadline is not None and deadline <= _monotonic():
                # A program that polls keeps the background thread from reading, so it has to read itself.
                self.sleep(self._fresh_poller(), self.waker, 0)
                wait = 0.0
            while True:
                if wait <= 0:
                    with lock:
                        wait = link.turn()
                if self.tended:
                    wait = min(wait, self.tend())
                if awaited.done():
                    return True
                if deadline is not None:
                    remaining = deadline - _monotonic()
                    if remaining <= 0:
                        return False
                    wait = min(wait, remaining)
                if self.closed.is_set():
                    return False
                if cancellation is not None and cancellation.task is not None:
                    cancellation.raise_if_cancelled()
                    wait = min(wait, limits.FOLLOW_SECONDS)
                if wait > 0:
                    self.sleep(self._fresh_poller(), self.waker, wait)
                    wait = 0.0
        finally:
            self._depth -= 1
            self.is_taken = self._depth > 0
            if self._depth:
                # This frame may have consumed the data for which the interrupted frame is sleeping.
                self.waker.wake()

    def tend(self) -> float:
        """Let the pools go on. Returns the longest time to sleep afterwards, in seconds."""
        return min([pool.tend() for pool in self.tended.copy()], default=math.inf)

    def _fresh_poller(self) -> select.poll:
        """The leader's poller. One poller is reused as long as it fits the state of the channel."""
        if self._depth > 1:
            # The interrupted frame may be inside a call of `poll` on the cached poller.
            return self.make_poller(self.waker)[2]
        cached = self._poller = self.fitting_poller(self._poller, self.waker)
        return cached[2]

    def _follow(self, awaited: Awaited, remaining: float | None) -> None:
        """Another thread drives the link: sleep until notified, or until it is time to check for a leader."""
        pause = limits.FOLLOW_SECONDS
        if threading.current_thread() is self.thread or not isinstance(awaited, (Future, Arrival)):
            pause = limits.TICK_SECONDS
        if remaining is not None:
            pause = min(pause, remaining)
        self.followers += 1
        try:
            if isinstance(awaited, (Future, Arrival)):
                future = awaited.future if isinstance(awaited, Arrival) else awaited
                sleep_until_done(future, awaited.done, pause)
            else:
                time.sleep(pause)
        finally:
            self.followers -= 1

    def drained(self, messages: int) -> None:
        """Wake the leader, since another thread may have received the data for which it is sleeping."""
        if messages and self.is_taken:
            self.waker.wake()

    def fitting_poller(self, cached: Poller | None, waker: Waker) -> Poller:
        """`cached` if it still fits the state of the channel, or else a new one."""
        channel = self._link.channel
        if (
            cached is None or cached[0] != channel.descriptor or cached[1] != channel.has_unsent
            or cached[3] != self.direct_input
        ):  # fmt: skip
            return self.make_poller(waker)
        return cached

    def make_poller(self, waker: Waker) -> Poller:
        """Create a poller for a thread that sleeps until the link has data or `waker` wakes it."""
        channel = self._link.channel
        descriptor, writes, direct = channel.descriptor, channel.has_unsent, self.direct_input
        poller = select.poll()
        for source in (waker.descriptor, descriptor, self.process_end, direct):
            if source >= 0:
                poller.register(source, select.POLLIN)
        if writes and descriptor >= 0:
            poller.register(descriptor, select.POLLIN | select.POLLOUT)
        return descriptor, writes, poller, direct

    def sleep(self, poller: select.poll, waker: Waker, seconds: float) -> None:
        """Sleep until data arrives, the thread is woken, or the time is up."""
        for descriptor, _ in poller.poll(math.ceil(seconds * 1000)):
            if descriptor == waker.descriptor:
                waker.clear()
            elif descriptor == self.direct_input and self._ledger.direct is not None:
                self._ledger.direct.has_input = True
            elif descriptor == self.process_end:
                self.process_end = -1
                self._poller = None
                self._when_gone()

    def end(self) -> None:
        """The client has ended: release all waiting threads."""
        self.tend()
        self.closed.set()
        self.waker.wake()
        # Close the descriptor even if the client object is kept, and break reference cycles.
        self.waker, self._poller = CLOSED, None
        self._when_left = self._when_gone = _nothing

    def forked(self) -> None:
        """Reset the state in a forked child, where no thread is waiting."""
        self.closed = threading.Event()
        self.closed.set()
        self.is_taken = False
        self._depth = self.followers = 0
        self.waker, self._poller, self.process_end, self.direct_input = CLOSED, None, -1, -1


def _nothing() -> None:
    """Replaces the callbacks after the client has ended."""
