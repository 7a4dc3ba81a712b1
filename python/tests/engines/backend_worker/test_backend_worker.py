"""The protocol between a worker that uses another engine and the scheduler, without sockets or an engine."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Any

import pytest
from kit.cluster import eventually

from isthmus._engines.backend_worker import limits
from isthmus._engines.backend_worker.channel import SchedulerChannel
from isthmus._protocol import attempt_records as records
from isthmus._protocol import wire
from isthmus._transport.search import Search
from isthmus.errors import ClusterError
from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import Call, CallId, Health, Outcome
from isthmus_bridge.backends.driver import Cancel

CLIENT = 7
ARGUMENTS = wire.payload(wire.PICKLE, b"arguments")[0]
READY = Health(is_ready=True)
AWAY = Health(is_ready=False)
DRAINING = wire.encode_fields({"draining": True})


class Scheduler:
    """A scheduler that answers immediately, as a `Channel`."""

    address = "ipc:///nowhere"
    descriptor = -1
    signals_once = has_unsent = is_lost = is_key_refused = False
    trouble = ""

    def __init__(self, refusal: dict[str, wire.FieldValue] | None = None) -> None:
        self.refusal = refusal
        self.hellos: list[wire.Handshake] = []
        self.heard: list[tuple[int, Any]] = []
        self.has_left = False
        self.confirms_drain = True
        self._received = self._sent = 0
        self._inbox: list[tuple[bytes, list[wire.Bytes]]] = []

    def open(self) -> None:
        self.has_left = False

    def close(self) -> None:
        self._inbox.clear()

    def is_readable(self) -> bool:
        return bool(self._inbox)

    has_received = is_readable

    def report_progress(self, session, now):
        pass

    def receive(self) -> tuple[bytes, list[wire.Bytes]]:
        return self._inbox.pop(0)

    def send(self, frame: bytes, attachments: Sequence[wire.Bytes] = ()) -> None:
        if frame[0] == 0:
            self._answer(wire.decode_handshake(frame))
            return
        header = wire.decode_frame_header(frame)
        self.has_left = header.kind == wire.GOODBYE
        if header.kind != wire.DATA:
            return
        self._received, offset, used = header.number, wire.FRAME_HEADER_BYTES, 0
        for _ in range(header.records):
            record = wire.decode_record(frame, offset, used)
            self.heard.append((record.type, self._read(frame, record)))
            offset, used = record.end, used + record.attachments
            if record.type == wire.REPORT and self.confirms_drain and DRAINING in frame:
                self.confirm_drain()
        self._frame(wire.ACKNOWLEDGE, 0, b"", 0)

    def _answer(self, hello: wire.Handshake) -> None:
        self.hellos.append(hello)
        kind = wire.WELCOME if self.refusal is None else wire.REFUSAL
        fields = self.refusal or {"begun": 1}
        said = wire.encode_handshake(kind, hello.session, 1, 0, wire.encode_fields(fields), len(fields), 5)
        self._sent = self._received = 0
        self._inbox.append((said, []))

    @staticmethod
    def _read(frame: bytes, record: wire.Record) -> Any:
        if record.type == wire.FINISHED and record.flags & 1:
            return "the value is held"
        if record.type == wire.FINISHED:
            return wire.decode_outcome_head(frame, record.start)[0]
        if record.type == wire.REPORT:
            return None
        return wire.decode_attempts(frame, record)

    def _frame(self, kind: int, number: int, body: bytes, count: int) -> None:
        session = self.hellos[-1].session
        head = wire.encode_frame_header(kind, session, 1, self._received, number, count)
        self._inbox.append((head + body, []))

    def say(self, *said: bytes) -> None:
        self._sent += 1
        self._frame(wire.DATA, self._sent, b"".join(said), len(said))

    def confirm_drain(self) -> None:
        self.say(wire.record(wire.DRAIN, b"", flags=wire.CONFIRMS_DRAIN))

    def assign(
        self, sequence: int, *values: bytes, attempt: int = 1, function: int = 0, rank: int = 0, kind: int = 1
    ) -> None:
        head = struct.pack(
            "<QQIIBBBbIII", CLIENT, sequence, attempt, function, kind, 1, 0, rank, 0, 500, len(values)
        )
        self.say(wire.record(wire.ASSIGN, head + ARGUMENTS + b"".join(values)))

    def take(self, kind: int) -> list[Any]:
        """The records of this kind since the last call."""
        found = [value for type_, value in self.heard if type_ == kind]
        self.heard = [one for one in self.heard if one[0] != kind]
        return found


@pytest.fixture
def scheduler() -> Scheduler:
    return Scheduler()


def searching(*channels: Any) -> Search:
    return Search(channels)


@pytest.fixture
def channel(scheduler: Scheduler) -> SchedulerChannel:
    """The channel of a worker that has joined with two slots."""
    channel = SchedulerChannel(lambda: searching(scheduler), {"backend": "ray"})
    channel.tell(READY, 2, {})
    assert work(channel) == []
    return channel


def work(channel: SchedulerChannel, room: int = 10) -> list[Any]:
    """Everything that the backend is now asked to do."""
    found: list[Any] = []
    for _ in range(5):
        found += channel.next(room - sum(isinstance(one, Call) for one in found), 0.0) or ()
    return found


def name(sequence: int, attempt: int = 1) -> CallId:
    return CallId(CLIENT, sequence, attempt)


def test_worker_joins_and_leaves_with_its_engine(scheduler: Scheduler) -> None:
    channel = SchedulerChannel(lambda: searching(scheduler), {"backend": "ray"})
    channel.tell(AWAY, 0, {})
    assert work(channel) == []
    assert not scheduler.hellos
    channel.tell(READY, 5_000, {})
    work(channel)
    hello = scheduler.hellos[0]
    assert hello.role == wire.ROLE_WORKER
    assert (hello.fields["backend"], hello.fields["slots"]) == ("ray", limits.SLOTS_PER_WORKER_MAX)
    scheduler.assign(1)
    assert work(channel, 0) == []
    channel.tell(AWAY, 0, {})
    work(channel)
    assert scheduler.take(wire.RETURNED) == [[name(1)]]
    assert scheduler.has_left
    channel.tell(READY, 2, {})
    work(channel)
    again = scheduler.hellos[1]
    assert again.session != hello.session
    assert again.fields["life"] == hello.fields["life"]


def test_an_engine_goes_on_from_a_standby_to_the_leader() -> None:
    standby, leader = Scheduler({"code": "standby"}), Scheduler()
    channel = SchedulerChannel(lambda: searching(standby, leader), {"backend": "ray"})
    channel.tell(READY, 1, {})

    def hellos() -> object:
        channel.next(1, 0.01)
        return leader.hellos

    eventually(hellos, "the engine greets the leader")
    assert [hello.session for hello in leader.hellos] == [standby.hellos[0].session]


def test_calls_wait_until_the_engine_has_room(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    for sequence in (1, 2, 3):
        scheduler.assign(sequence, rank=sequence // 3)
    assert [call.id.sequence for call in work(channel, 2)] == [3, 1]
    scheduler.say(records.attempts(wire.RETRACT, [name(1), name(2)]))
    assert work(channel, 0) == [Cancel((name(1),), running=False)]
    assert scheduler.take(wire.RETURNED) == [[name(2)]]
    channel.report([Outcome(name(1), base.CANCELLED, base.CLIENT_REQUEST), Outcome(name(3), base.VALUE)])
    work(channel)
    assert scheduler.take(wire.RETURNED) == [[name(1)]]
    assert [(head.sequence, head.status) for head in scheduler.take(wire.FINISHED)] == [(3, base.VALUE)]


def test_stopped_calls_end_as_cancelled(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    scheduler.assign(1)
    scheduler.assign(2)
    assert len(work(channel, 1)) == 1
    scheduler.say(records.attempts(wire.STOP, [name(1), name(2)]))
    assert work(channel, 0) == [Cancel((name(1),), running=True)]
    channel.report([Outcome(name(1), base.CANCELLED, base.CLIENT_REQUEST)])
    work(channel)
    heads = scheduler.take(wire.FINISHED)
    assert [(head.sequence, head.status) for head in heads] == [(2, base.CANCELLED), (1, base.CANCELLED)]


def test_calls_that_the_engine_gives_back(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    for sequence in (1, 2, 3):
        scheduler.assign(sequence)
    work(channel)
    back = Outcome(name(1), base.LOST, base.WORKER_LOST, is_given_back=True, may_have_run=False)
    crashed = back._replace(id=name(2), reason=base.EXECUTOR_CRASHED, may_have_run=True)
    channel.report([back, crashed, back._replace(id=name(3), reason=base.UNSERVABLE)])
    work(channel)
    assert scheduler.take(wire.RETURNED) == [[name(1)]]
    assert [(head.sequence, head.reason) for head in scheduler.take(wire.FINISHED)] == [
        (2, base.EXECUTOR_CRASHED),
        (3, base.UNSERVABLE),
    ]


def test_references_to_functions_and_values(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    digest, payload = b"d" * 16, wire.payload(wire.NEUTRAL, b"function")[0]
    scheduler.say(wire.record(wire.FUNCTION, struct.pack("<QIBBH16s", CLIENT, 5, 1, 0, 0, digest) + payload))
    value = wire.payload(wire.PICKLE, b"value")[0]
    scheduler.say(wire.record(wire.VALUE, struct.pack("<QQ", CLIENT, 4) + value))
    reference = struct.pack("<BBHIQQQQ", wire.PICKLE, wire.FORM_REFERENCE, 0, 32, 1, CLIENT, 4, 5)
    scheduler.assign(6, reference, function=5)
    (call,) = work(channel)
    assert call.function == (digest, (wire.NEUTRAL, b"function", ()))
    assert [bytes(one[1]) for one in call.values] == [b"value"]
    scheduler.say(wire.record(wire.FORGET_VALUES, struct.pack("<IIQQ", 1, 0, CLIENT, 4)))
    scheduler.assign(7, reference, function=5)
    scheduler.assign(8, function=9)
    assert work(channel) == []
    assert [(one.sequence, one.reason) for one in scheduler.take(wire.FINISHED)] == [
        (7, wire.REASONS.index("malformed")),
        (8, wire.REASONS.index("malformed")),
    ]


def test_values_that_the_engine_keeps(
    channel: SchedulerChannel, scheduler: Scheduler, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "MADE_VALUES_BYTES_MAX", 10)

    def made(sequence: int, value: bytes) -> list[Any]:
        scheduler.assign(sequence)
        work(channel)
        parts = ((0, wire.PICKLE, value, ()),)
        channel.report([Outcome(name(sequence), base.VALUE, parts=parts, kept=f"value {sequence}")])
        work(channel)
        return scheduler.take(wire.FINISHED)

    def forget(sequence: int) -> None:
        scheduler.say(wire.record(wire.FORGET_VALUES, struct.pack("<IIQQ", 1, 0, CLIENT, sequence)))

    assert made(1, b"12345678") == ["the value is held"]
    reference = struct.pack("<BBHIQQQQ", wire.PICKLE, wire.FORM_REFERENCE, 0, 32, 1, CLIENT, 1, 8)
    scheduler.assign(2, wire.payload(wire.PICKLE, b"sent")[0], reference)
    (call,) = work(channel)
    assert [bytes(value[1]) for value in call.values] == [b"sent", b"12345678"]
    assert call.kept == (None, "value 1")
    # There is no room for a second value until the first one is forgotten.
    assert made(3, b"12345678") != ["the value is held"]
    forget(1)
    assert made(4, b"12345678") == ["the value is held"]


def test_an_attempt_that_follows_another_is_returned(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    head = struct.pack("<QQIIBBBbIII", CLIENT, 2, 1, 0, 1, 1, 0, 0, 0, 0, 1) + struct.pack("<QII", 1, 1, 0)
    nothing = struct.pack("<BBHI", wire.RAW, wire.FORM_NOTHING, 0, 0)
    scheduler.say(wire.record(wire.ASSIGN, head + ARGUMENTS + nothing, flags=4))
    assert work(channel) == []
    assert scheduler.take(wire.RETURNED) == [[name(2)]]


def test_calls_of_a_closed_session_are_stopped(channel: SchedulerChannel, scheduler: Scheduler) -> None:
    scheduler.assign(1)
    scheduler.assign(2)
    work(channel, 1)
    scheduler.say(wire.record(wire.FORGET_SESSION, struct.pack("<Q", CLIENT)))
    assert work(channel) == [Cancel((name(1),), running=True)]
    channel.report([Outcome(name(1), base.CANCELLED, base.CLIENT_REQUEST)])
    work(channel)
    assert not scheduler.take(wire.FINISHED)


def test_a_drain_returns_waiting_calls_and_finishes_the_others(
    channel: SchedulerChannel, scheduler: Scheduler
) -> None:
    scheduler.assign(1)
    scheduler.assign(2)
    work(channel, 1)
    scheduler.say(wire.record(wire.DRAIN, b""))
    assert work(channel) == [Cancel((name(1),), running=False)]
    assert scheduler.take(wire.RETURNED) == [[name(2)]]
    scheduler.assign(3)
    assert work(channel) == []
    assert scheduler.take(wire.RETURNED) == [[name(3)]]
    assert not scheduler.has_left
    channel.report([Outcome(name(1), base.VALUE)])
    work(channel)
    assert len(scheduler.take(wire.FINISHED)) == 1
    assert scheduler.has_left
    assert channel.next(1, 0.0) is None


def test_an_attempt_that_comes_after_the_acknowledgement_of_a_drain_is_returned(
    channel: SchedulerChannel, scheduler: Scheduler
) -> None:
    scheduler.confirms_drain = False
    channel.tell(AWAY, 0, {})
    assert work(channel) == work(channel) == []
    assert not scheduler.has_left
    scheduler.assign(1)
    scheduler.confirm_drain()
    assert work(channel) == work(channel) == []
    assert scheduler.take(wire.RETURNED) == [[name(1)]]
    assert scheduler.has_left
    assert not channel.is_dismissed


def test_a_refusal_is_reported() -> None:
    scheduler = Scheduler({"code": "limit", "field": "slots", "message": "at most 1,024 slots"})
    channel = SchedulerChannel(lambda: searching(scheduler), {"backend": "ray"})
    channel.tell(READY, 2, {})
    with pytest.raises(ClusterError, match="limit: slots: at most 1,024 slots"):
        work(channel)


def test_attempts_on_their_way_are_returned_when_the_engine_is_lost(
    scheduler: Scheduler, channel: SchedulerChannel
) -> None:
    scheduler.assign(1)
    channel.tell(AWAY, 0, {})
    assert work(channel) == []
    assert scheduler.take(wire.RETURNED) == [[name(1)]]


@pytest.mark.parametrize("between", [READY, AWAY])
def test_a_busy_engine_announces_new_slots_and_keeps_its_calls(between: Health) -> None:
    old, new = Scheduler(), Scheduler()
    channel = SchedulerChannel([searching(new), searching(old)].pop, {"backend": "ray"})
    channel.tell(READY, 1, {})
    work(channel)
    old.assign(1)
    old.assign(2)
    work(channel, 1)
    channel.tell(between, 1, {})
    assert work(channel, 0) == []
    channel.tell(READY, 3, {"gpu": 1})
    assert work(channel, 0) == []
    assert (new.hellos[0].fields["slots"], new.hellos[0].fields["resource.gpu"]) == (3, 1000)
    assert old.take(wire.RETURNED) == [[name(2)]]
    assert not old.has_left
    new.assign(2, attempt=2)
    work(channel)
    channel.report([Outcome(name(2, 2), base.VALUE), Outcome(name(1), base.VALUE)])
    work(channel)
    assert [[head.sequence for head in one.take(wire.FINISHED)] for one in (old, new)] == [[1], [2]]
    assert (old.has_left, new.has_left) == (True, False)
