"""Encodes and decodes the frames and records of a client (docs/internals/wire-protocol.md). No IO, no state.

Functions that encode return a part of a frame. Functions that decode check every length before they use it.
`client_records` encodes the bodies of what a client sends.
"""

# ruff: noqa: PLC0414 - the aliases make the names of `wire_fields` part of this module

from __future__ import annotations

from collections.abc import Sequence
from struct import Struct
from typing import Final, NamedTuple

from .._base import limits
from .._base.protocol_version import PROTOCOL_VERSION, mismatch
from .wire_fields import Bytes as Bytes
from .wire_fields import FieldValue as FieldValue
from .wire_fields import WireError as WireError
from .wire_fields import bytes_at, text_at
from .wire_fields import decode_fields as decode_fields
from .wire_fields import encode_fields as encode_fields
from .wire_fields import unpack as unpack

#: The first byte of every frame that is no handshake.
FRAME_LAYOUT: Final = 1
MAGIC: Final = b"ISTHMUS\0"

HELLO, WELCOME, REFUSAL = 1, 2, 3
DATA, ACKNOWLEDGE, RESEND, GOODBYE, PIECE = 4, 5, 6, 7, 8
ROLE_CLIENT: Final = 1
ROLE_WORKER: Final = 2

DEFINE_FUNCTION, FORGET_FUNCTION, DEFINE_OPTIONS, SUBMIT, CANCEL, RELEASE, SETUP, WANT, BLOCKED = range(1, 10)
EXPECT, SKIP, MEMORY, TRANSFER, BATCHES, CALL, DEMAND = range(10, 17)
ACCEPTED, OUTCOME, STARTED, BACKENDS, RUN_INSIDE, MEMORY_REPORT, BATCH_REPORT = 17, 18, *range(20, 25)
REPLY, FORGET_OPTIONS, SUSPEND, SUSPENDED, DIRECT_OFFER, DIRECT_END, DIRECT_ATTEMPT = range(25, 32)
FINISHED, WORKER_STARTED, RETURNED, REPORT = range(33, 37)
FUNCTION, ASSIGN, RETRACT, STOP, WORKER_SETUP, FORGET_SESSION, FORGET_WORKER_FUNCTION, DRAIN = range(49, 57)
VALUE, FORGET_VALUES, FREE_SLOT, RECORDED, SERVICE_MESSAGE = 57, 58, 59, 62, 63
_KNOWN_RECORDS: Final = frozenset((*range(1, 19), *range(20, 32), *range(33, 38), *range(49, 70)))
#: The verbs of a `batches` record.
LIST_BATCHES, DESCRIBE_BATCH, FORGET_BATCH = 1, 2, 3

KIND_PYTHON, KIND_SWIFT, KIND_COMMAND = 1, 2, 3
PICKLE, NEUTRAL, RAW = 1, 2, 3
FORM_NOTHING, FORM_INLINE, FORM_ATTACHED, FORM_REFERENCE, FORM_STORED = range(5)
#: Flags of a submission: a task has submitted it; its payload is its value and not its arguments; its
#: payload only has the sizes of what the scheduler is to read in chunks; it names a task of a batch.
HAS_PARENT, IS_VALUE, IS_UPLOADED, IS_ATTACHED = 1, 2, 4, 8
#: Flag of a submission that an earlier scheduler got too, and may have started without storing it.
IS_REPEATED: Final = 16
#: The flags of `cancel`, from the one that ends the fewest tasks to the one that ends all.
CANCEL_SCOPES: Final = (2, 0, 1)
UNLESS_BEGUN, UNLESS_RUNNING, EVEN_IF_RUNNING = CANCEL_SCOPES
#: Flag of `drain`: it is no request, but answers the worker's report that it drains.
CONFIRMS_DRAIN: Final = 1
#: Flag of an outcome whose value was left out. The client receives it on request.
VALUE_IS_LEFT: Final = 1
#: Flag of an outcome: the attachments of its value have come before it, in chunks.
VALUE_IS_TRANSFERRED: Final = 2
PART_VALUE, PART_STDOUT, PART_STDERR, PART_LOG, PART_TRACEBACK, PART_SUMMARY = range(6)

