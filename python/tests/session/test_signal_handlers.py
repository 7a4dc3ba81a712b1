"""Signal handlers that wait for tasks while the interrupted thread is also waiting."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import client_tasks as tasks
import pytest
from client_support import eventually

from isthmus import Client, Future

WAIT = 30.0


class Signals:
    """Runs functions in the handler of a real signal."""

    def __init__(self) -> None:
        self._actions: list[Callable[[], None]] = []
        self._senders: list[threading.Thread] = []
        self._before = signal.signal(signal.SIGUSR1, lambda *_: self._handle())

    def _handle(self) -> None:
        if self._actions:
            self._actions.pop()()

    def interrupt(self, condition: Callable[[], Any], action: Callable[[], None]) -> None:
        """Run `action` in a signal handler once `condition` is true.

        Repeats it if the client refuses to wait.
        """
        ended = threading.Event()

        def attempt() -> None:
            try:
                action()
            except RuntimeError:
                # The client refuses to wait if the handler has interrupted one of its steps.
                self._actions.append(attempt)
                return
            except BaseException:
                ended.set()
                raise
            ended.set()

        def until_ended() -> None:
            eventually(condition, "the moment of the signal")
            self._actions.append(attempt)
            # An action that has begun may still be refused, and then needs another signal.
            while not ended.is_set():
                if attempt in self._actions:
                    os.kill(os.getpid(), signal.SIGUSR1)
                ended.wait(0.01)

        self._senders.append(threading.Thread(target=until_ended))
        self._senders[-1].start()

    def stop(self) -> None:
        """Restore the previous handler."""
        for sender in self._senders:
            sender.join()
        signal.signal(signal.SIGUSR1, self._before)


@pytest.fixture
def signals() -> Iterator[Signals]:
    made = Signals()
    yield made
    made.stop()


def test_a_handler_waits_while_its_thread_waits(client: Client, tmp_path: Path, signals: Signals) -> None:
    gate = tmp_path / "gate"
    got = []

    def act() -> None:
        # Only this frame can drive the client, because the interrupted frame continues only after the
        # handler.
        got.append(client.submit(pow, 2, 5).result(WAIT))
        got.append(list(client.map(abs, range(-3, 0))))
        gate.touch()

    pending = client.submit(tasks.wait_for_file, str(gate), 7)
    signals.interrupt(lambda: client._engine.lead.is_taken, act)
    assert pending.result(WAIT) == 7
    assert got == [32, [3, 2, 1]]


def test_a_wait_ends_if_a_handler_receives_its_result(
    client: Client, tmp_path: Path, signals: Signals
) -> None:
    gate = tmp_path / "gate"
    pending = client.submit(tasks.wait_for_file, str(gate), 7)

    def act() -> None:
        client.submit(abs, -1).result(WAIT)
        gate.touch()
        assert pending.result(WAIT) == 7
        acted.set()

    acted = threading.Event()
    signals.interrupt(lambda: client._engine.lead.is_taken, act)
    # The end of the handler does not end the sleep of the interrupted frame. Something has to wake it.
    assert pending.result(WAIT) == 7
    assert acted.is_set()


def test_a_handler_waits_while_another_thread_leads(client: Client, tmp_path: Path, signals: Signals) -> None:
    gate = tmp_path / "gate"
    got = []
    pending = client.submit(tasks.wait_for_file, str(gate), 7)
    leader = threading.Thread(target=pending.result)
    leader.start()
    lead = client._engine.lead
    eventually(lambda: lead.is_taken, "the other thread leads")

    def act() -> None:
        got.append(client.submit(pow, 2, 5).result(WAIT))
        gate.touch()

    signals.interrupt(lambda: lead.followers, act)
    assert pending.result(WAIT) == 7
    assert got == [32]
    leader.join()


def test_a_handler_interrupts_a_handler(client: Client, tmp_path: Path, signals: Signals) -> None:
    gate = tmp_path / "gate"
    lead = client._engine.lead
    got: list[int] = []

    def first() -> None:
        got.append(client.submit(pow, 2, 6).result(WAIT))
        count = lead.count
        signals.interrupt(lambda: lead.count > count, second)
        got.append(pending.result(WAIT))

    def second() -> None:
        got.append(client.submit(pow, 2, 5).result(WAIT))
        gate.touch()

    pending = client.submit(tasks.wait_for_file, str(gate), 7)
    signals.interrupt(lambda: lead.is_taken, first)
    assert pending.result(WAIT) == 7
    assert got == [64, 32, 7]


@pytest.mark.parametrize("seen", [False, True])
@pytest.mark.parametrize("where", ["link", "outbox"])
def test_a_wait_that_cannot_end_is_refused(
    client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, where: str, seen: bool
) -> None:
    """The interrupted step holds a lock that the wait needs, and continues only after the handler."""
    gate = tmp_path / "gate"
    pending = client.submit(tasks.wait_for_file, str(gate), 7)
    engine = client._engine
    # After the first large value, each wait immediately requests its own value.
    monkeypatch.setattr(engine.ledger, "has_unfetched", seen)
    before = signal.signal(signal.SIGUSR1, lambda *_: pending.result())
    try:
        with (
            engine.ledger.link_lock if where == "link" else engine.outbox.lock,
            pytest.raises(RuntimeError, match="signal handler"),
        ):
            signal.raise_signal(signal.SIGUSR1)
    finally:
        signal.signal(signal.SIGUSR1, before)
    gate.touch()
    assert pending.result(WAIT) == 7


def test_signals_at_any_moment(client: Client) -> None:
    """Each wait in a handler returns the value or is refused, and the interrupted call continues."""
    outcomes = []
    futures: list[Future[int]] = []

    def act(*_: object) -> None:
        try:
            outcomes.append(futures.pop().result(WAIT) if futures else 8)
        except RuntimeError:
            outcomes.append(None)

    before = signal.signal(signal.SIGUSR1, act)
    stop = threading.Event()

    def interrupt() -> None:
        while not stop.wait(0.001):
            os.kill(os.getpid(), signal.SIGUSR1)

    sender = threading.Thread(target=interrupt)
    sender.start()
    try:
        number, deadline = 0, time.monotonic() + WAIT
        # The sender may get no turn during the first calls.
        while number < 500 or (8 not in outcomes and time.monotonic() < deadline):
            number += 1
            futures.append(client.submit(pow, 2, 3))
            assert client.submit(abs, -number).result(WAIT) == number
    finally:
        stop.set()
        sender.join()
        signal.signal(signal.SIGUSR1, before)
    assert 8 in outcomes
    assert set(outcomes) <= {8, None}
