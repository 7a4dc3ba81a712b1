"""Encodes and decodes the records of services (docs/internals/services.md). No IO, no state."""

from __future__ import annotations

from struct import Struct
from typing import Final

from . import wire
from .attempt_records import Attempt

#: Flag of a call: it names an attempt.
NAMES_ATTEMPT: Final = 1
#: Flags of a reply.
HAS_MORE, IS_ERROR = 1, 2

#: Type, flags and length of the record; request, answered, received, limit. The result of `call_body`
#: follows.
CALL_HEAD: Final = Struct("<BBxxIQQQQ")
#: The part of a call's length that is in `CALL_HEAD`.
CALL_NUMBERS_BYTES: Final = CALL_HEAD.size - wire.RECORD_HEADER_BYTES
#: Type, flags and length of the record; request, items, length of the value.
REPLY_HEAD: Final = Struct("<BBxxIQQI")
#: Codec, form, buffers, length.
PAYLOAD_HEAD: Final = Struct("<BBHI")

_LENGTHS: Final = Struct("<BBH")
_ATTEMPT: Final = Struct("<QQI4x")
_DEMAND: Final = Struct("<B3xIQQQ")
_REQUEST: Final = Struct("<Q")
_SIZE: Final = Struct("<I")


def call_body(
    service: str, verb: str, name: str, arguments: bytes = b"", attempt: Attempt | None = None
) -> bytes:
    """What a call says between its numbers and its payloads. `arguments` is a neutral map, or empty."""
    texts = service.encode(), verb.encode(), name.encode()
    owner = b"" if attempt is None else _ATTEMPT.pack(*attempt)
    return b"".join((_LENGTHS.pack(*map(len, texts)), owner, *texts, _SIZE.pack(len(arguments)), arguments))


def call(request: int, answered: int, received: int, limit: int, flags: int, body: bytes) -> bytes:
    """Encode a call. `body` is the result of `call_body`, followed by the payloads."""
    length = CALL_NUMBERS_BYTES + len(body)
    return CALL_HEAD.pack(wire.CALL, flags, length, request, answered, received, limit) + body


def demand(request: int, received: int, limit: int) -> bytes:
    """Give a stream more credit. The limit 0 cancels any call."""
    return _DEMAND.pack(wire.DEMAND, _DEMAND.size - wire.RECORD_HEADER_BYTES, request, received, limit)


def payload(codec: int, data: bytes) -> bytes:
    """Encode a payload, which is inline whatever its size is."""
    return PAYLOAD_HEAD.pack(codec, wire.FORM_INLINE, 0, len(data)) + data


def decode_payloads(data: bytes) -> list[tuple[int, bytes]]:
    """Decode the codec and the bytes of each payload at the end of a reply."""
    found = []
    unpack, head, offset, end = PAYLOAD_HEAD.unpack_from, PAYLOAD_HEAD.size, 0, len(data)
    while offset + head <= end:
        codec, form, buffers, length = unpack(data, offset)
        if form != wire.FORM_INLINE or buffers:
            raise wire.WireError("a payload of a reply is not inline")
        start = offset + head
        offset = start + length
        found.append((codec, data[start:offset]))
    if offset != end:
        raise wire.WireError(f"the payloads of a reply take {offset} bytes, but it has {end}")
    return found


def first_request(body: bytes) -> int | None:
    """The number of the first call among the records of a frame."""
    offset = 0
    while offset < len(body):
        record = wire.decode_record(body, offset, 0)
        if record.type == wire.CALL:
            return int(_REQUEST.unpack_from(body, record.start)[0])
        offset = record.end
    return None
