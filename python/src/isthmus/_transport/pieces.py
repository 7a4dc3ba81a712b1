"""Large attachments over TCP, which are sent in pieces before the frame that they belong to.

libzmq needs four times the size of a message to encrypt or decrypt it, and ends the process if there is no
memory for that. With pieces, only the attachment as a whole needs much memory. If there is none, its pieces
are dropped, and only the task that it belongs to fails.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from struct import Struct
from typing import Final

from .._base import limits
from .._protocol import wire
from .._protocol.wire import Bytes, Missing, WireError
from .memory import allocate

#: Number of the frame, position of the attachment in it, 0, size of the attachment, offset of the piece.
_PIECE: Final = Struct("<QIIQQ")


def split(frame: bytes, attachments: Sequence[Bytes]) -> Iterator[tuple[bytes, list[Bytes]]]:
    """The messages that transfer a frame and its attachments, in order."""
    header = wire.decode_frame_header(frame)
    head = wire.encode_frame_header(wire.PIECE, header.session, header.epoch, header.acknowledged)
    room, in_pieces = limits.PIECE_BYTES_MAX, 0
    own: list[Bytes] = []
    for position, attachment in enumerate(attachments):
        view = memoryview(attachment).cast("B")
        size = len(view)
        if size <= room:
            room -= size
            own.append(view)
            continue
        for offset in range(0, size, limits.PIECE_BYTES_MAX):
            piece = _PIECE.pack(header.number, position, 0, size, offset)
            yield head + piece, [view[offset : offset + limits.PIECE_BYTES_MAX]]
        own.append(b"")
        in_pieces += 1
    yield (wire.with_attachments_in_pieces(frame, in_pieces) if in_pieces else frame), own


class Assembly:
    """The attachments that are arriving in pieces over one connection."""

    def __init__(self) -> None:
        self._frame = 0
        #: The complete attachments of the frame, by their position in it.
        self._complete: dict[int, Bytes] = {}
        #: The incomplete attachment: its position, its size, and the number of bytes that have arrived.
        self._position = self._size = self._arrived = 0
        self._memory: memoryview | Missing = Missing()

    def receive(self, frame: bytes, attachments: list[Bytes]) -> list[Bytes]:
        """Process a message with attachments. Returns those of its frame; a piece has none.

        Raises `WireError` if a piece is missing.
        """
        header = wire.decode_frame_header(frame)
        if header.kind == wire.PIECE:
            self._add(frame, attachments)
            return []
        if header.in_pieces:
            complete, self._complete = self._complete, {}
            is_whole = header.number == self._frame and self._arrived == self._size
            if not is_whole or len(complete) != header.in_pieces or max(complete) >= len(attachments):
                raise WireError(f"frame {header.number} without the pieces of its attachments")
            for position, attachment in complete.items():
                attachments[position] = attachment
        return attachments

    def _add(self, frame: bytes, attachments: list[Bytes]) -> None:
        number, position, _, size, offset = wire.unpack(_PIECE, frame, wire.FRAME_HEADER_BYTES, "piece")
        if not offset:
            self._begin(number, position, size)
        came = len(attachments[0])
        expected = (self._frame, self._position, self._size, self._arrived)
        if (number, position, size, offset) != expected or not 0 < came <= size - offset:
            raise WireError("a piece of an attachment is out of order")
        if not isinstance(self._memory, Missing):
            self._memory[offset : offset + came] = attachments[0]
        self._arrived += came
        if self._arrived == size:
            self._complete[position], self._memory = self._memory, Missing()

    def _begin(self, number: int, position: int, size: int) -> None:
        if size > limits.ATTACHMENT_BYTES_MAX:
            raise WireError(f"attachment of {size} bytes, at most {limits.ATTACHMENT_BYTES_MAX}")
        # If the sender could not send everything, it begins again.
        if number != self._frame or any(position <= other for other in self._complete):
            self._complete = {}
        self._frame, self._position, self._size, self._arrived = number, position, size, 0
        try:
            self._memory = allocate(size)
        except MemoryError:
            self._memory = Missing.of(size)
