"""Encodes the records that a client sends about its functions, options and tasks. No IO, no state."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from struct import Struct

from . import wire
from .wire import record
from .wire_fields import FieldValue, encode_fields

_DEFINITION = Struct("<IBBH16s")
_SUBMIT_HEAD = Struct("<QIIIBBH")
_U8 = Struct("<B")
_U64 = Struct("<Q")
_U32 = Struct("<I")
_U32_PAIR = Struct("<II")
_U64_PAIR = Struct("<QQ")


def define_function(
    function: int, kind: int, digest: bytes, definition: bytes, attachments: int = 0
) -> bytes:
    """Encode a function definition. `definition` is an encoded payload."""
    body = _DEFINITION.pack(function, kind, 0, 0, digest) + definition
    return record(wire.DEFINE_FUNCTION, body, attachments=attachments)


def forget_function(function: int) -> bytes:
    """Tell the scheduler that no later submit uses the function."""
    return record(wire.FORGET_FUNCTION, _U32.pack(function))


def option_fields(fields: Mapping[str, FieldValue]) -> bytes:
    """Encode task options. The scheduler must refuse those that it does not know, except two."""
    return _U32.pack(len(fields)) + encode_fields(fields, fields.keys() - {"quiet", "actor_code"})


def define_options(number: int, fields: Mapping[str, FieldValue] | bytes) -> bytes:
    """Give a number to task options, or to what `option_fields` has made of them."""
    encoded = fields if isinstance(fields, bytes) else option_fields(fields)
    return record(wire.DEFINE_OPTIONS, _U32.pack(number) + encoded)


def forget_options(number: int) -> bytes:
    """Tell the scheduler that no later submit uses these options."""
    return record(wire.FORGET_OPTIONS, _U32.pack(number))


def submit(
    sequence: int,
    function: int,
    options: int,
    kind: int,
    arguments: bytes,
    dependencies: Sequence[int] = (),
    parent: tuple[int, int] | None = None,
    attachments: int = 0,
    flags: int = 0,
) -> bytes:
    """Encode a task in its general form. `arguments` is an encoded payload.

    `small_submit` is the fast path.
    """
    body = [_SUBMIT_HEAD.pack(sequence, function, options, len(dependencies), kind, 0, 0)]
    if parent is not None:
        body.append(_U64_PAIR.pack(*parent))
    if dependencies:
        body.append(Struct(f"<{len(dependencies)}Q").pack(*dependencies))
    body.append(arguments)
    return record(
        wire.SUBMIT, b"".join(body), flags if parent is None else flags | wire.HAS_PARENT, attachments
    )


def cancel(sequence: int, scope: int) -> bytes:
    """Cancel a task. The scope is one of `CANCEL_SCOPES`."""
    return record(wire.CANCEL, _U64.pack(sequence), flags=scope)


def suspend(request: int, last: int) -> bytes:
    """Let no task up to `last` be placed. 0 resumes them."""
    return record(wire.SUSPEND, _U64_PAIR.pack(request, last))


def release(sequences: Iterable[int]) -> bytes:
    """Release outcomes. Consecutive sequence numbers are combined to ranges."""
    ranges: list[tuple[int, int]] = []
    first = count = 0
    for sequence in sorted(sequences):
        if count and sequence == first + count:
            count += 1
            continue
        if count:
            ranges.append((first, count))
        first, count = sequence, 1
    if count:
        ranges.append((first, count))
    body = _U32_PAIR.pack(len(ranges), 0) + b"".join(_U64_PAIR.pack(*pair) for pair in ranges)
    return record(wire.RELEASE, body)


def setup(function: int, arguments: bytes, attachments: int = 0) -> bytes:
    """Define a call that runs once in each executor before its first task of this session."""
    return record(wire.SETUP, _U32_PAIR.pack(function, 0) + arguments, attachments=attachments)


def want(sequence: int) -> bytes:
    """Request the value of a task, however large it is."""
    return record(wire.WANT, _U64.pack(sequence))


def expect(sequence: int) -> bytes:
    """Tell a scheduler that has restored the session that the client has no outcome of a task."""
    return record(wire.EXPECT, _U64.pack(sequence))


def skip(sequence: int) -> bytes:
    """Tell such a scheduler that the submission with this number was refused."""
    return record(wire.SKIP, _U64.pack(sequence))


def batches(request: int, verb: int, name: str) -> bytes:
    """List the batches, or describe or forget the one with this name."""
    return record(wire.BATCHES, _U64.pack(request) + _U8.pack(verb) + name.encode())


def task_id(session: int, sequence: int) -> bytes:
    """The arguments of a submission with the flag `IS_ATTACHED`."""
    return _U64_PAIR.pack(session, sequence)


def memory(request: int) -> bytes:
    """Ask for the state of all stores."""
    return record(wire.MEMORY, _U64.pack(request))
