"""A connection to a node of the cache on this machine. It carries one request at a time."""

from __future__ import annotations

import atexit
import mmap
import os
import select
import socket
import struct
from collections.abc import Generator, Sequence
from typing import Final, TypeAlias

from isthmus_bridge.base.peers import connect_to_own

from ..._transport import segments as _segments
from .units import Bytes, Reply, ReplyReader, whole_reply

_READ_BYTES: Final = 64 << 10
_ANCILLARY_BYTES: Final = socket.CMSG_SPACE(4)
# Only Linux has it.
_CLOSE_ON_EXEC: Final[int] = getattr(socket, "MSG_CMSG_CLOEXEC", 0)
#: As a plain integer, because `&` of an enum runs Python code for each reply.
_TRUNCATED: Final = int(socket.MSG_CTRUNC)

#: A line, the poll events that it waits for, and for how many seconds.
LineWait: TypeAlias = tuple["Line", int, float]

#: The lines that no request uses, by node.
_idle: Final[dict[int, list[Line]]] = {}


class Line:
    """Raises `OSError` unless the node is on this machine, and belongs to this user."""

    def __init__(self, node: int) -> None:
        self.node = node
        #: The node's shared counters, which guard near copies. They come before the first reply.
        self.counters: memoryview | None = None
        self.socket = connect_to_own(f"\0isthmus-cache-{node}", socket.SOCK_STREAM)
        self._poll = select.poll()
        self._events = 0

    def wait(self, events: int, seconds: float) -> bool:
        """Block until the socket is ready. Returns false if the time is up."""
        if events != self._events:
            self._poll.register(self.socket, events)
            self._events = events
        return bool(self._poll.poll(seconds * 1000))

    def exchange(self, parts: Sequence[Bytes], patience: float) -> Generator[LineWait, bool, Reply | None]:
        """Send a request and read its reply. None if the node is silent for `patience` seconds.

        Raises `OSError` if the line has ended.
        """
        for part in parts:
            rest = part
            while rest:
                try:
                    sent = self.socket.send(rest, socket.MSG_NOSIGNAL)
                    rest = b"" if sent == len(rest) else memoryview(rest)[sent:]
                except BlockingIOError:
                    if not (yield self, select.POLLOUT, patience):
                        return None
        reader = None
        while (yield self, select.POLLIN, patience):
            data, ancillary, flags, _ = self.socket.recvmsg(_READ_BYTES, _ANCILLARY_BYTES, _CLOSE_ON_EXEC)
            if not data:
                raise ConnectionResetError("the worker has ended")
            if flags & _TRUNCATED:
                raise MemoryError("this process has no descriptor left for a value of the cache")
            if self.counters is None:
                self.counters = _map_counters(_descriptor(ancillary))
                continue
            if reader is None and not ancillary and (reply := whole_reply(data)) is not None:
                return reply
            reader = reader or ReplyReader()
            if ancillary:
                segment = _segments.view_of(_descriptor(ancillary))
                if segment is None:
                    raise MemoryError("this process cannot map a value of the cache")
                reader.segments.append(segment)
            if (reply := reader.read(data)) is not None:
                return reply
        return None


def _descriptor(ancillary: list[tuple[int, int, bytes]]) -> int:
    return int(struct.unpack_from("i", ancillary[0][2])[0])


def _map_counters(descriptor: int) -> memoryview:
    try:
        return memoryview(mmap.mmap(descriptor, 0, prot=mmap.PROT_READ)).cast("I")
    finally:
        os.close(descriptor)


def take_line(node: int) -> Line:
    """An idle line, or a new one. The caller closes its socket, or gives it back."""
    try:
        return _idle[node].pop()
    except LookupError:
        return Line(node)


def give_back(line: Line) -> None:
    """Keep a line for the next request."""
    _idle.setdefault(line.node, []).append(line)


def close_ended() -> None:
    """Close the idle lines of nodes that have ended. An idle line is only readable at its end."""
    for node in list(_idle):
        for line in _idle.pop(node, ()):
            if line.wait(select.POLLIN, 0):
                line.socket.close()
            else:
                give_back(line)


def _close_idle() -> None:
    while _idle:
        for line in _idle.popitem()[1]:
            line.socket.close()


atexit.register(_close_idle)
os.register_at_fork(after_in_child=_close_idle)
