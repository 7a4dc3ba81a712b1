"""What runs in an `own_processes.Child`."""

from __future__ import annotations

import contextlib
import ctypes
import os
import pickle
import signal
import sys
import threading
from multiprocessing.connection import Connection
from typing import Any, Final

from isthmus_bridge.backends import remote
from isthmus_bridge.backends.own_processes import STOP_SIGNAL

__all__ = ["serve"]

_PR_SET_PDEATHSIG: Final = 1


def serve(descriptors: list[int], preparation: bytes, is_child_of_main: bool) -> None:
    """Run groups of calls until the parent closes its pipe."""
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    pipes: list[Any] = list(map(Connection, descriptors))
    requests, orders, replies = pipes
    _end_with_parent(is_child_of_main=is_child_of_main)
    problem = ""
    told: dict[str, remote.Order] = {}
    try:
        if prepare := pickle.loads(preparation):
            prepare()
    except Exception as error:
        problem = f"the engine's own code cannot be loaded: {type(error).__name__}: {error}"

    def ask(name: str) -> remote.Order:
        while orders.poll(0):
            group, waiting, running = orders.recv()
            told[group] = remote.Order(frozenset(waiting), frozenset(running))
        return told.get(name, remote.Order())

    with contextlib.suppress(EOFError, BrokenPipeError):
        while True:
            name, packed, how = pickle.loads(requests.recv_bytes())
            reply = problem or remote.run(name, packed, (STOP_SIGNAL,), ask, **how)
            told.clear()
            sys.stdout.flush()
            replies.send_bytes(pickle.dumps(reply, 5))
            del packed, how, reply


def _end_with_parent(*, is_child_of_main: bool) -> None:
    def watch() -> None:
        os.read(parent, 1)
        os.killpg(0, signal.SIGKILL)

    parent = os.dup(0)
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    threading.Thread(target=watch, name="isthmus-parent", daemon=True).start()
    # This also ends a call that holds the GIL. Linux sends the signal when the parent's *thread* ends.
    if is_child_of_main and sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
