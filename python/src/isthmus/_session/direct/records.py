"""Encodes and decodes the records of direct calls. No IO, no state."""

from __future__ import annotations

from struct import Struct
from typing import Final, NamedTuple

from ..._protocol import wire

#: Flags of a submission: it asks for an offer; it was sent to the executor.
ASKS, IS_DIRECT = 32, 64
#: Makes the executor hand its call to the worker, because another call waits behind it.
HURRY: Final = b"\0"

_OFFER: Final = Struct("<8xQ32s32sQQ44s")
_HOST: Final = Struct("<24xQQI")
_HELLO: Final = Struct("<32sQx")
_END: Final = Struct("<QQI4x")
_ASSIGN: Final = Struct("<B3xIQQ44sBB2xI")

#: Packs type and length of an `assign`; session, sequence and `Offer.rest`; codec, form and length of the
#: arguments, which follow.
pack_assign: Final = _ASSIGN.pack
#: The size of its body without the arguments.
ASSIGN_BYTES: Final = _ASSIGN.size - wire.RECORD_HEADER_BYTES
#: Reads the length of a record's body.
unpack_length: Final = Struct("<4xI").unpack_from
#: Reads from a `finished` for how many microseconds the call ran.
unpack_ran: Final = Struct("<36xI").unpack_from
#: Reads from a `finished` its status and reason, parts, and length of the detail; then kind, codec, form and
#: buffers of the first part.
unpack_form: Final = Struct("<28xHxB16xI4xB7xBBH").unpack_from
#: What it gives for a pickle without any output, and where head and value are in that case.
PLAIN_FORM: Final = (0, 1, 0, wire.PART_VALUE, wire.PICKLE, wire.FORM_INLINE, 0)
HEAD: Final = slice(wire.RECORD_HEADER_BYTES, wire.RECORD_HEADER_BYTES + wire.PLAIN_HEAD_BYTES)
VALUE_AT: Final = wire.PLAIN_OUTCOME.size
#: In place of the first byte of a `finished`, this makes a frame with an outcome like that of a scheduler.
AS_OUTCOME: Final = bytes(wire.FRAME_HEADER_BYTES) + bytes([wire.OUTCOME])


class Offer(NamedTuple):
    """Allows further calls like the one with this sequence number, which has ended."""

    worker: int
    name: bytes
    key: bytes
    session: int
    sequence: int
    #: What follows the sequence number in the head of an `assign`.
    rest: bytes

    def actor(self) -> str:
        """The id of the actor."""
        session, sequence, _ = _HOST.unpack(self.rest)
        return f"{session:016x}-{sequence}"

    def address(self) -> bytes:
        """Where its executor listens."""
        return b"\0isthmus-actor-" + self.name

    def hello(self) -> bytes:
        """The first message of a connection."""
        return _HELLO.pack(self.key, self.session)

    def end(self, sequence: int, *, may_have_begun: bool) -> bytes:
        """The `direct end` of a call that this executor has not answered."""
        body = _END.pack(sequence, self.worker, _HOST.unpack(self.rest)[2])
        return wire.record(wire.DIRECT_END, body, 0 if may_have_begun else 1)

    def __repr__(self) -> str:
        # Reports of errors may show local variables, and the key is a secret.
        return f"<offer of the actor {self.actor()}>"


def decode_offer(body: bytes) -> Offer:
    """Decode the body of a `direct offer`. Raises `WireError`."""
    return Offer(*wire.unpack(_OFFER, body, 0, "direct offer"))
