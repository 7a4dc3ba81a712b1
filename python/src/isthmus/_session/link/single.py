"""The fast path for a single small task, from `submit` to the socket and from the socket to its future.

A program that waits for one task waits for every step of the client. `link` handles any number of frames;
these functions handle one small frame if nothing else has to be done. Otherwise they return false, and `link`
continues. The caller holds the lock of the link.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from struct import Struct
from typing import Any, Final, Protocol

from ..._base import limits
from ..._protocol import wire
from ..._protocol.session import Session
from ..._transport.channel import Channel
from ..ledger import Ledger
from .outbox import Frame, Outbox

_monotonic_ns = time.monotonic_ns
_pack_header = wire.pack_frame_header
#: Creates a `Frame` without calling a Python function.
_frame: Final[Callable[[tuple[Any, ...]], Frame]] = partial(tuple.__new__, Frame)

#: The start of a frame with a plain outcome, up to the length of its value. Adjacent small fields are read as
#: one number: version and kind; records, session, epoch, number; the record's type, flags and attachments;
#: its length; sequence; status, reason, choice and parts; detail; kind of the part; codec, form and buffers;
#: length.
_OUTCOME: Final = Struct("<IIQQQ8xII8xQ4xI16xI4xB7xII")
_unpack_outcome = _OUTCOME.unpack_from
_DATA: Final = 1 | wire.DATA << 8
#: Ignores the choice. The rest must be status 0, reason 0 and one part.
_VALUE_MASK: Final = 0xFF00FFFF
_VALUE: Final = 1 << 24
_PICKLE: Final = wire.PICKLE | wire.FORM_INLINE << 8
#: The size of the record's body without the value.
_BODY_WITHOUT_VALUE: Final = _OUTCOME.size - wire.FRAME_HEADER_BYTES - wire.RECORD_HEADER_BYTES
#: The record that usually follows: type, length, and the last accepted task.
_ACCEPTED: Final = Struct("<IIQ")


class Frames(Protocol):
    """What the fast path uses of a `Link`."""

    channel: Channel
    session: Session
    ledger: Ledger
    outbox: Outbox
    kept: dict[int, Frame]
    absorbed: int
    pushed_at: float


def send(link: Frames) -> bool:
    """Send the task that was just submitted. Returns false, without any effect, if it is not the only one."""
    outbox, session, channel, ledger = link.outbox, link.session, link.channel, link.ledger
    if (
        outbox.tasks != 1 or len(ledger.table) != 1 or ledger.given_up
        or channel.signals_once or channel.has_unsent
        or (ledger.released and ledger.release_is_due(limits.RELEASE_SECONDS))
    ):  # fmt: skip
        return False
    now = _monotonic_ns()
    with outbox.lock:
        records, task_bytes = outbox.records, outbox.task_bytes
        # Tasks that a signal handler submits from here on stay in the outbox.
        if len(records) != 1 or not outbox.is_one_frame():
            return False
        body = records[0]
        size = len(body)
        number = session.last_number + 1
        # Store the frame before counting it, since an interrupt can happen in between; see `Link`.
        link.kept[number] = _frame((1, 1, task_bytes, body, ()))
        if not session.frame_sent(size, now):
            del link.kept[number]
            return False
        outbox.record_sent(records, size, task_bytes)
    channel.send(
        _pack_header(1, wire.DATA, 0, 1, session.identity, session.epoch, number, session.received) + body
    )
    link.pushed_at = now / 1e9
    return True


def take(link: Frames, frame: bytes) -> bool:
    """Store the value of a single task in its future, if the frame contains nothing else.

    Otherwise returns false, without any effect.
    """
    end = len(frame)
    if end < _OUTCOME.size:
        return False
    (
        kind, records, identity, epoch, number, record, length, sequence, ended, detail, part, payload, count
    ) = _unpack_outcome(frame)  # fmt: skip
    session = link.session
    following = _OUTCOME.size + count
    if (
        kind != _DATA or record != wire.OUTCOME or ended & _VALUE_MASK != _VALUE or payload != _PICKLE
        or detail or part or length != _BODY_WITHOUT_VALUE + count
        or identity != session.identity or session.actions
        or ended >> 16 & 255 in link.ledger.noted_choices
    ):  # fmt: skip
        return False
    accepted = 0
    if records == 2 and end == following + _ACCEPTED.size:
        record, length, accepted = _ACCEPTED.unpack_from(frame, following)
        if record != wire.ACCEPTED or length != 8:
            return False
    elif records != 1 or end != following:
        return False
    head = frame[wire.FRAME_HEADER_BYTES + 8 : wire.FRAME_HEADER_BYTES + 64]
    if not link.ledger.take_value(sequence, head, frame[_OUTCOME.size : following], session, number, epoch):
        return False
    if accepted:
        link.ledger.accepted = accepted
    link.absorbed = number
    return True
