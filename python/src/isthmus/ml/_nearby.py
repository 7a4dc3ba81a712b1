"""Carries the requests of ranks and trials over a Unix socket, if their client is on the same machine.

The way through the scheduler wakes several processes, and costs far more than most requests themselves.
"""

from __future__ import annotations

import pickle
import select
import socket
import sys
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Final

from isthmus_bridge.base.peers import connect_to_own, is_own

#: Each connection takes a thread and a descriptor of the client. Further callers are turned away.
CALLERS_MAX: Final = 256

Reply = Callable[[Any], object]

_ENDED: Final = EOFError, pickle.UnpicklingError


class Listener:
    """Passes each request to `hear`, in a thread for each caller. Any thread may reply, and never blocks."""

    def __init__(self, name: str, hear: Callable[[Any, Reply], None]) -> None:
        self._hear = hear
        self._callers: dict[socket.socket, SimpleQueue[Any]] = {}
        #: No descriptor is closed, and given to another file, while `close` is about to use it.
        self._closing = threading.Lock()
        self._socket: socket.socket | None = None
        self._accepting = threading.Thread(target=self._accept, name="isthmus-nearby", daemon=True)
        # Elsewhere there are no abstract names, and no workers.
        if sys.platform == "linux":
            self._socket = socket.create_server(f"\0{name}", family=socket.AF_UNIX, backlog=CALLERS_MAX)
            self._socket.setblocking(True)
            self._accepting.start()

    def close(self) -> None:
        """Hang up on all callers."""
        if self._socket is not None:
            _hang_up(self._socket)
            self._accepting.join()
        with self._closing:
            for caller, replies in self._callers.items():
                _hang_up(caller)
                replies.put(None)

    def _accept(self) -> None:
        assert self._socket is not None
        with suppress(OSError), self._socket:
            while True:
                caller = self._socket.accept()[0]
                if len(self._callers) >= CALLERS_MAX or not is_own(caller):
                    caller.close()
                    continue
                self._callers[caller] = SimpleQueue()
                threading.Thread(
                    target=self._serve, args=[caller], name="isthmus-nearby", daemon=True
                ).start()

    def _serve(self, caller: socket.socket) -> None:
        replies = self._callers[caller]
        caller.setblocking(True)
        try:
            with suppress(OSError, *_ENDED), caller.makefile("rb") as requests:
                # This tells the caller that it was let in.
                _send(caller, None)
                while True:
                    self._hear(pickle.load(requests), replies.put)
                    _send(caller, replies.get())
        finally:
            with self._closing:
                del self._callers[caller]
                caller.close()


class Caller:
    """A connection to a `Listener`, for one request at a time.

    It raises `ConnectionError`, and is then of no further use, if no listener of this user is on this
    machine, if that has hung up, or if it is silent for `patience` seconds.
    """

    def __init__(self, name: str, patience: float | None = None) -> None:
        try:
            self._socket = connect_to_own(f"\0{name}", socket.SOCK_STREAM)
        except OSError as error:
            raise ConnectionError(f"{name} is not on this machine") from error
        # The daemon threads of a program may still ask while it exits.
        weakref.finalize(self, self._socket.close).atexit = False
        self._socket.setblocking(True)
        self._replies = self._socket.makefile("rb")
        self._patience = patience
        self._arrival = select.poll()
        self._arrival.register(self._socket, select.POLLIN)
        self._receive()

    def ask(self, request: object) -> Any:
        """The reply."""
        _send(self._socket, request)
        return self._receive()

    def _receive(self) -> Any:
        if self._patience is not None and not self._arrival.poll(1000 * self._patience):
            raise ConnectionError("the client has not answered in time")
        try:
            return pickle.load(self._replies)
        except _ENDED:
            raise ConnectionError("the client has hung up") from None


def _send(connection: socket.socket, value: object) -> None:
    connection.sendall(pickle.dumps(value), socket.MSG_NOSIGNAL)


def _hang_up(connection: socket.socket) -> None:
    """Unlike `close`, this wakes the thread that waits there, and also ends the copies of forked children."""
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
