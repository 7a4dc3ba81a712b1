"""Limits the number and the time of the connections to a map that have not shown its token."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time

from . import limits


class Strangers:
    """A newcomer always gets a place, because it may have the token. The oldest makes room.

    Addresses do not count, because a local process can choose among all those of the loopback interface.
    """

    def __init__(self) -> None:
        self._deadlines: dict[socket.socket, float] = {}
        self._changed = threading.Condition()

    def add(self, connection: socket.socket) -> None:
        """Wait until the thread of the oldest has let go of it, so that a flood cannot pile up threads."""
        share = os.sysconf("SC_OPEN_MAX") // limits.STRANGER_DESCRIPTOR_SHARE
        with self._changed:
            while len(self._deadlines) >= max(1, min(limits.STRANGERS_MAX, share)):
                _end(next(iter(self._deadlines)))
                self._changed.wait()
            self._deadlines[connection] = time.monotonic() + limits.STRANGER_SECONDS

    def remove(self, connection: socket.socket) -> None:
        """It has shown the token, or is about to be closed."""
        with self._changed:
            self._deadlines.pop(connection, None)
            self._changed.notify()

    def end_overdue(self) -> None:
        """Their threads wake up and close them."""
        with self._changed:
            for connection, deadline in self._deadlines.items():
                if deadline > time.monotonic():
                    break
                _end(connection)


def _end(connection: socket.socket) -> None:
    # The peer may have reset it already.
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
