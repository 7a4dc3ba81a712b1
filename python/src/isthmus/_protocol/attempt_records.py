"""Encoding of the records about attempts and their functions. No IO, no state.

See docs/internals/wire-protocol.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from struct import Struct
from typing import Any, NamedTuple, TypeAlias

from .._base import limits
from . import wire

_ATTEMPT = Struct("<QQII")
_TASK = Struct("<QQ")
_COUNT = Struct("<I")
_PAIR = Struct("<II")
_FUNCTION = Struct("<QIBBH16s")
_SETUP = Struct("<QII")
_SESSION = Struct("<Q")
_SESSION_FUNCTION = Struct("<QI")
#: Session, sequence, attempt, function, kind, result codec, mode, rank, timeout, grace, dependencies.
_ASSIGN = Struct("<QQIIBBBbIII")
#: The devices, and the share of one.
_DEVICES = Struct("<QI")
_PREDECESSOR = Struct("<QII")
_OUTCOME = Struct("<QQIBBBBIIQII")
_PART = Struct("<Q")
_PAYLOAD = Struct("<BBHI")

_HAS_DEVICES = 1
_HAS_PREDECESSOR = 4
_STAYS = 32
_IS_NOT_IDEMPOTENT = 64
_VALUE_IS_HELD = 1
#: Flags of `wire.BLOCKED`.
_GOES_ON = 1
_NAMES_AWAITED = 2
_CAN_RUN_INSIDE = 4

Attempt: TypeAlias = tuple[int, int, int]
"""Session, sequence, number."""
Task: TypeAlias = tuple[int, int]


Parts: TypeAlias = Sequence[tuple[int, int, Any, Sequence[Any]]]
"""The parts of an outcome: a kind, a codec, bytes and out-of-band buffers each."""


class Reference(NamedTuple):
    """Refers to a value that this worker received before."""

    codec: int
    owner: int
    task: Task
    size: int


class Assignment(NamedTuple):
    """An attempt that is to run here."""

    attempt: Attempt
    function: int
    kind: int
    result_codec: int
    mode: int
    rank: int
    timeout: int
    """In milliseconds, like `grace`; 0 means no limit."""
    grace: int
    follows: bool
    """Whether the attempt needs the value of another attempt that has not ended."""
    arguments: wire.Payload
    values: list[wire.Payload | Reference]
    fields: dict[str, wire.FieldValue]
    """The options that only an engine's worker gets."""
    can_move: bool = True
    """Whether the task runs on another backend if this engine refuses it."""
    is_idempotent: bool = True


class Definition(NamedTuple):
    """A function of a session."""

    session: int
    function: int
    digest: bytes
    definition: wire.Payload


class Initializer(NamedTuple):
    """A call that must run before all other calls of its session."""

    session: int
    function: int
    arguments: wire.Payload


