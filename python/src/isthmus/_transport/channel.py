"""The interface of all connections to a scheduler."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from .._protocol.session import Session
from .._protocol.wire import Bytes


class Channel(Protocol):
    """A connection that `open` can re-establish. Not thread-safe: the caller holds a lock."""

    address: str
    #: Becomes readable when a message may have arrived; -1 while the channel is closed.
    descriptor: int
    #: Whether the descriptor signals each change only once, so that any use of the channel may clear the
    #: signal.
    signals_once: bool
    #: The reason why there is no connection, if known; otherwise empty.
    trouble: str
    #: Whether the scheduler has refused the key. It will refuse it again.
    is_key_refused: bool
    #: Whether it may go on trying if nobody listens. Otherwise it is lost then.
    is_patient: bool
    #: Whether data is waiting until `descriptor` becomes writable. `flush` sends it.
    has_unsent: bool

    @property
    def is_lost(self) -> bool:
        """Whether the connection has ended. Only `open` creates a new one."""

    def open(self) -> None:
        """Start to connect, replacing an existing connection.

        Raises `ClusterError` if this can never succeed.
        """

    def close(self) -> None:
        """Close the connection. Messages sent just before are still delivered."""

    def dispose(self) -> None:
        """Close the channel permanently."""

    def forsake(self) -> None:
        """Release the channel in a forked child, without affecting the parent's connection."""

    def send(self, frame: bytes, attachments: Sequence[Bytes] = ()) -> None:
        """Queue one message. Attachments are not copied, so they must not change afterwards."""

    def flush(self) -> None:
        """Send waiting data, as far as the peer accepts it."""

    def is_readable(self) -> bool:
        """Whether `receive` has a message. This also clears the signal of `descriptor`."""

    def receive_short(self) -> bytes | None:
        """A message with one short frame, if nothing else has arrived. If None, call `is_readable`."""

    def report_progress(self, session: Session, now: int) -> None:
        """Tell the session if a message is still arriving. Call it before the session decides."""

    def has_received(self) -> bool:
        """Whether received data is waiting for which `descriptor` will not become readable again."""

    def receive(self) -> tuple[bytes, list[Bytes]]:
        """The next message: its frame, and its attachments as writable views."""