STATUSES: Final = ("value", "exception", "cancelled", "lost", "timed out", "refused")
REASONS: Final = (
    "none",
    "executorCrashed",
    "memoryLimit",
    "workerLost",
    "notIdempotent",
    "dependencyFailed",
    "initializerFailed",
    "notSerializable",
    "limitExceeded",
    "unknownOption",
    "unservable",
    "executionTimeout",
    "clientRequest",
    "functionNotLoadable",
    "malformed",
    "sessionClosed",
    "argumentsNotLoadable",
    "deadlineExceeded",
    "valueLost",
)
#: Why a task ran on its backend: the upper half of the byte `choice` in an outcome.
CHOICES: Final = ("only option", "requested", "by kind", "fastest", "exploration", "fallback", "next best")

_HANDSHAKE = Struct("<BBHHBB8sQQQI")
_FRAME = Struct("<BBHIQQQQ")
_RECORD = Struct("<BBHI")
_PAYLOAD = Struct("<BBHI")
_OUTCOME_HEAD = Struct("<QQIBBBBIIQII")
_PART = Struct("<B7x")
_ATTEMPT = Struct("<QQII")
_BACKEND = Struct("<BB")
_U8 = Struct("<B")
_U64 = Struct("<Q")
_U32_PAIR = Struct("<II")

FRAME_HEADER_BYTES: Final = _FRAME.size
RECORD_HEADER_BYTES: Final = _RECORD.size
PART_HAS_CPU: Final = 0x100

#: An outcome with one inline part and no detail, from the header of its record to the length of its payload:
#: type, attachments, body length, sequence, status and reason, choice, parts, detail length, kind of the
#: part, codec, form, buffers, length.
PLAIN_OUTCOME: Final = Struct("<BxHI8xQ4xHBB16xI4xB7xBBHI")
#: The head of such an outcome, with the head of its part.
PLAIN_HEAD_BYTES: Final = _OUTCOME_HEAD.size + _PART.size

#: Layout, kind, 0, records, session, epoch, number, acknowledged.
pack_frame_header: Final = _FRAME.pack


class Handshake(NamedTuple):
    """A hello, welcome or refusal."""

    kind: int
    #: The protocol number of the sender.
    version: int
    role: int
    session: int
    epoch: int
    received: int
    fields: dict[str, FieldValue]

    def mismatch(self, own: str) -> str:
        """Why this scheduler cannot serve the process that `own` names; empty if it has the same number."""
        if self.version == PROTOCOL_VERSION:
            return ""
        return mismatch("the scheduler", self.version, self.fields.get("release"), own)


class FrameHeader(NamedTuple):
    """The header of a frame that is no handshake."""

    kind: int
    records: int
    session: int
    epoch: int
    number: int
    acknowledged: int
    #: How many attachments were sent before the frame, in pieces.
    in_pieces: int = 0


class Record(NamedTuple):
    """A record in a frame: the position of its body, and its attachments."""

    type: int
    flags: int
    start: int
    end: int
    first_attachment: int
    attachments: int


class Payload(NamedTuple):
    """An encoded value: the main part, and the out-of-band buffers of a pickle."""

    codec: int
    data: Bytes
    buffers: Sequence[Bytes]


class OutcomeHead(NamedTuple):
    """The fixed part of an outcome, and its detail."""

    session: int
    sequence: int
    attempt: int
    status: int
    reason: int
    #: The number of the backend, and 16 times the index into `CHOICES`.
    choice: int
    parts: int
    waited_microseconds: int
    ran_microseconds: int
    worker: int
    detail: str
    #: How long the attempt was expected to take; 0 if this was not known.
    estimate_microseconds: int
    #: From the first part; None if it is not known.
    cpu_microseconds: int | None = None
    #: The summary of an outcome that may have a code. It is decoded only if somebody asks for the code.
    summary: Payload | None = None


def encode_handshake(
    kind: int, session: int, epoch: int, received: int, fields: bytes, count: int, role: int = ROLE_CLIENT
) -> bytes:
    """Encode a hello whose fields are already encoded. Tests also use this for the scheduler's answers."""
    head = _HANDSHAKE.pack(
        0, kind, PROTOCOL_VERSION, PROTOCOL_VERSION, role, 0, MAGIC, session, epoch, received, count
    )
    return head + fields


