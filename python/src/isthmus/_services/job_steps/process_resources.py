"""Finds what other processes would see released if a job gave up its process, whoever keeps the object.

The process ends when it is idle, and until then its next task could commit the job's transaction.
"""

from __future__ import annotations

import contextlib
import os
import socket
import stat
import struct
import sys
import time
from typing import Final

from isthmus_bridge.runtime import resource_watch

from . import finalizers, resources

_CREDENTIALS: Final = struct.Struct("iII")
#: Of Linux's `struct tcp_info`: the state, and the milliseconds since data was last sent.
_TCP_INFO: Final = struct.Struct("B43xI")
#: `TCP_CLOSE_WAIT`: the peer has closed the connection.
_CLOSED_BY_PEER: Final = 8
#: The kernel counts that time in ticks, which are at most this long.
_TICK_MILLISECONDS: Final = 10


def find(period: int) -> str | None:
    """Describes a lock on a file, or a child process or a connection that was in use since `period`."""
    if path := _locked_file():
        return f"a lock on {path}"
    sockets, children = resource_watch.watch.used_since(period)
    if children:
        return f"the child process {children[0]}"
    connections = {one: words for one in sockets if (words := _connection(one, period))}
    idle = _idle_http_connections() if connections else set()
    return next((words for descriptor, words in connections.items() if descriptor not in idle), None)


def _locked_file() -> str | None:
    for descriptor, status in resource_watch.foreign_descriptors():
        if not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
            continue
        # Another thread may close the descriptor.
        with contextlib.suppress(FileNotFoundError):
            lines = resources.description(descriptor).splitlines()
            locks = [line for line in lines if line.startswith(b"lock:")]
            if locks and _holds_up_others(path := os.readlink(f"/proc/self/fd/{descriptor}"), locks):
                return path
    return None


def _holds_up_others(path: str, locks: list[bytes]) -> bool:
    # The segments of large values have locks.
    if path.startswith("/memfd:"):
        return False
    # In WAL mode, SQLite keeps shared locks on the database and its index, which hold up no writer.
    is_of_wal = path.endswith("-shm") or os.path.exists(path + "-shm")
    return not (is_of_wal and all(b" READ " in lock and not lock.endswith(b"EOF") for lock in locks))


def _connection(descriptor: int, period: int) -> str | None:
    """Describes a socket, unless it cannot have a session with another process."""
    if sys.platform != "linux":
        return None
    try:
        # With any other type, a default timeout would make the socket non-blocking for its owner too.
        copy = socket.socket(socket.AF_UNIX, socket.SOCK_NONBLOCK, 0, os.dup(descriptor))
    except OSError:
        # Another thread has closed it, or no descriptor is left. The job looks again later.
        return "an open socket"
    with copy:
        if copy.getsockopt(socket.SOL_SOCKET, socket.SO_TYPE) != socket.SOCK_STREAM:
            return None
        try:
            peer = copy.getpeername()
        except OSError:
            return "an open socket"
        if isinstance(peer, tuple):
            return None if _has_expired(copy, period) else f"a connection to {peer[0]}:{peer[1]}"
        if peer:
            return f"a connection to {os.fsdecode(peer)}"
        # An event loop wakes itself through a pair of sockets. A child at the other end counts by itself.
        credentials = copy.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        return None if _CREDENTIALS.unpack(credentials)[0] == os.getpid() else "an open socket"


def _has_expired(connection: socket.socket, period: int) -> bool:
    """Whether the peer has closed a connection that was idle, which its pool notices at the next use."""
    if sys.platform != "linux":
        return False
    try:
        facts = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError:
        # It has another protocol.
        return False
    state, idle = _TCP_INFO.unpack(facts)
    return bool(state == _CLOSED_BY_PEER and idle > (time.monotonic_ns() - period) / 1e6 + _TICK_MILLISECONDS)


def _idle_http_connections() -> set[int]:
    """HTTP keeps no state between requests, and threads report errors and metrics with it at any time."""
    base = getattr(sys.modules.get("http.client"), "HTTPConnection", None)
    if not isinstance(base, type):
        return set()
    idle = set()
    for one in finalizers.instances_of(lambda kind: issubclass(kind, base), [()]):
        # Another thread may be changing it, and whatever is not seen idle counts.
        with contextlib.suppress(AttributeError):
            response = one._HTTPConnection__response
            if response is None or response.isclosed():
                idle.add(one.sock.fileno())
    return idle
