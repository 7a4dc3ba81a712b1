"""Runs the scenarios of the Swift tests for sessions with the Python client's session."""

from __future__ import annotations

import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import client_tasks as tasks
import pytest

from isthmus import Client
from isthmus._protocol.session import MILLISECOND, Session, SessionPolicy

FOLDER = Path(__file__).resolve().parents[3] / "Tests" / "Swift/Transport/SessionCoreTests" / "Scenarios"


class InterruptedLock:
    """A lock that is interrupted as soon as it is acquired, before the `try` block that would release it."""

    def __init__(self, lock: Any) -> None:
        self.lock = lock
        self.is_armed = True

    def acquire(self, blocking: bool = True) -> bool:
        taken: bool = self.lock.acquire(blocking)
        if self.is_armed:
            self.is_armed = False
            raise KeyboardInterrupt
        return taken

    def __getattr__(self, name: str) -> Any:
        return getattr(self.lock, name)

    def __enter__(self) -> None:
        self.lock.acquire()

    def __exit__(self, *_: object) -> None:
        self.lock.release()


def test_an_interrupt_leaves_no_lock_taken(cluster: Client, tmp_path: Path) -> None:
    ledger = cluster._engine.ledger
    gate = tmp_path / "gate"
    future = cluster.submit(tasks.wait_for_file, str(gate))
    ledger.lead_lock = InterruptedLock(ledger.lead_lock)
    with pytest.raises(KeyboardInterrupt):
        future.result(30)
    gate.touch()
    assert not ledger.lead_lock._is_owned()
    ledger.link_lock = InterruptedLock(ledger.link_lock)
    with pytest.raises(KeyboardInterrupt):
        while True:
            cluster.submit(abs, -1)
    assert not ledger.link_lock._is_owned()
    assert cluster.submit(abs, -3).result(30) == 3


def first_line(path: Path) -> str:
    return next(line for line in path.read_text().splitlines() if not line.startswith("#"))


CONNECTING = [path for path in sorted(FOLDER.glob("*.txt")) if "connecting" in first_line(path).split()]

WORDS = {
    "hello": "send hello received={}",
    "goodbye": "send goodbye",
    "acknowledge": "send acknowledge last={}",
    "resend": "send resend {}",
    "transmit": "transmit {}",
    "drop": "drop through {}",
    "ended": "ended {}",
}


def in_words(name: str, value: object) -> str:
    if name == "established":
        return f"established resumed={'true' if value else 'false'}"
    return WORDS.get(name, name).format(value)


class Scenario:
    """Performs the commands of a scenario and records the actions of the session."""

    def __init__(self, line: str) -> None:
        bounds = named(line.split())
        policy = SessionPolicy(
            acknowledge_frames=bounds.get("acknowledge_frames", 64),
            unacknowledged_frames_max=bounds.get("frames_max", 4_096),
            unacknowledged_bytes_max=bounds.get("bytes_max", 1 << 30),
        )
        self.now = 0
        self.session = Session(1, policy, 0)
        self.transcript: list[str] = []

    def perform(self, line: str) -> None:
        self.transcript.append(line)
        verb, *words = line.split()
        values = named(words)
        number = int(words[0]) if words and words[0].isdigit() else 0
        acknowledged, epoch, session, now = (
            values.get("ack", 0),
            values.get("epoch", 1),
            self.session,
            self.now,
        )
        if verb == "wait":
            self.wait(now + number * MILLISECOND)
        elif verb == "open":
            session.opened(now)
        elif verb == "lost":
            session.connection_lost(now)
        elif verb == "welcome":
            received = values.get("received", 0)
            session.welcome_received(epoch, received, now, values.get("begun", 1))
        elif verb == "refusal":
            session.refusal_received("hello" in words, now)
        elif verb == "frame":
            session.frame_closed(number, now)
        elif verb == "data":
            session.data_received(number, acknowledged, epoch, now)
        elif verb == "acknowledge":
            session.acknowledge_received(values.get("last", 0), acknowledged, epoch, now)
        elif verb == "resend":
            session.resend_received(number, acknowledged, epoch, now)
        elif verb == "goodbye":
            session.goodbye_received(epoch)
        elif verb == "close":
            session.close_requested()
        else:
            pytest.fail(f"unknown command: {line}")
        self.note()

    def wait(self, end: int) -> None:
        while True:
            self.now = max(self.now, min(end, self.session.wake_up))
            self.session.decide(self.now)
            self.note()
            if self.session.wake_up > end:
                break
        self.now = end

    def note(self) -> None:
        self.transcript += [f"  {in_words(*action)}" for action in self.session.actions]
        self.session.actions.clear()


def named(words: list[str]) -> dict[str, int]:
    return {name: int(value) for name, _, value in (w.partition("=") for w in words) if value}


def test_there_are_scenarios() -> None:
    assert len(CONNECTING) >= 10


@pytest.mark.parametrize("path", CONNECTING, ids=lambda path: path.stem)
def test_scenario(path: Path) -> None:
    commands, expected = path.read_text().split("\n----\n")
    first, *rest = [line for line in commands.splitlines() if line and not line.startswith("#")]
    scenario = Scenario(first)
    for line in rest:
        scenario.perform(line)
    assert scenario.transcript == expected.splitlines()


def test_the_fast_path_for_frames_is_equivalent() -> None:
    """The only difference is the acknowledgement, which a later frame repeats."""
    told, quick = Session(1, SessionPolicy(), 0), Session(1, SessionPolicy(), 0)
    for session in (told, quick):
        session.opened(0)
        session.decide(0)
        session.welcome_received(1, 0, 0)
        session.frame_closed(100, 0)
        session.actions.clear()
    told.data_received(1, 1, 1, 5)
    assert quick.data_taken(1, 1, 5)
    assert not quick.actions
    assert (quick.received, quick.wake_up) == (told.received, told.wake_up)
    assert (quick.acknowledged, told.acknowledged) == (0, 1)
    # The fast path refuses frames that are out of order, that have another epoch, or that release a large
    # frame.
    assert not quick.data_taken(3, 1, 6)
    assert not quick.data_taken(2, 2, 6)
    quick.frame_closed(1 << 20, 6)
    assert not quick.data_taken(2, 1, 6)
    quick.actions.clear()
    quick.data_received(2, 2, 1, 6)
    assert quick.actions == [("drop", 2), ("deliver", None)]


def interrupt_repeatedly(step: float, call: Callable[[Client, int], object]) -> None:
    """Interrupt `call` after increasing delays, and check each time that the client still works."""
    interrupts, raised = 0, 0

    def interrupt(*_: object) -> None:
        nonlocal interrupts
        interrupts += 1
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGALRM, interrupt)
    try:
        with Client(slots=1) as client:
            for round_ in range(60):
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.001 + step * round_)
                    # Python ignores an interrupt during the finalization of an object, such as a future.
                    while interrupts == round_:
                        call(client, round_)
                except KeyboardInterrupt:
                    raised += 1
                assert client.submit(abs, -3).result(30) == 3
        assert raised > 45
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_round_trip_may_be_interrupted_at_any_moment() -> None:
    """The client continues to return the right results, and no task or outcome is lost."""

    def call(client: Client, number: int) -> None:
        assert client.submit(abs, -number).result(30) == number

    interrupt_repeatedly(0.000013, call)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_submit_may_be_interrupted_at_any_moment() -> None:
    """No task number is skipped or used twice, and no task without a future keeps running."""

    def call(client: Client, _: int) -> None:
        client.submit(abs, -1)
        client.submit(len, bytes(70_000))

    interrupt_repeatedly(0.0005, call)
