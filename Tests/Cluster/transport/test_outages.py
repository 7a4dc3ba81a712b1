"""Clients that are stopped, schedulers that do not return, and half-open connections."""

from __future__ import annotations

import json
import logging
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cluster_tasks as tasks
import pytest
from kit.cluster import SUPPORT, Cluster, eventually
from kit.ports import free_port
from kit.proxy import Proxy
from kit.state import line_count

import isthmus

PROGRAM = SUPPORT / "client_program.py"


class Program:
    """A client program that can be paused."""

    def __init__(self, address: str, trace: Path, count: int, **options: Any) -> None:
        self.process = subprocess.Popen(
            [sys.executable, str(PROGRAM), address, str(trace), str(count), json.dumps(options)],
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self.process.stdout is not None
        assert self.process.stdout.readline() == "submitted\n"

    def pause(self, seconds: float) -> None:
        self.process.send_signal(signal.SIGSTOP)
        # The duration of the pause is the subject of the test.
        threading.Event().wait(seconds)
        self.process.send_signal(signal.SIGCONT)

    def ending(self) -> dict[str, Any]:
        output, _ = self.process.communicate(timeout=90)
        ended: dict[str, Any] = json.loads(output)
        return ended

    def stop(self) -> None:
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGCONT)
            self.process.kill()
            self.process.wait()


@pytest.fixture
def remote(cluster: Cluster) -> tuple[str, Path]:
    """The address and keys of a scheduler on TCP with a worker and a short lease for clients."""
    keys = cluster.make_keys()
    address = f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys), "--client-lease", "3")
    cluster.worker(slots=2)
    return address, keys


def numbers(trace: Path) -> list[int]:
    return sorted(map(int, trace.read_text().split()))


@pytest.mark.parametrize("kind", ["ipc", "embedded"])
def test_a_paused_local_client_keeps_its_session(cluster: Cluster, tmp_path: Path, kind: str) -> None:
    if kind == "ipc":
        cluster.scheduler("--client-lease", "3")
        cluster.worker(slots=2)
    trace = tmp_path / "trace"
    program = Program(cluster.address if kind == "ipc" else "", trace, 400)
    try:
        program.pause(6)
        assert program.ending() == {"values": 400, "errors": []}
    finally:
        program.stop()
    assert numbers(trace) == list(range(400))


def test_a_client_over_tcp_can_request_a_lease(remote: tuple[str, Path], tmp_path: Path) -> None:
    address, keys = remote
    key = str(keys / "client.key")
    patient = Program(address, tmp_path / "patient", 300, keys=key, lease=60)
    # This is more than can end before the client is stopped, even if the machine is busy.
    other = Program(address, tmp_path / "other", 5_000, keys=key)
    try:
        patient.process.send_signal(signal.SIGSTOP)
        other.pause(6)
        patient.process.send_signal(signal.SIGCONT)
        lost = other.ending()["errors"]
        assert lost
        assert all(name == "SessionLost" for name, _ in lost)
        assert all("longer than the lease" in words for _, words in lost)
        assert patient.ending() == {"values": 300, "errors": []}
    finally:
        patient.stop()
        other.stop()
    assert numbers(tmp_path / "patient") == list(range(300))


