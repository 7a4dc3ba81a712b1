"""A worker's session with a scheduler, over connections that may break.

It uses the same state machine (`session`) and the same channels as a client. It is simpler than a client's
link, because only one thread uses it at a time and nobody waits for a particular record.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, TypeAlias

from ..._base import limits
from ..._base.protocol_version import RELEASE_FIELD
from ..._protocol import wire
from ..._protocol.session import Session
from ..._transport.search import NOT_LEADING, Search, number
from ...errors import ClusterError

_PLAIN_FRAMES: Final = {"acknowledge": wire.ACKNOWLEDGE, "resend": wire.RESEND, "goodbye": wire.GOODBYE}


class Welcome(NamedTuple):
    """The scheduler accepted the session. `resumed` is true if it already knew the session."""

    resumed: bool


class Interrupted(NamedTuple):
    """The connection was lost and is being re-established."""

    trouble: str


class Ended(NamedTuple):
    """The session has ended. `code` is that of the scheduler's refusal, or empty."""

    code: str
    why: str


class ReceivedRecord(NamedTuple):
    """A received record, with the frame that contains it and its attachments."""

    frame: bytes
    record: wire.Record
    attachments: Sequence[wire.Bytes]


Event: TypeAlias = Welcome | Interrupted | Ended | ReceivedRecord


class _Frame(NamedTuple):
    records: int
    body: bytes
    attachments: Sequence[wire.Bytes]