def decode_handshake(data: Bytes) -> Handshake:
    """Decode a handshake frame, whose first byte is 0."""
    values = unpack(_HANDSHAKE, data, 0, "handshake")
    zero, kind, version, _, role, _, magic, session, epoch, received, count = values
    if zero != 0 or kind not in (HELLO, WELCOME, REFUSAL):
        raise WireError(f"unknown handshake kind {kind}")
    if magic != MAGIC:
        raise WireError("the magic is not ISTHMUS")
    if not 1 <= role <= 5:
        raise WireError(f"unknown role {role}")
    fields, _ = decode_fields(data, _HANDSHAKE.size, count)
    return Handshake(kind, version, role, session, epoch, received, fields)


def encode_frame_header(
    kind: int, session: int, epoch: int, acknowledged: int, number: int = 0, records: int = 0
) -> bytes:
    """Encode the 40 bytes before the records."""
    return _FRAME.pack(FRAME_LAYOUT, kind, 0, records, session, epoch, number, acknowledged)


def decode_frame_header(data: Bytes) -> FrameHeader:
    """Decode the header of a frame that is no handshake."""
    layout, kind, in_pieces, records, session, epoch, number, acknowledged = unpack(_FRAME, data, 0, "frame")
    if layout != FRAME_LAYOUT:
        raise WireError(f"unknown frame layout {layout}")
    if not DATA <= kind <= PIECE:
        raise WireError(f"unknown frame kind {kind}")
    if records > limits.RECORDS_PER_FRAME_MAX:
        raise WireError(f"{records} records in a frame, at most {limits.RECORDS_PER_FRAME_MAX}")
    return FrameHeader(kind, records, session, epoch, number, acknowledged, in_pieces)


def with_attachments_in_pieces(frame: bytes, count: int) -> bytes:
    """The frame with a header that says how many attachments were sent before it, in pieces."""
    return frame[:2] + count.to_bytes(2, "little") + frame[4:]


def decode_record(data: Bytes, offset: int, attachments_before: int) -> Record:
    """Decode the record at `offset`. Earlier records of the frame have `attachments_before` attachments."""
    kind, flags, attachments, length = unpack(_RECORD, data, offset, "record")
    start = offset + _RECORD.size
    if kind not in _KNOWN_RECORDS:
        raise WireError(f"unknown record type {kind}")
    if attachments > limits.ATTACHMENTS_PER_RECORD_MAX:
        raise WireError(f"{attachments} attachments, at most {limits.ATTACHMENTS_PER_RECORD_MAX}")
    if start + length > len(data):
        raise WireError(f"record body at byte {start}: {length} bytes wanted, {len(data) - start} left")
    return Record(kind, flags, start, start + length, attachments_before, attachments)


def record(kind: int, body: bytes, flags: int = 0, attachments: int = 0) -> bytes:
    """Encode a record with this body."""
    return _RECORD.pack(kind, flags, attachments, len(body)) + body


def payload(codec: int, data: Bytes, buffers: Sequence[Bytes] = ()) -> tuple[bytes, list[Bytes]]:
    """Encode a payload. Returns the part inside the body, and the attachments."""
    if len(data) < limits.INLINE_BYTES_MAX:
        return _PAYLOAD.pack(codec, FORM_INLINE, len(buffers), len(data)) + bytes(data), list(buffers)
    return _PAYLOAD.pack(codec, FORM_ATTACHED, len(buffers), 0), [data, *buffers]


def inline_payload(codec: int, data: bytes) -> bytes:
    """Like `payload`, for data below `INLINE_BYTES_MAX` without buffers."""
    return _PAYLOAD.pack(codec, FORM_INLINE, 0, len(data)) + data


def decode_report(data: Bytes, found: Record, attachments: Sequence[Bytes] = ()) -> tuple[int, bytes]:
    """Decode the number of the request, and the neutral value that answers it."""
    body = data[: found.end]
    (request,) = unpack(_U64, body, found.start, "report")
    report, _, _ = decode_payload(body, found.start + _U64.size, attachments, 0)
    return request, bytes(report.data)


def decode_accepted(data: Bytes, found: Record) -> int:
    """Decode the sequence number up to which all tasks are accepted."""
    if found.end - found.start < _U64.size:
        raise WireError(f"accepted: {found.end - found.start} bytes in its body")
    value: int = unpack(_U64, data, found.start, "accepted")[0]
    return value


