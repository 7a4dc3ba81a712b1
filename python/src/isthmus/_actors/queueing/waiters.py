"""Lets the thread or the event loop that waits for a call read its answer itself.

Otherwise the thread that drives the link reads it, and has to wake the waiting one.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Any

from ..._base.threaded import call_in_loop
from ..._session.direct.answers import EPOLL
from ..._session.direct.limits import CONNECTIONS_MAX, READ_SECONDS

#: For `select.epoll`: input, reported once for each message. Only Linux has these names.
_NEW_INPUT = 1 | 1 << 31


class Sleeper:
    """A thread that sleeps until its call is sent or has ended."""

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def sleep(self, seconds: float) -> None:
        """Returns at once if it was woken before."""
        self._lock.acquire(True, seconds)

    def sent(self, line: Any) -> bool:  # noqa: ARG002
        """See `Waiter`."""
        self.ended()
        return True

    def ended(self) -> None:
        """See `Waiter`."""
        if self._lock.locked():
            self._lock.release()


class LoopReader:
    """Reads the answers to the direct calls of an event loop's coroutines, and wakes these.

    The loop watches one descriptor of its own, because another thread may close a line at any time.
    """

    def __init__(self, loop: Any, take: Callable[[Any], None], after: Callable[[], None]) -> None:
        self.loop, self._take, self._after = loop, take, after
        self.thread = threading.get_ident()
        #: When the loop has last shown that it is not blocked.
        self.seen_at = 0.0
        self._epoll: Any = None
        self._lines: dict[int, Any] = {}
        self._ended: deque[Any] = deque()
        self._is_woken = False
        if EPOLL is not None:
            # Without a free descriptor, the answers take the usual way.
            with contextlib.suppress(OSError):
                self._epoll = EPOLL()
                loop.add_reader(self._epoll.fileno(), self._read)

    def include(self, line: Any) -> bool:
        """Read this line too. Returns false if that is not possible."""
        if self._lines.get(line.descriptor) is line:
            return True
        if self._epoll is None or not line.report_to(self._epoll, _NEW_INPUT):
            return False
        self._lines[line.descriptor] = line
        return True

    def _read(self) -> None:
        self.seen_at = time.monotonic()
        for descriptor, _ in self._epoll.poll(0, CONNECTIONS_MAX):
            if (line := self._lines.get(descriptor)) is not None:
                self._take(line)
        self._after()

    def wake(self, woken: Any) -> None:
        """End a future of the loop. For any thread."""
        if threading.get_ident() == self.thread and self.loop.is_running():
            if not woken.done():
                woken.set_result(None)
            return
        self._ended.append(woken)
        if not self._is_woken:
            self._is_woken = True
            call_in_loop(self.loop, self._wake_all)

    def _wake_all(self) -> None:
        self._is_woken, self.seen_at = False, time.monotonic()
        while self._ended:
            if not (woken := self._ended.popleft()).done():
                woken.set_result(None)

    def close(self) -> None:
        """For any thread. If the loop was closed, the descriptor goes with this object."""
        if self._epoll is not None:
            call_in_loop(self.loop, self._close)

    def _close(self) -> None:
        epoll, self._epoll, self._lines = self._epoll, None, {}
        self.loop.remove_reader(epoll.fileno())
        epoll.close()


class Awaiter:
    """A coroutine that awaits `woken`."""

    __slots__ = ("_reader", "woken")

    def __init__(self, reader: LoopReader) -> None:
        self._reader = reader
        self.woken = reader.loop.create_future()

    def sent(self, line: Any) -> bool:
        """See `Waiter`. If another thread has sent the task, the loop may be blocked."""
        reader = self._reader
        if line is None or not reader.include(line):
            return False
        return threading.get_ident() == reader.thread or time.monotonic() - reader.seen_at < READ_SECONDS

    def ended(self) -> None:
        """See `Waiter`."""
        self._reader.wake(self.woken)