def test_tasks_of_a_killed_client_are_dropped_soon(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler("--client-lease", "3")
    cluster.worker()
    program = Program(cluster.address, tmp_path / "trace", 10_000)
    program.process.kill()
    program.process.wait()
    eventually(lambda: cluster.listing("status")["tasks"]["unfinished"] == 0, "its tasks are dropped", 20)


def test_futures_fail_if_the_scheduler_does_not_return(
    cluster: Cluster, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    cluster.scheduler()
    cluster.worker()
    began = time.monotonic()
    with caplog.at_level(logging.WARNING, "isthmus"):
        client = cluster.client(reconnect_timeout=3)
        with client:
            running = client.submit(tasks.sleep_then, 60, 1)
            waiting = client.submit(tasks.sleep_then, 0, 2)
            eventually(running.running, "the task runs")
            eventually(lambda: client._engine.ledger.accepted >= 2, "both are accepted")
            cluster.kill("scheduler")
            unsent = eventually(lambda: unsent_task(client), "the loss is noticed")
        # The end of `with` waits for unfinished tasks, but not after the timeout.
        assert time.monotonic() - began < 40
    known = [
        (running, "a worker had started it", True),
        (waiting, "the scheduler had accepted it", True),
        (unsent, "it has not run", False),
    ]
    for future, words, may_have_run in known:
        error = future.exception(0)
        assert isinstance(error, isthmus.SessionLost)
        assert (error.code, error.may_have_run) == ("unreachable", may_have_run)
        assert "reconnect_timeout" in str(error)
        assert words in str(error)
    warnings = [record.getMessage() for record in caplog.records if record.name == "isthmus"]
    assert len(warnings) == 1
    assert "trying for 3 s" in warnings[0]
    cluster.expected_dead.add("worker")


def test_the_error_after_a_regular_stop_of_the_scheduler(cluster: Cluster) -> None:
    scheduler = cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    running = client.submit(tasks.sleep_then, 60, 1)
    eventually(running.running, "the task runs")
    cluster.expected_dead |= {"scheduler", "worker"}
    scheduler.terminate()
    error = running.exception(30)
    assert isinstance(error, isthmus.SessionLost)
    assert (error.code, error.may_have_run) == ("closed", True)
    assert "was stopped" in str(error)
    assert "a worker had started it" in str(error)
    assert "1 unfinished task is lost" in str(error)


def unsent_task(client: isthmus.Client) -> isthmus.Future[Any] | None:
    """A task that is submitted after the connection was lost.

    None if the client has not noticed the loss yet.
    """
    if client._engine.link.session.phase == "established":
        return None
    return client.submit(tasks.double, 3)


def test_a_client_waits_for_a_paused_scheduler(
    cluster: Cluster, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    scheduler = cluster.scheduler()
    cluster.worker(slots=2)
    trace = tmp_path / "trace"
    with caplog.at_level(logging.WARNING, "isthmus"), cluster.client(reconnect_timeout=30) as client:
        futures = [client.submit(tasks.append, str(trace), str(n)) for n in range(200)]
        scheduler.send_signal(signal.SIGSTOP)
        threading.Event().wait(8)
        scheduler.send_signal(signal.SIGCONT)
        assert [future.result(60) for future in futures] == [str(n) for n in range(200)]
    assert numbers(trace) == list(range(200))


class HalfOpenProxy(Proxy):
    """Can discard all data in one direction without closing the connection."""

    swallows_answers = threading.Event()
    swallows_questions = threading.Event()

    def pump(self, source: Any, sink: Any) -> None:
        goes_out = sink.getpeername()[1] == self.target_port
        swallows = self.swallows_questions if goes_out else self.swallows_answers
        try:
            while data := source.recv(65_536):
                if not swallows.is_set():
                    sink.sendall(data)
        except OSError:
            return


@pytest.fixture(params=["questions", "answers"])
def half_open(request: pytest.FixtureRequest) -> Iterator[threading.Event]:
    swallows: threading.Event = getattr(HalfOpenProxy, f"swallows_{request.param}")
    yield swallows
    swallows.clear()


def test_a_half_open_link_neither_loses_nor_repeats_tasks(
    cluster: Cluster, half_open: threading.Event, tmp_path: Path
) -> None:
    keys = cluster.make_keys()
    port = free_port()
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
    cluster.worker(slots=2)
    proxy = HalfOpenProxy(port)
    trace = tmp_path / "trace"
    try:
        with isthmus.Client(f"tcp://127.0.0.1:{proxy.port}", keys=keys / "client.key") as client:
            futures = [client.submit(tasks.slow_append, str(trace), str(n), 0.01) for n in range(1_000)]
            eventually(lambda: trace.exists() and line_count(trace) >= 50, "progress")
            half_open.set()
            # This is longer than the client accepts silence, and shorter than its lease.
            threading.Event().wait(9)
            half_open.clear()
            assert [future.result(60) for future in futures] == [str(n) for n in range(1_000)]
    finally:
        proxy.close()
    assert numbers(trace) == list(range(1_000))