class WorkerLink:
    """One session. `turn` does all pending work and returns the events that occurred."""

    def __init__(self, search: Search, session: int, hello: Mapping[str, wire.FieldValue]) -> None:
        self.channel = search.channel
        self._search = search
        self.identity = session
        self._session = Session(session, search.policy, time.monotonic_ns())
        self._hello = hello
        #: Frames that the scheduler has not acknowledged, by number.
        self._kept: dict[int, _Frame] = {}
        self._records: list[bytes] = []
        self._size = 0
        self._attachments: list[wire.Bytes] = []
        self._events: list[Event] = []
        self._is_over = False
        self._session.opened(time.monotonic_ns())

    def add(self, record: bytes, attachments: Sequence[wire.Bytes] = ()) -> None:
        """Queue a record. It is sent at the next `turn` at the latest."""
        self._records.append(record)
        self._size += len(record)
        self._attachments += attachments
        if self._size >= limits.FRAME_BYTES or attachments:
            self._close_frame()

    def _close_frame(self) -> None:
        if self._is_over:
            self._records = []
        if not self._records:
            return
        frame = _Frame(len(self._records), b"".join(self._records), self._attachments)
        self._records, self._size, self._attachments = [], 0, []
        self._kept[self._session.last_number + 1] = frame
        size = len(frame.body) + sum(map(len, frame.attachments))
        self._session.frame_closed(size, time.monotonic_ns())
        self._act()

    def turn(self) -> list[Event]:
        """Like `exchange`, and return the events that have occurred."""
        self.exchange()
        events, self._events = self._events, []
        return events

    def exchange(self) -> None:
        """Send queued records, receive frames, and maintain the connection. The events wait for `turn`."""
        self._close_frame()
        channel = self.channel
        try:
            if channel.has_unsent:
                channel.flush()
            for _ in range(limits.FRAMES_PER_TURN_MAX):
                if not channel.is_readable():
                    break
                self._message(*channel.receive())
            session, now = self._session, time.monotonic_ns()
            if channel.is_lost:
                session.connection_lost(now)
                self._act()
                channel.close()
            channel.report_progress(session, now)
            if now >= session.wake_up:
                session.decide(now)
                self._act()
        except (wire.WireError, ClusterError) as error:
            channel.close()
            self._end("malformed", str(error))

    def sleep_limit(self) -> float:
        """The longest time to sleep before the next `turn`, in seconds."""
        if self.channel.has_received():
            return 0.0
        seconds = max(0.0, (self._session.wake_up - time.monotonic_ns()) / 1e9)
        if self._search.is_eager or self._session.phase == "greeting":
            return min(seconds, self._search.sleep_limit(self._session))
        return seconds

    def is_delivered(self) -> bool:
        """Whether the scheduler has acknowledged everything."""
        return self._is_over or not (self._kept or self._records)

    def close(self) -> None:
        """End the session with a goodbye. The scheduler then gives the worker's attempts to others."""
        self._close_frame()
        self._is_over = True
        self._session.close_requested()
        self._act()
        self.channel.close()

    def _message(self, frame: bytes, attachments: Sequence[wire.Bytes]) -> None:
        if frame[:1] == b"\0":
            self._handshake(wire.decode_handshake(frame))
            return
        session, now = self._session, time.monotonic_ns()
        header = wire.decode_frame_header(frame)
        if header.session != session.identity:
            return
        if header.kind == wire.DATA:
            session.data_received(header.number, header.acknowledged, header.epoch, now)
        elif header.kind in (wire.ACKNOWLEDGE, wire.PIECE):
            session.acknowledge_received(header.number, header.acknowledged, header.epoch, now)
        elif header.kind == wire.RESEND:
            session.resend_received(header.number, header.acknowledged, header.epoch, now)
        else:
            session.goodbye_received(header.epoch)
        if ("deliver", None) in session.actions:
            self._split_records(frame, header.records, attachments)
        self._act()

    def _split_records(self, frame: bytes, records: int, attachments: Sequence[wire.Bytes]) -> None:
        offset, used = wire.FRAME_HEADER_BYTES, 0
        for _ in range(records):
            record = wire.decode_record(frame, offset, used)
            own = attachments[used : used + record.attachments]
            used += record.attachments
            self._events.append(ReceivedRecord(frame, record, own))
            offset = record.end

    def _handshake(self, handshake: wire.Handshake) -> None:
        session, now = self._session, time.monotonic_ns()
        if handshake.session != session.identity:
            return
        fields = handshake.fields
        if problem := handshake.mismatch("this backend"):
            self._end("version", problem)
            session.refusal_received(False, now)
        elif handshake.kind == wire.WELCOME:
            self._search.welcomed(fields)
            begun = number(fields, "begun", 0)
            session.welcome_received(handshake.epoch, handshake.received, now, begun)
        elif handshake.kind == wire.REFUSAL and fields.get("code") in NOT_LEADING:
            self._search.turned_away(session, str(fields["code"]), now)
        elif handshake.kind == wire.REFUSAL:
            code = str(fields.get("code", ""))
            if code != "hello":
                words = [str(fields.get(name, "")) for name in ("code", "field", "message")]
                self._end(code, ": ".join(filter(None, words)))
            session.refusal_received(code == "hello", now)
        self._act()

    def _end(self, code: str, why: str) -> None:
        if not self._is_over:
            self._is_over = True
            self._events.append(Ended(code, why))

    def _act(self) -> None:
        """Carry out the actions of the session state machine, in order."""
        session, channel = self._session, self.channel
        actions, session.actions = session.actions, []
        for name, value in actions:
            if name == "transmit":
                frame = self._kept[value]
                channel.send(self._header(wire.DATA, value, frame.records) + frame.body, frame.attachments)
            elif name == "drop":
                while self._kept and (oldest := next(iter(self._kept))) <= value:
                    del self._kept[oldest]
            elif name in _PLAIN_FRAMES:
                channel.send(self._header(_PLAIN_FRAMES[name], value or 0))
            elif name == "hello":
                channel.send(self._greeting())
            elif name == "connect":
                channel = self.channel = self._search.connect()
            elif name == "disconnect":
                channel.close()
            elif name == "established":
                self._events.append(Welcome(value))
            elif name == "interrupted":
                self._events.append(Interrupted(channel.trouble))
            elif name == "ended":
                self._end("", f"the session has ended: {value}")

    def _greeting(self) -> bytes:
        session = self._session
        fields = {**self._hello, **RELEASE_FIELD, **session.hello_fields()}
        return wire.encode_handshake(
            wire.HELLO, session.identity, session.epoch, session.received, wire.encode_fields(fields),
            len(fields), wire.ROLE_WORKER,
        )  # fmt: skip

    def _header(self, kind: int, frame: int = 0, records: int = 0) -> bytes:
        session = self._session
        return wire.encode_frame_header(
            kind, session.identity, session.epoch, session.received, frame, records
        )
