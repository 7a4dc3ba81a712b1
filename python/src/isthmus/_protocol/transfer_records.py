"""Encoding of the `transfer` records, with which large values cross TCP in chunks. No IO, no state.

See docs/internals/wire-protocol.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from struct import Struct
from typing import Final, NamedTuple

from .._base import limits
from . import wire

#: The flag of a `Chunk` or a `Read` whose bytes take the chunk port.
IS_SEALED: Final = 1

_OFFER, _CHUNK, _RECEIVED, _READ, _ENDED, _INVITATION = range(1, 7)
_KIND: Final = Struct("<B")
_NUMBER: Final = Struct("<BQ")
_OFFER_HEAD: Final = Struct("<BQI")
_RANGE: Final = Struct("<BQQIIQ")
_PORT_AND_KEY: Final = Struct("<B8sH32s")


class Offer(NamedTuple):
    """The value of a task follows, in parts of these sizes."""

    sequence: int
    sizes: tuple[int, ...]


class Chunk(NamedTuple):
    """Some bytes of one part of a task's arguments or value."""

    number: int
    sequence: int
    part: int
    size: int
    offset: int


class Read(NamedTuple):
    """The scheduler asks for a chunk."""

    chunk: Chunk


class Ended(NamedTuple):
    """The client can drop what it keeps for the transfer of a task."""

    sequence: int


class Invitation(NamedTuple):
    """The client may connect to the scheduler's chunk port."""

    #: The first part of each message there.
    head: bytes
    port: int
    key: bytes


def decode(data: wire.Bytes, record: wire.Record) -> Offer | Chunk | Read | Ended | Invitation:
    """Decode what a scheduler sends."""
    body = data[record.start : record.end]
    (kind,) = wire.unpack(_KIND, body, 0, "transfer")
    if kind in (_CHUNK, _READ):
        found = Chunk(*wire.unpack(_RANGE, body, 0, "chunk")[1:])
        return found if kind == _CHUNK else Read(found)
    if kind == _ENDED:
        return Ended(wire.unpack(_NUMBER, body, 0, "end of a transfer")[1])
    if kind == _INVITATION:
        return Invitation(*wire.unpack(_PORT_AND_KEY, body, 0, "invitation")[1:])
    if kind != _OFFER:
        raise wire.WireError(f"unknown kind of transfer {kind}")
    _, sequence, parts = wire.unpack(_OFFER_HEAD, body, 0, "offer")
    if not 0 < parts <= limits.ATTACHMENTS_PER_RECORD_MAX + 1:
        raise wire.WireError(f"an offer of {parts} parts")
    sizes = wire.unpack(Struct(f"<{parts}Q"), body, _OFFER_HEAD.size, "sizes of an offer")
    if max(sizes) > limits.ATTACHMENT_BYTES_MAX:
        raise wire.WireError(f"a part of {max(sizes)} bytes, at most {limits.ATTACHMENT_BYTES_MAX}")
    return Offer(sequence, sizes)


def chunk(asked: Chunk) -> bytes:
    """Answer a `Read`. The bytes are the attachment of the record."""
    return wire.record(wire.TRANSFER, _RANGE.pack(_CHUNK, *asked), attachments=1)


def received(number: int) -> bytes:
    """Answer a `Chunk`."""
    return wire.record(wire.TRANSFER, _NUMBER.pack(_RECEIVED, number))


def announcement(codec: int, parts: Sequence[wire.Bytes]) -> bytes:
    """The payload of a submission with the flag `IS_UPLOADED`."""
    return wire.payload(codec, Struct(f"<I{len(parts)}Q").pack(len(parts), *map(len, parts)))[0]
