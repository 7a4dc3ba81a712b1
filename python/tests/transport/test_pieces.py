"""Large attachments are sent in pieces over TCP."""

from __future__ import annotations

import pytest

from isthmus._base import limits
from isthmus._protocol import wire
from isthmus._transport import pieces

SIZES = (0, 70_000, limits.PIECE_BYTES_MAX, 5, limits.PIECE_BYTES_MAX + 1, 3 << 20, 9 << 20)


def frame(number: int) -> bytes:
    return wire.encode_frame_header(wire.DATA, 7, 1, 0, number, 1) + b"records"


def attachments() -> list[wire.Bytes]:
    return [bytes([index + 1]) * size for index, size in enumerate(SIZES)]


def transferred(assembly: pieces.Assembly, number: int) -> tuple[bytes, list[wire.Bytes]]:
    """The frame as it arrives, with its attachments."""
    for head, parts in pieces.split(frame(number), attachments()):
        assert sum(map(len, parts)) <= limits.PIECE_BYTES_MAX
        received = assembly.receive(head, parts)
    return head, received


def test_attachments_of_any_size_arrive() -> None:
    assembly = pieces.Assembly()
    for number in (1, 2):
        head, received = transferred(assembly, number)
        assert [bytes(one) for one in received] == attachments()
        assert wire.decode_frame_header(head).number == number
        assert head[wire.FRAME_HEADER_BYTES :] == b"records"


def test_an_attachment_without_memory_is_reported_and_the_others_arrive(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def allocate(size: int) -> memoryview:
        if size == 3 << 20:
            raise MemoryError
        return memoryview(bytearray(size))

    monkeypatch.setattr(pieces, "allocate", allocate)
    _, received = transferred(pieces.Assembly(), 1)
    missing = received.pop(5)
    assert isinstance(missing, wire.Missing)
    assert missing.size == 3 << 20
    expected = attachments()
    del expected[5]
    assert [bytes(one) for one in received] == expected


def test_a_frame_that_is_sent_again_is_complete() -> None:
    assembly = pieces.Assembly()
    for head, parts in list(pieces.split(frame(1), attachments()))[:20]:
        assembly.receive(head, parts)
    _, received = transferred(assembly, 1)
    assert [bytes(one) for one in received] == attachments()


def test_a_missing_piece_is_noticed() -> None:
    messages = list(pieces.split(frame(1), attachments()))
    for lost in range(len(messages) - 1):
        assembly = pieces.Assembly()
        with pytest.raises(wire.WireError):
            for head, parts in messages[:lost] + messages[lost + 1 :]:
                assembly.receive(head, list(parts))
