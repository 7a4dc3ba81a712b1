"""Progress is a sign of life; see "Slow links" in docs/internals/wire-protocol.md."""

from __future__ import annotations

import socket
import struct
import sys
from typing import Final

from .._base import limits
from .._protocol.session import Session

#: The option with the statistics of a TCP connection, and where they have the received bytes and segments.
#: macOS counts bare acknowledgements among its segments, so only its bytes are used.
_OPTION, _LAYOUT = (0x106, "=88xQ") if sys.platform == "darwin" else (11, "=128xQ16xI")
_LEAST: Final = (limits.PROGRESS_BYTES_MIN, limits.PROGRESS_SEGMENTS_MIN)


class ArrivingBytes:
    """Watches a TCP connection that libzmq owns."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._looked = 0
        self._counts: tuple[int, ...] = ()

    def tell(self, session: Session, now: int) -> None:
        """If a heartbeat is overdue, let the session hear of a message that is on its way in."""
        heard, policy = session.last_heard, session.policy
        if now <= heard + policy.heartbeat:
            return
        # What came before the last message says nothing about the time since.
        before = self._counts if self._looked >= heard else ()
        if before and now < min(self._looked + policy.heartbeat, heard + policy.lease):
            return
        self._looked, self._counts = now, self._received()
        if any(new - old >= least for new, old, least in zip(self._counts, before, _LEAST, strict=False)):
            session.acknowledge_received(0, 0, session.epoch, now)

    def _received(self) -> tuple[int, ...]:
        try:
            with socket.fromfd(self._descriptor, socket.AF_INET, socket.SOCK_STREAM) as connection:
                return struct.unpack_from(_LAYOUT, connection.getsockopt(socket.IPPROTO_TCP, _OPTION, 256))
        except (OSError, struct.error):
            return ()
