"""A TCP proxy, for faults between two real processes."""

from __future__ import annotations

import contextlib
import socket
import threading
import time


class Proxy:
    """Forwards TCP connections, and can interrupt them or slow them down."""

    def __init__(
        self, target_port: int, bytes_per_second: float = float("inf"), at: tuple[str, int] = ("127.0.0.1", 0)
    ) -> None:
        self.bytes_per_second = bytes_per_second
        self.target_port = target_port
        self.listener = socket.create_server(at)
        self.port: int = self.listener.getsockname()[1]
        self.sockets: set[socket.socket] = set()
        self.lock = threading.Lock()
        self.cuts = 0
        #: The bytes that have passed, in both directions.
        self.forwarded = 0
        self.lets_through = True
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            if not self.lets_through:
                near.close()
                continue
            try:
                far = socket.create_connection(("127.0.0.1", self.target_port))
            except ConnectionError:
                # At the end of a test, the scheduler may stop while a peer still reconnects.
                near.close()
                continue
            with self.lock:
                self.sockets |= {near, far}
            for source, sink in ((near, far), (far, near)):
                threading.Thread(target=self.pump, args=(source, sink), daemon=True).start()

    def pump(self, source: socket.socket, sink: socket.socket) -> None:
        try:
            while data := source.recv(65_536):
                try:
                    sink.sendall(data)
                except OSError:
                    # The other pump closes both ends, after it has passed on the last words of this peer.
                    return
                with self.lock:
                    self.forwarded += len(data)
                time.sleep(len(data) / self.bytes_per_second)
        except OSError:
            pass
        for end in (source, sink):
            with self.lock:
                self.sockets.discard(end)
            end.close()

    def cut(self) -> None:
        """Interrupt all connections, even in the middle of a message."""
        with self.lock:
            sockets = list(self.sockets)
        self.cuts += len(sockets) > 0
        for end in sockets:
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                continue

    def close(self) -> None:
        # Closing alone would not wake the thread that waits in `accept`, and the port would stay open.
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.cut()
