"""A transport for Dask over Unix sockets in a private folder. Importing this module registers it.

Dask's TCP runs code for whoever connects, and its TLS needs a further package to make keys. Dask takes
addresses apart in many places, so these look like those of TCP: the port is the name of a socket in the
folder that the setting `FOLDER` names.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
import socket
from typing import Any

import dask.config
from distributed.comm.addressing import parse_host_port
from distributed.comm.core import BaseListener, CommClosedError, Connector
from distributed.comm.registry import backends
from distributed.comm.tcp import MAX_BUFFER_SIZE, TCP, BaseTCPBackend
from tornado.iostream import IOStream
from tornado.netutil import add_accept_handler, bind_unix_socket

__all__ = ["FOLDER", "HOST", "NAME_BYTES_MAX", "SCHEME"]

SCHEME = "isthmus"
HOST = "127.0.0.1"
FOLDER = "isthmus.sockets"
"""A key of Dask's configuration, which Dask passes on to the processes that it starts."""
NAME_BYTES_MAX = 15


class _Socket(socket.socket):
    """Ignores the options of TCP, which Dask sets for each connection."""

    def setsockopt(self, level: int, *option: Any) -> None:
        if level != socket.SOL_TCP:
            super().setsockopt(level, *option)


def _address(port: int) -> str:
    return f"{SCHEME}://{HOST}:{port}"


def _path(port: int) -> str:
    return os.path.join(dask.config.get(FOLDER), str(port))


def _comm(connection: socket.socket, here: int, there: int, deserialize: bool) -> Any:
    stream = IOStream(_Socket(fileno=connection.detach()), max_buffer_size=MAX_BUFFER_SIZE)
    return TCP(stream, _address(here), _address(there), deserialize)


class _Connector(Connector):  # type: ignore[misc]
    async def connect(self, address: str, deserialize: bool = True, **_: Any) -> Any:
        port = parse_host_port(address)[1]
        with socket.socket(socket.AF_UNIX) as connection:
            # It succeeds or fails at once. Dask tries again after an `OSError`.
            connection.setblocking(False)
            connection.connect(_path(port))
            return _comm(connection, 0, port, deserialize)


class _Listener(BaseListener):  # type: ignore[misc]
    prefix = f"{SCHEME}://"

    def __init__(
        self, _place: str, handler: Any, deserialize: bool, allow_offload: bool = True, **_: Any
    ) -> None:
        super().__init__()
        self._handler = handler
        self._deserialize = deserialize
        self._allow_offload = allow_offload
        self._port = 1 + secrets.randbelow(10**NAME_BYTES_MAX - 1)
        self._undo = contextlib.ExitStack()
        self._serving: set[asyncio.Task[None]] = set()
        """The event loop itself has only weak references to its tasks."""

    async def start(self) -> None:
        path = _path(self._port)
        self._undo.enter_context(contextlib.suppress(FileNotFoundError))
        listening = self._undo.enter_context(bind_unix_socket(path, backlog=socket.SOMAXCONN))
        self._undo.callback(os.unlink, path)
        self._undo.callback(add_accept_handler(listening, self._accept))

    def stop(self) -> None:
        self._undo.close()

    def _accept(self, connection: socket.socket, _peer: Any) -> None:
        comm = _comm(connection, self._port, 0, self._deserialize)
        comm.allow_offload = self._allow_offload
        task = asyncio.ensure_future(self._serve(comm))
        self._serving.add(task)
        task.add_done_callback(self._serving.discard)

    async def _serve(self, comm: Any) -> None:
        with contextlib.suppress(CommClosedError):
            await self.on_connection(comm)
            await self._handler(comm)

    def get_host_port(self) -> tuple[str, int]:
        return HOST, self._port

    @property
    def listen_address(self) -> str:
        return _address(self._port)

    @property
    def contact_address(self) -> str:
        return _address(self._port)


class _Transport(BaseTCPBackend):  # type: ignore[misc]
    _connector_class = _Connector
    _listener_class = _Listener

    def get_local_address_for(self, _place: str) -> str:
        return HOST


backends[SCHEME] = _Transport()
