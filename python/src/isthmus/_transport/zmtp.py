"""The format of ZMTP 3.0 with the mechanism NULL (https://rfc.zeromq.org/spec/23).

A frame is `u8 flags, u8 or u64 length (big-endian), bytes`.
"""

from __future__ import annotations

import struct
from typing import Final

from .._protocol.wire import WireError

MORE: Final = 1
LONG: Final = 2
COMMAND: Final = 4
#: Our extension: a segment is passed with the header, and no bytes follow.
SEGMENT: Final = 8

GREETING_BYTES: Final = 64
GREETING: Final = struct.pack("!B8xBBB20sB31x", 0xFF, 0x7F, 3, 0, b"NULL", 0)
_long_head = struct.Struct("!BQ").pack
long_length = struct.Struct("!Q").unpack_from


def _property(name: bytes, value: bytes) -> bytes:
    return struct.pack("!B", len(name)) + name + struct.pack("!I", len(value)) + value


def command(name: bytes, body: bytes) -> bytes:
    """A whole frame with a command."""
    said = struct.pack("!B", len(name)) + name + body
    return struct.pack("!BB", COMMAND, len(said)) + said


ROUTER: Final = _property(b"Socket-Type", b"ROUTER")
#: A peer with this property accepts frames with the flag `SEGMENT`.
TAKES_SEGMENTS: Final = _property(b"X-Segments", b"")


def ready(*, takes_segments: bool) -> bytes:
    """The command that ends the handshake of a DEALER."""
    properties = _property(b"Socket-Type", b"DEALER") + _property(b"Identity", b"")
    return command(b"READY", properties + (TAKES_SEGMENTS if takes_segments else b""))


def head(flags: int, size: int) -> bytes:
    """The header of a frame."""
    return bytes((flags, size)) if size < 256 else _long_head(flags | LONG, size)


def is_greeting(said: bytes) -> bool:
    """Whether these first bytes are a whole greeting. Raises `WireError` if they cannot become one."""
    # A peer that does not speak ZMTP may never send 64 bytes, so check each byte when it arrives.
    if said[:1] != b"\xff" or (len(said) > 9 and not said[9] & 1) or (len(said) > 10 and said[10] < 3):
        raise WireError(f"no greeting of ZMTP 3: it begins with {said[:16]!r}")
    if len(said) < GREETING_BYTES:
        return False
    mechanism = said[12:32].rstrip(b"\0")
    if mechanism != b"NULL":
        raise WireError(f"a greeting that asks for the ZMTP mechanism {mechanism!r}, not NULL")
    return True
