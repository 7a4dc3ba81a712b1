"""The least that a pool needs: processes behind Unix sockets, a pickle each way, and one queue."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import pickle
import socket
import subprocess
import sys
from collections.abc import Iterator

from . import models

#: One small message is under way on a socket at a time, so one read gets all of it.
MESSAGE_BYTES_MAX = 16 << 10


class BarePool:
    """Calls are served in their order. With an `asyncio.Queue` of processes, two callers would keep them."""

    def __init__(self, connections: list[socket.socket], loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._free = collections.deque(connections)
        self._waiting: collections.deque[tuple[bytes, asyncio.Future[bytes]]] = collections.deque()
        self._running: dict[socket.socket, asyncio.Future[bytes]] = {}
        for connection in connections:
            loop.add_reader(connection, self._receive, connection)

    def submit(self, method: str, body: bytes) -> asyncio.Future[bytes]:
        future: asyncio.Future[bytes] = self._loop.create_future()
        self._waiting.append((pickle.dumps((method, body)), future))
        self._send()
        return future

    def _send(self) -> None:
        if self._free and self._waiting:
            connection = self._free.popleft()
            message, self._running[connection] = self._waiting.popleft()
            connection.sendall(message)

    def _receive(self, connection: socket.socket) -> None:
        if not (message := connection.recv(MESSAGE_BYTES_MAX)):
            raise SystemExit("a bare process has ended")
        self._running[connection].set_result(pickle.loads(message))
        self._free.append(connection)
        self._send()


@contextlib.contextmanager
def bare_pool(model: type[models.Model], loop: asyncio.AbstractEventLoop) -> Iterator[BarePool]:
    """Its processes have built the model, and end when their sockets close."""
    with contextlib.ExitStack() as stack:
        connections = []
        for _ in range(models.REPLICAS):
            near, far = socket.socketpair()
            with far:
                command = [sys.executable, "-m", __name__, model.__name__]
                stack.enter_context(subprocess.Popen(command, stdin=far.fileno()))
            connections.append(stack.enter_context(near))
            stack.callback(loop.remove_reader, near)
        if not all(connection.recv(1) for connection in connections):
            raise SystemExit("a bare process could not build the model")
        yield BarePool(connections, loop)


def serve(model: models.Model, connection: socket.socket) -> None:
    """Say that the model is built, and answer calls until the caller leaves."""
    connection.sendall(b"\0")
    while call := connection.recv(MESSAGE_BYTES_MAX):
        method, body = pickle.loads(call)
        connection.sendall(pickle.dumps(getattr(model, method)(body)))


if __name__ == "__main__":
    serve(getattr(models, sys.argv[1])(), socket.socket(fileno=sys.stdin.fileno()))
