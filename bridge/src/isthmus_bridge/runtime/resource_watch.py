"""Tells which sockets and child processes have been in use since the attempt of a job began.

A pool lends a connection that was open before, so only its traffic shows that it may carry a transaction. A
new period begins with each attempt, and each resource has the last period in which it was used. Swift has
`ResourceWatch`.
"""

from __future__ import annotations

import contextlib
import math
import os
import stat
import sys
import threading
import time
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge import cancellation

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["foreign_descriptors", "heed", "ignore", "watch"]

#: `SessionID.mayHaveJobs` in Swift has the same mark.
_MASK_OF_JOBS: Final = 0xFFFF << 24
_MARK_OF_JOBS: Final = 0x4A0B << 24
#: Looking takes longer than a small job, so it stops after this many jobs of a session without any step.
_WATCHED_CALLS_MAX: Final = 100
#: Up to here, the descriptors are the standard streams and the socket of the executor.
_LAST_INHERITED: Final = 3
#: The last period of use of a socket that cannot be watched.
_ALWAYS: Final = sys.maxsize

#: The inodes of the connections and locks of Isthmus itself, by their descriptors.
_own: Final[dict[int, int]] = {}


def ignore(descriptor: int) -> None:
    """Leave out a connection or a lock of Isthmus, on which no job relies."""
    # libzmq may have closed it already.
    with contextlib.suppress(OSError):
        _own[descriptor] = os.fstat(descriptor).st_ino


def heed(descriptor: int) -> None:
    """Undo `ignore`, which may have seen the next file with this number."""
    _own.pop(descriptor, None)


def foreign_descriptors() -> Iterator[tuple[int, os.stat_result]]:
    """The descriptors that the user's code may have opened."""
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        try:
            status = os.fstat(descriptor)
        except OSError:
            # It was that of the listing, or another thread has closed it.
            continue
        if descriptor > _LAST_INHERITED and _own.get(descriptor) != status.st_ino:
            yield descriptor, status


class _Watch:
    """Whatever it has not seen idle counts as used, so a look that fails or is left out hides nothing."""

    def __init__(self) -> None:
        #: A period is named by its start, in nanoseconds of the monotonic clock.
        self.period = 0
        #: The sessions whose calls have to be announced with `begin`, and for how many more.
        self.sessions: dict[int, float] = {}
        self._lock = threading.Lock()
        #: The last periods of use, by descriptor and inode, and by process id and cpu time.
        self._sockets: dict[tuple[int, int], int] = {}
        self._children: dict[tuple[int, int], int] = {}
        self._traffic: Any = None

    def note_function(self, session: int) -> None:
        """A session has defined a function, which may be a job with steps."""
        if session & _MASK_OF_JOBS == _MARK_OF_JOBS:
            self.sessions[session] = max(self.sessions.get(session, 0), _WATCHED_CALLS_MAX)

    def note_steps(self, session: int) -> None:
        """A job of this session has a step."""
        if session & _MASK_OF_JOBS == _MARK_OF_JOBS:
            self.sessions[session] = math.inf

    def begin(self, session: int) -> None:
        """A call of one of `sessions` is loaded, and about to run."""
        # The period of the task around it goes on.
        if cancellation.inner:
            return
        self.sessions[session] -= 1
        if self.sessions[session] <= 0:
            del self.sessions[session]
        # The process may have no descriptor left, which is no reason for the job to fail.
        with self._lock, contextlib.suppress(OSError):
            self._look()
            self.period = time.monotonic_ns()

    def used_since(self, period: int) -> tuple[list[int], list[int]]:
        """The descriptors of the sockets, and the ids of the children, that were new or active since then."""
        with self._lock:
            self._look()
            sockets = [descriptor for (descriptor, _), last in self._sockets.items() if last >= period]
            return sockets, [child for (child, _), last in self._children.items() if last >= period]

    def _look(self) -> None:
        self._children = {child: self._children.get(child, self.period) for child in _children()}
        earlier, self._sockets = self._sockets, {}
        files = foreign_descriptors()
        present = [(descriptor, one.st_ino) for descriptor, one in files if stat.S_ISSOCK(one.st_mode)]
        # The new epoll begins before the old one is read, so no traffic falls between them.
        before, self._traffic = self._traffic, None
        self._traffic, watched = _watching(present)
        used = set()
        if before is not None:
            with before:
                used = {descriptor for descriptor, _ in before.poll(0, len(earlier) + 1)}
        idle = {key: last for key, last in earlier.items() if key[0] not in used}
        unwatched = dict.fromkeys(present, _ALWAYS)
        self._sockets = unwatched | {key: idle.get(key, self.period) for key in watched}


def _watching(sockets: list[tuple[int, int]]) -> tuple[Any, set[tuple[int, int]]]:
    """An epoll that reports each of the sockets once anything has arrived, and those that it has."""
    if not sockets:
        return None, set()
    import select

    # gevent removes it.
    if sys.platform != "linux" or not hasattr(select, "epoll"):
        return None, set()
    traffic = select.epoll()
    watched = set()
    for key in sockets:
        # Another thread may have closed it.
        with contextlib.suppress(OSError):
            # A writable socket is reported even if another reader has taken what has arrived.
            traffic.register(key[0], select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
            watched.add(key)
    traffic.poll(0, len(sockets))
    return traffic, watched


def _children() -> Iterator[tuple[int, int]]:
    """The id and the cpu time of each child. One that has not run has done nothing for the job."""
    if sys.platform != "linux":
        return
    try:
        # Most processes have none, which this tells without reaping any.
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return
    for thread in os.listdir("/proc/self/task"):
        try:
            with open(f"/proc/self/task/{thread}/children", "rb", 0) as listing:
                children = list(map(int, listing.read().split()))
        except (FileNotFoundError, ProcessLookupError):
            # The thread has ended.
            continue
        for child in children:
            # Another thread may have reaped it.
            with contextlib.suppress(OSError):
                # This is how `clock_getcpuclockid` numbers the clock of a process.
                yield child, time.clock_gettime_ns(~child << 3 | 2)


watch: Final = _Watch()
