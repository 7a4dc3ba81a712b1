"""A client's connection to the chunk port of a worker or the scheduler, for one transfer.

The protocol is that between stores; see "Transfers" in docs/internals/wire-protocol.md. All calls block, and
raise `OSError` or `WireError`. Nothing is repeated here: after a failure, the session takes over.
"""

from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Iterator, Sequence
from struct import Struct
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from isthmus_bridge.base import oldest

from .._base import limits
from .._protocol.chunk_window import ChunkWindow
from .._protocol.transfer_records import Ticket
from .._protocol.wire import Bytes, WireError
from . import zmtp
from .pages import Pages

oldest.require("cryptography")

#: The part, and the offset in it.
_NONCE: Final = Struct("<IQ")
_REQUEST: Final = 1 << 63
_GREETING_PART: Final = 0xFFFF_FFFF
_TAG_BYTES: Final = 16
#: Before version 43, `update_into` asks for room for one more block.
_SLACK_BYTES: Final = 15
_CHANGED: Final = "a chunk was changed on the way"


class SealedLine:
    """One connection with one key, for one thread."""

    def __init__(self, connection: socket.socket, ticket: Ticket) -> None:
        self._socket = connection
        self._number = zmtp.head(zmtp.MORE, 8) + ticket.number.to_bytes(8, "little")
        self._key, self._requests = algorithms.AES(ticket.key), AESGCM(ticket.key)
        self._buffer = memoryview(bytearray(limits.BOX_BYTES_MAX))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Thousands of closed connections would otherwise keep their ports for a minute.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, Struct("ii").pack(1, 0))
        connection.sendall(zmtp.GREETING + zmtp.ready(takes_segments=False))
        zmtp.is_greeting(bytes(self._read(zmtp.GREETING_BYTES)))
        flags, size = self._read(2)
        if flags != zmtp.COMMAND or zmtp.ROUTER not in bytes(self._read(size)):
            raise WireError("another program listens there")

    def fetch(self, sizes: Sequence[int], memory: Sequence[memoryview] | None, start: int) -> Iterator[int]:
        """Read a value from its byte `start` on, and yield the size of each chunk that is in its place."""
        window, unrequested = ChunkWindow(), _chunks(sizes, start)
        with contextlib.closing(Pages()) as pages:
            for part, offset, size in _chunks(sizes, start):
                requests = b""
                while window.has_room and (chunk := next(unrequested, None)):
                    window.add(time.monotonic())
                    requests += self._request(*chunk[:2])
                if requests:
                    self._socket.sendall(requests)
                head = self._head(size) + _NONCE.pack(part, offset)
                message = self._read(len(head) + size + _TAG_BYTES)
                window.answer_oldest(time.monotonic())
                if message[: len(head)] != head:
                    raise WireError(_CHANGED)
                if memory is not None:
                    pages.reach(memory[part], offset)
                    self._open(head[-_NONCE.size :], message[len(head) :], memory[part][offset:])
                yield size

    def serve(self, parts: Sequence[Bytes]) -> Iterator[int]:
        """Answer requests, and yield the size of each chunk, until the receiver closes the connection."""
        greeting, last = self._request(_GREETING_PART, 0), (-1, 0)
        self._socket.sendall(greeting)
        while True:
            box = bytes(self._read(len(greeting))[-_NONCE.size - _TAG_BYTES :])
            part, offset = _NONCE.unpack_from(box)
            offset ^= _REQUEST
            try:
                self._requests.decrypt(box[: _NONCE.size], box[_NONCE.size :], None)
            except InvalidTag:
                raise WireError("a request was changed on the way") from None
            # The position is the nonce, so it is never sealed twice.
            if (part, offset) <= last or part >= len(parts) or offset >= len(parts[part]):
                raise WireError("a request is out of order")
            last = part, offset
            data = memoryview(parts[part])[offset : offset + limits.PIECE_BYTES_MAX]
            self._socket.sendall(self._seal(_NONCE.pack(part, offset), data))
            yield len(data)

    def _head(self, size: int) -> bytes:
        """What precedes the box of so many bytes in its message."""
        return self._number + zmtp.head(0, _NONCE.size + size + _TAG_BYTES)

    def _request(self, part: int, offset: int) -> bytes:
        nonce = _NONCE.pack(part, offset | _REQUEST)
        return self._head(0) + nonce + self._requests.encrypt(nonce, b"", None)

    def _seal(self, nonce: bytes, data: memoryview) -> memoryview:
        head, buffer = self._head(len(data)) + nonce, self._buffer
        cipher = Cipher(self._key, modes.GCM(nonce)).encryptor()
        buffer[: len(head)] = head
        end = len(head) + cipher.update_into(data, buffer[len(head) :])
        cipher.finalize()
        buffer[end : end + _TAG_BYTES] = cipher.tag
        return buffer[: end + _TAG_BYTES]

    def _open(self, nonce: bytes, sealed: memoryview, target: memoryview) -> None:
        """Decrypt into the place where the bytes stay. The session overwrites those of a forged chunk."""
        data = sealed[:-_TAG_BYTES]
        cipher = Cipher(self._key, modes.GCM(nonce, bytes(sealed[-_TAG_BYTES:]))).decryptor()
        if len(target) >= len(data) + _SLACK_BYTES:
            cipher.update_into(data, target)
        else:
            target[: len(data)] = cipher.update(data)
        try:
            cipher.finalize()
        except InvalidTag:
            raise WireError(_CHANGED) from None

    def _read(self, size: int) -> memoryview:
        """The next bytes, which are valid until the next call."""
        filled = 0
        while filled < size:
            count = self._socket.recv_into(self._buffer[filled:size])
            if not count:
                raise ConnectionError("the connection ended")
            filled += count
        return self._buffer[:size]


def _chunks(sizes: Sequence[int], start: int) -> Iterator[tuple[int, int, int]]:
    """Part, offset and size of each chunk of a value, from its byte `start` on."""
    for part, size in enumerate(sizes):
        for offset in range(max(start, 0), size, limits.PIECE_BYTES_MAX):
            yield part, offset, min(limits.PIECE_BYTES_MAX, size - offset)
        start -= size
