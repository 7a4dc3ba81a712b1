"""Carries out a ticket for a chunk port, in a thread of its own, so that the link stays free for tasks.

Each chunk needs the GIL, so a thread that computes in Python slows the transfer down.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from ..._base import limits
from ..._base.locks import importing, plain_lock
from ..._protocol.transfer_records import Ticket

if TYPE_CHECKING:
    from ..._transport.sealed import SealedLine

_logger: Final = logging.getLogger("isthmus")


class TicketRun:
    """One connection to a chunk port. `work` uses it, and yields the size of each chunk."""

    def __init__(
        self, ticket: Ticket, work: Callable[[SealedLine], Iterable[int]], wake: Callable[[], None]
    ) -> None:
        self.ticket = ticket
        #: The thread that removes it does the work, so `start` may be repeated after an interrupt.
        self._work = [work]
        self._wake = wake
        self.moved_bytes = 0
        #: None while it runs, and empty after a success.
        self.failure: str | None = None
        #: Set by the link when the value is not needed any more.
        self.is_dropped = False
        #: Set while the thread may be in `cryptography`. The lock keeps it open while another thread uses it.
        self._connection: socket.socket | None = None
        self._lock = plain_lock()
        self._thread: threading.Thread | None = None
        self._pid = os.getpid()

    def start(self) -> None:
        """Start the thread, which calls `wake` at its end."""
        try:
            threading.Thread(target=self._run, name="isthmus transfer", daemon=True).start()
        except RuntimeError as error:
            # Python 3.12 starts no thread while the program exits.
            self._run(refusal=str(error))

    def stop(self) -> None:
        """Return when the thread has left `cryptography` for good.

        At its exit, Python ends daemon threads by unwinding their stacks. Rust code among them aborts the
        process then (PyO3/pyo3#4874). A thread that is still connecting is not waited for.
        """
        if self._pid != os.getpid():
            # The connection belongs to the parent of this process.
            return
        with self._lock:
            self.is_dropped = True
            if self._connection is None:
                return
            # The peer may have reset the connection already.
            with contextlib.suppress(OSError):
                self._connection.shutdown(socket.SHUT_RDWR)
        assert self._thread is not None
        self._thread.join(limits.STOP_SECONDS)

    def _run(self, refusal: str = "") -> None:
        try:
            work = self._work.pop()
        except IndexError:
            return
        failure = refusal
        try:
            if not refusal:
                self._transfer(work)
        except Exception as error:
            # The scheduler logs this, and goes on in the session.
            failure = str(error) or type(error).__name__
            if isinstance(error, ImportError):
                _logger.warning("large values take a slower way: %s", error)
        # The link may pass the memory on as soon as it sees the end.
        del work
        self.failure = failure
        self._wake()

    def _transfer(self, work: Callable[[SealedLine], Iterable[int]]) -> None:
        address = self.ticket.host.strip("[]"), self.ticket.port
        with socket.create_connection(address, limits.CHUNK_SILENCE_SECONDS) as connection:
            with self._lock:
                if self.is_dropped:
                    return
                self._connection, self._thread = connection, threading.current_thread()
            try:
                self._move(work, connection)
            finally:
                with self._lock:
                    self._connection = None

    def _move(self, work: Callable[[SealedLine], Iterable[int]], connection: socket.socket) -> None:
        # A client that never gets this far does not pay for the import of `cryptography`.
        with importing:
            from ..._transport.sealed import SealedLine

        for size in work(SealedLine(connection, self.ticket)):
            self.moved_bytes += size
            if self.is_dropped:
                return