def decode_assign(data: wire.Bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> Assignment:
    """Decode an assignment. In all these functions, `attachments` are those of the record."""
    session, sequence, attempt, function, kind, codec, mode, rank, timeout, grace, count = wire.unpack(
        _ASSIGN, data, record.start, "assign"
    )
    if count > limits.DEPENDENCIES_PER_TASK_MAX:
        raise wire.WireError(f"{count} dependencies, at most {limits.DEPENDENCIES_PER_TASK_MAX}")
    offset = record.start + _ASSIGN.size
    if record.flags & _HAS_DEVICES:
        offset += _DEVICES.size
    follows = bool(record.flags & _HAS_PREDECESSOR)
    if follows:
        offset += _PREDECESSOR.size
    arguments, offset, used = wire.decode_payload(data, offset, attachments, 0)
    values: list[wire.Payload | Reference] = []
    for _ in range(count):
        value, offset, used = _value(data, offset, attachments, used)
        values.append(value)
    name = (session, sequence, attempt)
    fields: dict[str, wire.FieldValue] = {}
    if offset < record.end:
        count = wire.unpack(_COUNT, data, offset, "number of fields")[0]
        fields, _ = wire.decode_fields(data, offset + _COUNT.size, count)
    return Assignment(
        name, function, kind, codec, mode, rank, timeout, grace, follows, arguments, values, fields,
        can_move=not record.flags & _STAYS, is_idempotent=not record.flags & _IS_NOT_IDEMPOTENT,
    )  # fmt: skip


def decode_run_inside(
    data: wire.Bytes, record: wire.Record, attachments: Sequence[wire.Bytes]
) -> tuple[int, Assignment]:
    """Decode a task that this client has to run inside another one, and the session of the worker."""
    worker: int = wire.unpack(_SESSION, data, record.start, "run inside")[0]
    return worker, decode_assign(data, record._replace(start=record.start + _SESSION.size), attachments)


def _value(
    data: wire.Bytes, offset: int, attachments: Sequence[wire.Bytes], used: int
) -> tuple[wire.Payload | Reference, int, int]:
    codec, form, _, length = wire.unpack(_PAYLOAD, data, offset, "payload")
    if form != wire.FORM_REFERENCE or length != 32:
        return wire.decode_payload(data, offset, attachments, used)
    start = offset + _PAYLOAD.size
    owner, session = wire.unpack(_TASK, data, start, "reference")
    sequence, size = wire.unpack(_TASK, data, start + _TASK.size, "reference")
    return Reference(codec, owner, (session, sequence), size), start + length, used


def decode_function(data: wire.Bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> Definition:
    """Decode a function definition. It arrives before the first attempt that needs it."""
    session, function, _, _, _, digest = wire.unpack(_FUNCTION, data, record.start, "function")
    definition, _, _ = wire.decode_payload(data, record.start + _FUNCTION.size, attachments, 0)
    return Definition(session, function, digest, definition)


def decode_setup(data: wire.Bytes, record: wire.Record, attachments: Sequence[wire.Bytes]) -> Initializer:
    """Decode an initializer of a session."""
    session, function, _ = wire.unpack(_SETUP, data, record.start, "setup")
    arguments, _, _ = wire.decode_payload(data, record.start + _SETUP.size, attachments, 0)
    return Initializer(session, function, arguments)


def decode_value(
    data: wire.Bytes, record: wire.Record, attachments: Sequence[wire.Bytes]
) -> tuple[Task, wire.Payload]:
    """Decode a value that the worker has to hold."""
    session, sequence = wire.unpack(_TASK, data, record.start, "value")
    found, _, _ = wire.decode_payload(data, record.start + _TASK.size, attachments, 0)
    return (session, sequence), found


def decode_tasks(data: wire.Bytes, record: wire.Record) -> list[Task]:
    """Decode the tasks whose values the worker no longer needs to hold."""
    count, _ = wire.unpack(_PAIR, data, record.start, "tasks")
    start = record.start + _PAIR.size
    if start + count * _TASK.size > record.end:
        raise wire.WireError(f"{count} tasks in {record.end - record.start} bytes")
    return [wire.unpack(_TASK, data, start + index * _TASK.size, "task") for index in range(count)]


def decode_session(data: wire.Bytes, record: wire.Record) -> int:
    """Decode the id of a session that has ended."""
    session: int = wire.unpack(_SESSION, data, record.start, "session")[0]
    return session


def decode_session_function(data: wire.Bytes, record: wire.Record) -> tuple[int, int]:
    """Decode a session and the number of a function that it no longer uses."""
    session, function = wire.unpack(_SESSION_FUNCTION, data, record.start, "function")
    return session, function


def finished(
    attempt: Attempt,
    status: int,
    reason: int,
    detail: str,
    ran: float,
    worker: int,
    parts: Parts,
    *,
    is_held: bool = False,
    cpu: float | None = None,
) -> tuple[bytes, list[wire.Bytes]]:
    """Encode an outcome. `ran` and `cpu` are in seconds.

    `is_held` says that this worker keeps the value until it is told to forget it.
    """
    text = detail.encode("utf-8", "replace")
    microseconds = min(int(ran * 1e6), 2**32 - 1)
    head = _OUTCOME.pack(*attempt, status, reason, 0, len(parts), 0, microseconds, worker, len(text), 0)
    body, attachments = [head, text], []
    used = 0 if cpu is None else int(cpu * 1e6) << 16 | wire.PART_HAS_CPU
    for kind, codec, data, buffers in parts:
        written, more = wire.payload(codec, data, buffers)
        body += (_PART.pack(kind | used), written)
        attachments += more
    flags = _VALUE_IS_HELD if is_held else 0
    return wire.record(wire.FINISHED, b"".join(body), flags=flags, attachments=len(attachments)), attachments


def resumed(attempt: Attempt) -> bytes:
    """Report that an attempt no longer waits for tasks that it submitted."""
    return wire.record(wire.BLOCKED, _PAIR.pack(1, 0) + _ATTEMPT.pack(*attempt, 0), flags=_GOES_ON)


def blocked(attempt: Attempt, awaited: int = 0, *, runs: bool = False) -> bytes:
    """Report that an attempt waits for tasks that it submitted.

    `awaited` is the sequence number of the task that it waits for, if that is known. `runs` says that this
    client can run the task itself.
    """
    body = _PAIR.pack(1, 0) + _ATTEMPT.pack(*attempt, 0)
    if not awaited:
        return wire.record(wire.BLOCKED, body)
    flags = _NAMES_AWAITED | (_CAN_RUN_INSIDE if runs else 0)
    return wire.record(wire.BLOCKED, body + _SESSION.pack(awaited), flags=flags)


def attempts(kind: int, names: Iterable[Attempt]) -> bytes:
    """Encode a list of attempts as `wire.WORKER_STARTED` or `wire.RETURNED`."""
    packed = [_ATTEMPT.pack(*name, 0) for name in names]
    return wire.record(kind, _PAIR.pack(len(packed), 0) + b"".join(packed))


def report(running: int, queued: int, metrics: bytes = b"", *, draining: bool) -> bytes:
    """Encode the worker's load, and a report of users' metrics."""
    fields: dict[str, wire.FieldValue] = {"running": running, "queued": queued, "draining": draining}
    if metrics:
        fields["metrics"] = metrics
    return wire.record(wire.REPORT, _PAIR.pack(len(fields), 0) + wire.encode_fields(fields))
