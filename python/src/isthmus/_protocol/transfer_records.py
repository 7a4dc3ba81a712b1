"""Encoding of the `transfer` records, with which large values cross TCP in chunks. No IO, no state.

See docs/internals/wire-protocol.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from struct import Struct
from typing import Final, NamedTuple

from .._base import limits
from . import wire

#: The purposes of a `Ticket`.
PROBE, FETCH, SEND = range(1, 4)

_OFFER, _CHUNK, _RECEIVED, _READ, _ENDED = range(1, 6)
_TICKET, _TICKET_ENDED = 7, 8
_KIND: Final = Struct("<B")
_NUMBER: Final = Struct("<BQ")
_OFFER_HEAD: Final = Struct("<BQI")
_RANGE: Final = Struct("<BQQIIQ")
_TICKET_HEAD: Final = Struct("<BBQQ32sHH")
_TICKET_END: Final = Struct("<BQQH")
#: The reason of a failure is only for a line of the log.
_FAILURE_CHARACTERS_MAX: Final = 500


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


class Ticket(NamedTuple):
    """The client may use the chunk port of a store for the rest of one value."""

    purpose: int
    number: int
    sequence: int
    key: bytes
    port: int
    #: Empty for the host at which the client has reached the scheduler.
    host: str


def decode(data: wire.Bytes, record: wire.Record) -> Offer | Chunk | Read | Ended | Ticket:
    """Decode what a scheduler sends."""
    body = data[record.start : record.end]
    (kind,) = wire.unpack(_KIND, body, 0, "transfer")
    if kind in (_CHUNK, _READ):
        found = Chunk(*wire.unpack(_RANGE, body, 0, "chunk")[1:])
        return found if kind == _CHUNK else Read(found)
    if kind == _ENDED:
        return Ended(wire.unpack(_NUMBER, body, 0, "end of a transfer")[1])
    if kind == _TICKET:
        _, purpose, number, sequence, key, port, length = wire.unpack(_TICKET_HEAD, body, 0, "ticket")
        if purpose not in (PROBE, FETCH, SEND):
            raise wire.WireError(f"unknown purpose of a ticket {purpose}")
        (host,) = wire.unpack(Struct(f"{length}s"), body, _TICKET_HEAD.size, "host of a ticket")
        return Ticket(purpose, number, sequence, key, port, host.decode(errors="replace"))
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


def ticket_ended(number: int, moved_bytes: int, failure: str) -> bytes:
    """Answer a `Ticket`."""
    text = failure[:_FAILURE_CHARACTERS_MAX].encode(errors="replace")
    return wire.record(wire.TRANSFER, _TICKET_END.pack(_TICKET_ENDED, number, moved_bytes, len(text)) + text)


def announcement(codec: int, parts: Sequence[wire.Bytes]) -> bytes:
    """The payload of a submission with the flag `IS_UPLOADED`."""
    return wire.payload(codec, Struct(f"<I{len(parts)}Q").pack(len(parts), *map(len, parts)))[0]
