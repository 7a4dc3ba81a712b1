"""Keeps the ports of a rank within its worker's `--gang-ports`, and finds out whether others reach them."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Final

from isthmus import ClusterError

from . import limits
from .network import HOST_VARIABLE, PORTS_VARIABLE

#: With this variable, the executor chooses among the named ports for all libraries; see `NamedPorts.swift`.
_IN_FORCE: Final = "ISTHMUS_RANK_PORTS"
#: With this one, it binds a socket that asks for all addresses and any port to 127.0.0.1.
_LOOPBACK_ONLY: Final = "ISTHMUS_RANK_LOOPBACK"

Address = tuple[str, int]


def confine(spared: int = 0) -> None:
    """From now on, port 0 means one of the named ports to this process, but never `spared`."""
    if named := os.environ.get(PORTS_VARIABLE):
        os.environ[_IN_FORCE] = f"{named.replace('-', ' ')} {spared}"


@contextmanager
def on_loopback() -> Generator[None]:
    """A library that would listen on all addresses in this block listens only on loopback."""
    os.environ[_LOOPBACK_ONLY] = "1"
    try:
        yield
    finally:
        del os.environ[_LOOPBACK_ONLY]


def listen(host: str) -> socket.socket:
    """A socket at a free port."""
    named, where = os.environ.get(PORTS_VARIABLE), f"a rank on {socket.gethostname()}"
    try:
        listener = socket.create_server((host, 0), backlog=socket.SOMAXCONN)
    except OSError as error:
        if named and error.errno == errno.EADDRINUSE:
            raise ClusterError(f"{where} finds all of --gang-ports {named} in use: name more") from None
        raise
    if named and listener.getsockname()[1] not in _numbers(named):
        listener.close()
        raise ClusterError(f"{where} cannot keep to {PORTS_VARIABLE}={named}: give FIRST-LAST to the worker")
    return listener


def _numbers(named: str) -> range:
    first, _, last = named.partition("-")
    return range(int(first), int(last) + 1) if first.isdecimal() and last.isdecimal() else range(0)


def first_unreached(own: int, others: dict[int, Address]) -> tuple[int, str] | None:
    """The first of these ranks to which no connection can be made, and a message that says so."""
    pool = ThreadPoolExecutor(limits.PROBES_MAX)
    try:
        for (index, (host, port)), why in zip(others.items(), pool.map(_knock, others.values()), strict=True):
            if why is not None:
                return index, (
                    f"rank {own} on {socket.gethostname()} cannot reach rank {index} at {host}:{port} "
                    f"({why}). Open the TCP ports of --gang-ports between the machines. If the address is "
                    f"wrong, give its worker {HOST_VARIABLE}"
                )
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    return None


def _knock(address: Address) -> str | None:
    try:
        socket.create_connection(address, limits.REACH_SECONDS).close()
    except OSError as error:
        return error.strerror or f"no answer in {limits.REACH_SECONDS:g} s"
    return None
