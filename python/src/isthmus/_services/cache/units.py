"""Encodes requests to a node of the cache, and decodes its replies (docs/internals/cache.md). No IO."""

from __future__ import annotations

from collections.abc import Sequence
from struct import Struct
from typing import Final, NamedTuple, TypeAlias

from ..._protocol.wire import WireError
from . import limits

Bytes: TypeAlias = bytes | bytearray | memoryview
#: An encoded value: its bytes, or the parts of a large one.
Encoded: TypeAlias = bytes | list[Bytes]
Item: TypeAlias = tuple[bytes, Encoded]

GET, CONTAINS, PUT, DELETE, SWAP, INCREMENT, LIST, COUNT, CLEAR, TIME_LEFT, RENEW = range(1, 12)
WRITES: Final = frozenset({PUT, DELETE, SWAP, INCREMENT, CLEAR})
IS_REPEAT, IS_FRESH, KEEPS_COPY = 1, 2, 4
#: With this flag, a `GET` asks for a lease on a missing key, and a `LIST` also names such keys.
WANTS_LEASES: Final = 8
#: What `TIME_LEFT` answers for a key that never expires.
NO_TIME_LIMIT: Final = 2**63 - 1
DONE, UNCERTAIN, TIMED_OUT, UNKNOWN_CACHE, UNSUPPORTED, TOO_LARGE, NOT_INTEGER, OVERFLOW = range(8)

#: The header of the unit; kind, verb, flags, near hits; cache, client, sequence, seen, since; number, time to
#: live, timeout.
REQUEST: Final = Struct("<QBBBIQQQQQqqq")
REQUEST_BYTES: Final = REQUEST.size - 8

_MESSAGE, _VALUE, _SEGMENT = range(3)
_LARGE: Final = 0xFFFFFFFF
_HEADER: Final = Struct("<Q")
_U32: Final = Struct("<I")
#: Kind, status, counter, count; client, sequence, seen, since; number, lease, items.
_REPLY: Final = Struct("<BBIIQQQQqqI")


class Reply(NamedTuple):
    """The answer to a request."""

    status: int
    #: A near copy is valid for `lease_ns` after the request was sent, while this counter has this count.
    counter: int
    counted: int
    seen: int
    since: int
    number: int
    lease_ns: int
    #: Keys with their values, which are empty unless the verb is `GET`.
    items: list[tuple[bytes, Bytes]]


def encode_items(items: Sequence[Item]) -> tuple[list[Bytes], bytes]:
    """The units of the large values, and the end of the message."""
    pack = _U32.pack
    large: list[Bytes] = []
    parts = [pack(len(items))]
    for key, value in items:
        if isinstance(value, bytes):
            parts += (pack(len(key)), key, pack(len(value)), value)
        else:
            large += (_HEADER.pack(_VALUE << 56 | sum(map(len, value))), *value)
            parts += (pack(len(key)), key, pack(_LARGE))
    return large, b"".join(parts)


def _decode_reply(data: Bytes, offset: int, large: list[Bytes]) -> Reply:
    _, status, counter, counted, _, _, seen, since, number, lease, count = _REPLY.unpack_from(data, offset)
    items: list[tuple[bytes, Bytes]] = []
    offset += _REPLY.size
    size = _U32.unpack_from
    for _ in range(count):
        end = offset + 4 + size(data, offset)[0]
        key, length = bytes(data[offset + 4 : end]), size(data, end)[0]
        offset = end + 4
        if length == _LARGE:
            items.append((key, large.pop(0)))
        else:
            items.append((key, bytes(data[offset : offset + length])))
            offset += length
    return Reply(status, counter, counted, seen, since, number, lease, items)


def whole_reply(data: bytes) -> Reply | None:
    """The reply, if these bytes are all of it, as they usually are."""
    if len(data) > _REPLY.size and _HEADER.unpack_from(data)[0] == len(data) - 8:
        return _decode_reply(data, 8, [])
    return None


class ReplyReader:
    """Assembles one reply from a stream, however it is cut."""

    def __init__(self) -> None:
        #: The segments that have come with the bytes, in order.
        self.segments: list[memoryview] = []
        self._header = b""
        self._unit: bytearray | None = None
        self._filled = 0
        self._large: list[Bytes] = []

    def read(self, data: Bytes) -> Reply | None:
        """Take the next bytes. Returns the reply when it is complete."""
        rest = memoryview(data)
        while rest:
            unit = self._unit
            if unit is None:
                wanted = 8 - len(self._header)
                self._header, rest = self._header + rest[:wanted], rest[wanted:]
                if len(self._header) == 8:
                    self._begin()
                continue
            count = min(len(rest), len(unit) - self._filled)
            unit[self._filled : self._filled + count] = rest[:count]
            self._filled, rest = self._filled + count, rest[count:]
            if self._filled == len(unit):
                if self._header[7] == _MESSAGE:
                    return _decode_reply(memoryview(unit), 0, self._large)
                self._large.append(memoryview(unit))
                self._header, self._unit, self._filled = b"", None, 0
        return None

    def _begin(self) -> None:
        kind, length = self._header[7], int.from_bytes(self._header[:7], "little")
        if kind == _SEGMENT and self.segments:
            self._large.append(self.segments.pop(0))
            self._header = b""
        elif kind in {_MESSAGE, _VALUE} and 0 < length <= limits.CACHE_VALUE_BYTES_MAX:
            self._unit = bytearray(length)
        else:
            raise WireError(f"a unit of the kind {kind} with {length} bytes cannot be read")
