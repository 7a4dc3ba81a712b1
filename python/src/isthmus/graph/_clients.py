"""Finds the client whose cluster keeps a new graph."""

from __future__ import annotations

import threading

from .. import _current
from .._current_client import get_client
from .._running_task import get_task
from ..client import Client
from ..errors import ClusterError

#: The client of the cluster that was started for a program without one. It ends with the program.
_own: list[Client] = []
_starting = threading.Lock()


def resolve(client: Client | None) -> Client:
    """`client`, or else the current client, or else that of one embedded cluster for the whole program."""
    if client is not None:
        if not isinstance(client, Client):
            raise TypeError(f"client is an isthmus.Client or None, not {client!r}")
        return client
    try:
        return get_client()
    except ClusterError:
        # Another cluster would hide that the choice is ambiguous, or that a task cannot reach its own.
        if _current.open_clients() or get_task() is not None:
            raise
    with _starting:
        if not _own or not _own[0].is_open:
            _own[:] = [Client()]
            # A client that the program opens later must be the only open one.
            _current.withdraw(_own[0])
        return _own[0]
