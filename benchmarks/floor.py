"""The least that a call of another Python process needs: a pickle each way over a Unix socket."""

from __future__ import annotations

import contextlib
import pickle
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

#: One small message is under way at a time, so one read gets all of it.
MESSAGE_BYTES_MAX = 256


@contextlib.contextmanager
def counter() -> Iterator[Callable[[], Any]]:
    """A function that adds one to a count in another process, and returns the count."""
    near, far = socket.socketpair()
    with far:
        server = subprocess.Popen([sys.executable, "-I", __file__], stdin=far.fileno())

    def add() -> Any:
        near.sendall(pickle.dumps(("add", 1)))
        return pickle.loads(near.recv(MESSAGE_BYTES_MAX))

    with server, near:
        yield add


def serve(connection: socket.socket) -> None:
    """Answer calls until the caller leaves."""
    count = 0
    while call := connection.recv(MESSAGE_BYTES_MAX):
        count += pickle.loads(call)[1]
        connection.sendall(pickle.dumps(count))


if __name__ == "__main__":
    serve(socket.socket(fileno=sys.stdin.fileno()))
