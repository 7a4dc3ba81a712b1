"""Serves the stores at which PyTorch's ranks meet.

Left to itself, rank 0 would listen on all addresses, whatever `MASTER_ADDR` says. So the store at the gang's
`MASTER_PORT` is served as by the agent of `torchrun`, also to programs that the ranks start. PyTorch then
expects an agent at every address, so where a program names another one, its rank 0 has to be made to serve.
"""

from __future__ import annotations

import errno
import inspect
import select
import socket
import threading
from collections.abc import Callable
from functools import partial, wraps
from importlib import import_module
from typing import Any, Final

from isthmus import ClusterError
from isthmus_bridge.base import oldest
from isthmus_bridge.base.after_import import after_import

from . import network, ports

#: They serve until the process ends.
_stores: Final[list[Any]] = []


def listen(host: str, fail: Callable[[Exception], None]) -> int:
    """Returns the port. PyTorch is imported only when somebody connects to it."""
    listener = ports.listen(host)
    port: int = listener.getsockname()[1]
    threading.Thread(target=_serve, args=(listener, fail), name="gang store", daemon=True).start()
    return port


def _serve(listener: socket.socket, fail: Callable[[Exception], None]) -> None:
    knock = select.poll()
    knock.register(listener, select.POLLIN)
    knock.poll()
    try:
        _stores.append(_store_on(listener, wait_for_workers=False))
    except Exception as error:
        # The ranks would try to connect for half an hour.
        fail(error)


def _store_on(listener: socket.socket, **settings: Any) -> Any:
    # The package first, which waits for another thread that is still importing it.
    torch = import_module("torch")
    oldest.require("torch")
    host, port = listener.getsockname()[:2]
    # Earlier, only the other server takes a socket.
    settings["use_libuv"] = oldest.numbers(torch.__version__) >= (2, 8)
    return torch.distributed.TCPStore(
        host, port, is_master=True, master_listen_fd=listener.detach(), **settings
    )


def serve_other_ports(store_port: int, own: str, check: Callable[[int], None]) -> None:
    """Make `init_method="tcp://..."` work, and a `MASTER_PORT` that the program sets.

    `own` is the address of this rank. `check` raises if the ranks would wait in vain at a port.
    """
    after_import("torch.distributed.rendezvous", partial(_adapt, store_port, own, check))


def _adapt(store_port: int, own: str, check: Callable[[int], None], rendezvous: Any) -> None:
    plain = getattr(rendezvous, "_create_c10d_store", None)
    if plain is None:
        return

    @wraps(plain)
    def create(*args: Any, **kwargs: Any) -> Any:
        oldest.require("torch")
        host, port, rank, size, timeout, *_ = inspect.signature(plain).bind(*args, **kwargs).args
        if size != 1:
            check(port)
        if rank != 0 or port == store_port:
            return plain(*args, **kwargs)
        settings = {"world_size": size, "timeout": timeout, "multi_tenant": True}
        # IPv4 sorts first.
        family, *_, address = min(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        if size != 1 and own != network.LOOPBACK and network.is_hidden_loopback(host, str(address[0])):
            raise ClusterError(
                f"PyTorch's ranks are to meet at {host}:{port}, but for rank 0 that is the loopback address "
                f"{address[0]}, which other machines cannot reach: use rank.host, which is {own}"
            )
        try:
            listener = socket.create_server(address, family=family, backlog=socket.SOMAXCONN)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            # PyTorch shares a server that this process has there, and otherwise raises its own error.
            return rendezvous.TCPStore(host, port, is_master=True, **settings)
        return _store_on(listener, **settings)

    rendezvous._create_c10d_store = create
