"""Tries the addresses of a scheduler's host name in turn, and stays with the one that answers.

libzmq uses only the first address of one family. So a round begins with the name, of which libzmq takes the
first IPv4 address, and goes on with all addresses that a thread has looked up meanwhile. The caller never
waits for DNS. `HostName.swift` has the same rule.
"""

from __future__ import annotations

import contextlib
import socket
import threading


def has_name(address: str) -> bool:
    """Whether the host in `tcp://host:port` is a name, and not an IP address."""
    host = address.removeprefix("tcp://").rpartition(":")[0]
    return ":" not in host and not host.replace(".", "").isdigit()


class HostName:
    """The addresses behind `tcp://name:port`. Not thread-safe: the caller holds a lock."""

    def __init__(self, address: str) -> None:
        self._named = address
        self._last = address
        self._has_answered = False
        self._untried: list[str] = []
        self._is_looking_up = False

    def next(self) -> str:
        """Where the next connection goes."""
        if not self._has_answered:
            self._last = self._untried.pop(0) if self._untried else self._named
        self._has_answered = False
        if self._last == self._named and not self._is_looking_up:
            self._is_looking_up = True
            try:
                threading.Thread(target=self._look_up, name="isthmus-names", daemon=True).start()
            except RuntimeError:
                # There is no thread to be had now. The next connection tries again.
                self._is_looking_up = False
        return self._last

    def answered(self) -> None:
        """The scheduler has proved its key at the last address. The others may be outdated when needed."""
        self._has_answered = True
        self._untried = []

    def _look_up(self) -> None:
        name, _, port = self._named.removeprefix("tcp://").rpartition(":")
        # The name may exist at the next try.
        with contextlib.suppress(OSError):
            # As bytes, which libzmq passes too: a string would be encoded with IDNA.
            found = socket.getaddrinfo(name.encode(), None, type=socket.SOCK_STREAM)
            hosts = [str(entry[4][0]) for entry in found]
            ipv6 = [f"[{host}]" for host in hosts if ":" in host]
            ipv4 = [host for host in hosts if ":" not in host]
            self._untried = [f"tcp://{host}:{port}" for host in ipv6 + ipv4]
        self._is_looking_up = False
