"""Ports for servers whose address must be known before they start, or must outlast a restart."""

from __future__ import annotations

import contextlib
import functools
import itertools
import socket
from collections.abc import Iterator

#: Above the ports of Ray's own processes, and below those that Linux hands out to any socket.
PORTS = range(24_064, 32_768)
PORTS_PER_PROCESS = 128


@functools.cache
def _own_ports() -> tuple[socket.socket, Iterator[int]]:
    """A range for this process alone. It holds the first port as a lock, which ends with the process."""
    for first in PORTS[::PORTS_PER_PROCESS]:
        with contextlib.suppress(OSError):
            lock = socket.create_server(("127.0.0.1", first))
            return lock, itertools.cycle(range(first + 1, first + PORTS_PER_PROCESS))
    raise RuntimeError("other runs of the tests have taken all ranges of ports")


def free_port() -> int:
    """A port for TCP or UDP that neither the kernel nor another run of the tests gives away."""
    for port in itertools.islice(_own_ports()[1], PORTS_PER_PROCESS):
        with (
            socket.socket() as tcp,
            socket.socket(type=socket.SOCK_DGRAM) as udp,
            contextlib.suppress(OSError),
        ):
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
            return port
    raise RuntimeError("all ports of this process are in use")