def decode_attempts(data: Bytes, found: Record) -> list[tuple[int, int, int]]:
    """Decode a list of attempts: session, sequence and number of each."""
    count, _ = unpack(_U32_PAIR, data, found.start, "attempts")
    if found.start + 8 + count * _ATTEMPT.size > found.end:
        raise WireError(f"{count} attempts in {found.end - found.start} bytes")
    body = data[found.start + 8 : found.start + 8 + count * _ATTEMPT.size]
    return [(session, sequence, number) for session, sequence, number, _ in _ATTEMPT.iter_unpack(body)]


def decode_outcome_head(data: Bytes, offset: int) -> tuple[OutcomeHead, int]:
    """Decode the head of an outcome. Returns it and the offset of the first part."""
    values = unpack(_OUTCOME_HEAD, data, offset, "outcome")
    session, sequence, attempt, status, reason, choice, parts, waited, ran, worker, length, estimate = values
    if status >= len(STATUSES):
        raise WireError(f"unknown status {status}")
    if reason >= len(REASONS):
        raise WireError(f"unknown reason {reason}")
    start = offset + _OUTCOME_HEAD.size
    detail = text_at(data, start, length, "detail")
    word = int.from_bytes(data[start + length : start + length + _PART.size], "little") if parts else 0
    cpu = word >> 16 if word & PART_HAS_CPU else None
    head = OutcomeHead(
        session, sequence, attempt, status, reason, choice, parts, waited, ran, worker, detail, estimate, cpu
    )
    return head, start + length


def decode_backends(data: Bytes, found: Record) -> dict[int, str]:
    """Decode the names of the backends by their numbers."""
    body = data[: found.end]
    (count,) = unpack(_U8, body, found.start, "backends")
    offset = found.start + _U8.size
    names = {}
    for _ in range(count):
        number, length = unpack(_BACKEND, body, offset, "backend")
        offset += _BACKEND.size
        names[number] = text_at(body, offset, length, "name of a backend")
        offset += length
    return names


class Missing(bytes):
    """Replaces an attachment for which there was no memory when it arrived."""

    size = 0

    @classmethod
    def of(cls, size: int) -> Missing:
        """Create one that replaces `size` bytes."""
        made = cls()
        made.size = size
        return made


class Elsewhere(bytes):
    """Replaces the data of a payload that only says where its value is."""


def decode_parts(
    data: Bytes, offset: int, count: int, attachments: Sequence[Bytes]
) -> list[tuple[int, Payload]]:
    """Decode the parts of an outcome with their kinds. `attachments` are those of the record."""
    parts = []
    used = 0
    for _ in range(count):
        (kind,) = unpack(_PART, data, offset, "part")
        if kind > PART_SUMMARY:
            raise WireError(f"unknown part {kind}")
        found, offset, used = _any_payload(data, offset + _PART.size, attachments, used)
        parts.append((kind, found))
    return parts


def decode_payload(
    data: Bytes, offset: int, attachments: Sequence[Bytes], used: int
) -> tuple[Payload, int, int]:
    """Decode a payload. Returns it, the offset after it, and the number of attachments used so far."""
    found, offset, used = _any_payload(data, offset, attachments, used)
    if isinstance(found.data, Elsewhere):
        raise WireError("a reference, which this build cannot follow")
    return found, offset, used


def _any_payload(
    data: Bytes, offset: int, attachments: Sequence[Bytes], used: int
) -> tuple[Payload, int, int]:
    codec, form, buffers, length = unpack(_PAYLOAD, data, offset, "payload")
    offset += _PAYLOAD.size
    if not PICKLE <= codec <= RAW:
        raise WireError(f"unknown codec {codec}")
    if form > FORM_STORED:
        raise WireError(f"unknown payload form {form}")
    if form != FORM_INLINE and length != (32 if form >= FORM_REFERENCE else 0):
        raise WireError(f"payload form {form} with {length} bytes")
    main = bytes_at(data, offset, length, "payload")
    if form >= FORM_REFERENCE:
        main = Elsewhere(main)
    wanted = buffers + (1 if form == FORM_ATTACHED else 0)
    if used + wanted > len(attachments):
        raise WireError(f"{used + wanted} attachments wanted, {len(attachments)} came")
    own = attachments[used : used + wanted]
    if form == FORM_ATTACHED:
        main, own = own[0], own[1:]
    return Payload(codec, main, own), offset + length, used + wanted
