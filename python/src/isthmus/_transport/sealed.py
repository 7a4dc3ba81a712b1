"""A client's connection to the scheduler's chunk port. AES-GCM is several times faster than CURVE's cipher.

It carries only the bytes of chunks. Their records stay in the session, and the scheduler returns to that
after any failure, so nothing here is repeated or reported to it.
"""

from __future__ import annotations

import contextlib
from collections import deque
from struct import Struct
from typing import TYPE_CHECKING, Final

import zmq

from isthmus_bridge import oldest

from .._base import limits
from .._protocol.transfer_records import Chunk, Invitation
from .._protocol.wire import Bytes

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

#: The direction, and the number of the chunk.
_NONCE: Final = Struct("<IQ")
_TO_CLIENT, _FROM_CLIENT = 1, 2
_GREETING: Final = _NONCE.pack(0, 1 << 63)
_EVENTS: Final = int(zmq.EVENTS)
_POLLIN: Final = int(zmq.POLLIN)
_NOBLOCK: Final = int(zmq.NOBLOCK)
_MORE: Final = int(zmq.SNDMORE | zmq.NOBLOCK)


class SealedLine:
    """One connection with one key. Not thread-safe: the caller holds a lock."""

    def __init__(self, socket: zmq.Socket[bytes], host: str, invitation: Invitation) -> None:
        self._address = f"{host}:{invitation.port}"
        #: The chunks whose records have arrived, but not their bytes.
        self.awaited: deque[Chunk] = deque()
        #: The chunks that the scheduler waits for, with their numbers.
        self.requested: deque[tuple[int, Bytes]] = deque()
        #: Why it has to be closed, or empty.
        self.trouble = ""
        self._head, self._key = invitation.head, invitation.key
        self._cipher: AESGCM | None = None
        self._socket = socket

    def connect(self) -> int:
        """Start to connect. Returns a descriptor that signals each change only once."""
        socket = self._socket
        socket.set(zmq.LINGER, 0)
        socket.set(zmq.IMMEDIATE, 1)
        socket.set(zmq.IPV6, 1)
        socket.set(zmq.MAXMSGSIZE, limits.BOX_BYTES_MAX)
        socket.set(zmq.RCVHWM, limits.WINDOW_CHUNKS_MAX)
        # One try is enough: a firewall blocks for good, and a lost connection needs a new invitation.
        socket.set(zmq.RECONNECT_IVL, -1)
        socket.connect(self._address)
        return int(socket.get(zmq.FD))

    def close(self) -> None:
        """Drop what has not been sent or read."""
        self._socket.close()

    def send(self, number: int, data: Bytes) -> None:
        """Seal and send the bytes of a chunk. The caller never gives the same number twice."""
        self._send(_NONCE.pack(_FROM_CLIENT, number), data)

    def receive(self) -> tuple[Chunk, bytes] | None:
        """The first awaited chunk, if it is there. Otherwise the descriptor signals the next change."""
        socket = self._socket
        while not self.trouble:
            events = int(socket.get(_EVENTS))
            if self._cipher is None:
                if not events & zmq.POLLOUT:
                    return None
                self._greet()
            elif not (self.awaited and events & _POLLIN):
                return None
            elif (data := self._open(self._cipher, self.awaited[0])) is not None:
                return self.awaited.popleft(), data
        return None

    def _greet(self) -> None:
        """The connection stands. A client that never gets this far does not pay for the import."""
        try:
            from cryptography.hazmat.primitives.ciphers.aead import AESGCM

            oldest.require("cryptography")
        except ImportError as error:
            self.trouble = str(error)
            return
        self._cipher = AESGCM(self._key)
        # Once glibc has freed a block of this size, it keeps smaller ones. Otherwise each chunk gets new
        # pages, which takes four times as long as the cipher.
        bytes(limits.TRANSFER_HEAP_BYTES)
        self._send(_GREETING, b"")

    def _send(self, nonce: bytes, data: Bytes) -> None:
        if self._cipher is None:
            return
        box = nonce + self._cipher.encrypt(nonce, data, None)
        # Without a connection, the scheduler notices the silence.
        with contextlib.suppress(zmq.Again):
            self._socket.send(self._head, _MORE)
            # A copy costs less than the thread with which pyzmq would release the box.
            self._socket.send(box, _NOBLOCK)

    def _open(self, cipher: AESGCM, chunk: Chunk) -> bytes | None:
        """Read a message. Returns None unless it is this chunk, and genuine."""
        from cryptography.exceptions import InvalidTag

        box = self._socket.recv_multipart(_NOBLOCK, copy=False)[-1].buffer
        nonce = _NONCE.pack(_TO_CLIENT, chunk.number)
        if box[: _NONCE.size] != nonce:
            return None
        try:
            return cipher.decrypt(nonce, box[_NONCE.size :], None)
        except InvalidTag:
            self.trouble = "a chunk was changed on the way"
            return None
