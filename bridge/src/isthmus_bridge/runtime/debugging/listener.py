"""Lets each Python process of a driver tell its stacks to the executor above it, which asks in `scripts`.

A thread answers, because a signal would belong to the program. It avoids `threading` and `socket`, so the
program does not see the thread, and gevent can still patch those modules.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # It has no stubs.
import _socket
import _thread
import contextlib
import faulthandler
import os
import sys
from typing import TYPE_CHECKING, Final

from isthmus_bridge.runtime.debugging.frames import coroutines_of, formatted, outermost_first

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["DUMP_FILE", "DUMP_SIGNAL", "address", "listen", "peer", "start"]

DUMP_SIGNAL: Final[int] = _signal.NSIG - 8
"""A real-time signal that libraries do not use. The thread that gets it writes its own stack."""
DUMP_FILE: Final = "isthmus-stack"
"""The name of the file in memory to which it writes."""


def address(process: int) -> bytes:
    """An abstract name, which ends with its process. Containers may share these names, but not a driver."""
    return f"\0isthmus-stack-{os.path.basename(os.environ['ISTHMUS_DRIVER_NOTES'])}-{process}".encode()


def peer(connection: _socket.socket) -> tuple[int, int]:
    """The process and the user at the other end."""
    if sys.platform != "linux":
        raise OSError("drivers run only on Linux")
    process, user, _ = memoryview(connection.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, 12)).cast(
        "I"
    )
    return process, user


def start() -> None:
    """Call it in the main thread. If the system refuses, the program runs on, and tells no stack."""
    main = _thread.get_ident()

    def answer(connection: _socket.socket) -> None:
        with contextlib.closing(connection):
            connection.sendall(_stacks(main).encode(errors="backslashreplace"), _socket.MSG_NOSIGNAL)

    with contextlib.suppress(OSError, RuntimeError):
        listen(address(os.getpid()), answer)
        # A Python that was built for an old C library lacks it.
        if hasattr(os, "memfd_create"):
            faulthandler.register(DUMP_SIGNAL, os.memfd_create(DUMP_FILE), all_threads=False)


def listen(name: bytes, take: Callable[[_socket.socket], object]) -> None:
    """Have a new thread pass each connection of this user to `take`, which must close it."""
    # The new thread inherits the mask. It must not take a signal that the program blocks and waits for.
    mask = _signal.pthread_sigmask(_signal.SIG_BLOCK, _signal.valid_signals())
    try:
        listener = _Listener(name, take)
        os.register_at_fork(after_in_child=listener.close)
        _thread.start_new_thread(listener.serve, ())
    finally:
        _signal.pthread_sigmask(_signal.SIG_SETMASK, mask)


class _Listener:
    def __init__(self, name: bytes, take: Callable[[_socket.socket], object]) -> None:
        self._take = take
        self._socket = _socket.socket(_socket.AF_UNIX)
        self._file = os.fstat(self._socket.fileno())
        self._socket.bind(name)
        self._socket.listen()

    def _is_open(self) -> bool:
        """The program may have closed the descriptor, and used its number again."""
        try:
            return os.path.samestat(os.fstat(self._socket.fileno()), self._file)
        except OSError:
            return False

    def close(self) -> None:
        self._socket.close() if self._is_open() else self._socket.detach()

    def serve(self) -> None:
        with contextlib.suppress(OSError):
            while self._is_open():
                # Only the subclass in `socket` has the public method.
                descriptor, _ = self._socket._accept()  # type: ignore[attr-defined]
                self._answer(_socket.socket(fileno=descriptor))
        self.close()

    def _answer(self, connection: _socket.socket) -> None:
        # The peer may have stopped waiting, and no error belongs in the program's output.
        with contextlib.suppress(Exception):
            self._take(connection) if peer(connection)[1] == os.geteuid() else connection.close()


def _stacks(main_thread: int) -> str:
    frames, threading = sys._current_frames(), sys.modules.get("threading")
    main = outermost_first(frames.get(main_thread))
    others = [
        (f"Another thread of its process, {thread.name}", outermost_first(frames.get(thread.ident)))
        for thread in (threading.enumerate() if threading else ())
        if thread.ident != main_thread and not thread.name.startswith("isthmus")
    ]
    return formatted([("Stack", main), *coroutines_of(main), *others]) or "It is beginning or ending."
