"""Serves the store at which PyTorch's ranks meet, as the agent of `torchrun` does.

Left to itself, rank 0 would listen on all addresses, whatever `MASTER_ADDR` says.
"""

from __future__ import annotations

import select
import socket
import threading
from importlib import import_module
from typing import Any, Final

#: They serve until the process ends.
_stores: Final[list[Any]] = []


def listen(host: str) -> int:
    """Returns the port. PyTorch is imported only when somebody connects to it."""
    listener = socket.create_server((host, 0), backlog=socket.SOMAXCONN)
    port: int = listener.getsockname()[1]
    threading.Thread(target=_serve, args=(listener, host, port), name="gang store", daemon=True).start()
    return port


def _serve(listener: socket.socket, host: str, port: int) -> None:
    # If this fails, the socket is closed, and the ranks get an error instead of waiting.
    with listener:
        knock = select.poll()
        knock.register(listener, select.POLLIN)
        knock.poll()
        # The package first, which waits for another thread that is still importing it.
        import_module("torch")
        store = import_module("torch.distributed").TCPStore
        _stores.append(
            store(host, port, is_master=True, wait_for_workers=False, master_listen_fd=listener.detach())
        )
