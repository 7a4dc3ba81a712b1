"""Tasks survive when engines, their workers or backend workers are killed and restarted."""

from __future__ import annotations

import contextlib
import os
import pickle
import signal
import sys
import time
from functools import partial
from typing import TYPE_CHECKING

import pytest
from backend_engines import FOREIGN, SECONDS, STOPPING
from backend_tasks import hold, started
from kit.cluster import eventually

import isthmus
from isthmus_bridge.backends import base, loading
from isthmus_bridge.tasks.calls import PICKLE

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from backend_engines import Engine
    from kit.cluster import Cluster

    from isthmus.client import TaskView

LOST_SECONDS = 30
"""The maximum time until the tasks of a killed worker run again, regardless of the engine's own timeouts."""


def wait_for_slots(engine: Engine, count: int) -> None:
    eventually(lambda: [node["slots"] for node in engine.nodes()] == [count], f"there are {count} slots")


def test_tasks_survive_a_killed_worker(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(4)]
    first = eventually(lambda: len(started(tmp_path)) == 2 and started(tmp_path), "both slots are taken")
    began = time.monotonic()
    if engine.worker == engine.head:
        for pid in first:
            # A pool ends its other processes when one has died.
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    else:
        engine.kill(engine.worker)
        engine.start_again(engine.worker)
    (tmp_path / "gate").touch()
    assert not {future.result(SECONDS) for future in futures} & set(first)
    assert time.monotonic() - began < LOST_SECONDS


def test_tasks_wait_for_a_killed_engine(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    engine.kill(engine.head)
    eventually(lambda: not engine.nodes(), "an engine that is away offers nothing")
    (tmp_path / "gate").touch()
    assert not any(future.done() for future in futures)
    engine.restart()
    assert all(engine.is_worker(future.result(SECONDS)) for future in futures)
    wait_for_slots(engine, 2)


@pytest.mark.engines(*FOREIGN)
def test_tasks_survive_a_killed_backend_worker(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    engine.kill("backend")
    engine.start_again("backend")
    (tmp_path / "gate").touch()
    assert all(engine.is_worker(future.result(SECONDS)) for future in futures)


@pytest.mark.engines(*FOREIGN)
@pytest.mark.long_cases("ray")
def test_a_terminated_backend_worker_finishes_running_tasks(
    client: TaskView, engine: Engine, tmp_path: Path
) -> None:
    """Taking the waiting tasks back does not interrupt the running ones."""

    def hold_with_default_handlers(held: Callable[[], int]) -> int:
        # Each worker has them between the end of a call and its reply. A signal would lose the outcome.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGUSR1, signal.default_int_handler)
        return held()

    def has_only_running_tasks() -> bool:
        node = engine.nodes()[0]
        return (node["state"], node["running"], node["queued"]) == ("draining", 2, 0)

    held, stops_by_signal = hold(str(tmp_path)), engine.name in ("ray", "celery")
    call = (hold_with_default_handlers, held) if stops_by_signal else (held,)
    futures = [client.submit(*call) for _ in range(4)]
    first = eventually(lambda: len(started(tmp_path)) == 2 and started(tmp_path), "both slots are taken")
    engine.terminate("backend")
    try:
        eventually(lambda: engine.nodes()[0]["state"] == "draining", "it takes nothing new")
        if stops_by_signal:
            eventually(has_only_running_tasks, "the waiting tasks are back")
        (tmp_path / "gate").touch()
        assert engine.processes["backend"].wait(SECONDS) == 0
        eventually(lambda: sum(one.done() for one in futures) == len(started(tmp_path)), "what ran has ended")
        assert {future.result(0) for future in futures if future.done()} >= set(first)
    finally:
        engine.start_again("backend")
    assert all(future.result(SECONDS) > 0 for future in futures)
    assert len(started(tmp_path)) == 4


@pytest.mark.engines("dask")
def test_a_worker_that_joins_later_leaves_out_what_was_taken_back(
    client: TaskView, engine: Engine, tmp_path: Path
) -> None:
    def touch(number: int) -> base.Call:
        arguments = pickle.dumps((os.mkdir, (tmp_path / str(number),), {}))
        return base.Call(base.CallId(1, number, 1), None, (PICKLE, arguments, ()), ())

    def statuses(count: int) -> list[int]:
        found: list[base.Outcome] = []
        while len(found) < count:
            found += eventually(backend.outcomes, "a call ends")
        return [outcome.status for outcome in found]

    with contextlib.closing(loading.load(engine.address)) as backend:
        eventually(lambda: backend.health().is_ready, "the backend is ready")
        # Now it knows that these calls are short, and puts several into a group.
        backend.submit([touch(1)])
        assert statuses(1) == [base.VALUE]
        engine.kill("worker")
        try:
            eventually(lambda: not engine.nodes(), "Dask knows that its workers are gone")
            backend.submit([touch(number) for number in (2, 3, 4, 5)])
            backend.cancel([touch(2).id], running=False)
            assert statuses(1) == [base.CANCELLED]
        finally:
            engine.start_again("worker")
        assert statuses(3) == [base.VALUE] * 3
    assert sorted(path.name for path in tmp_path.iterdir()) == ["1", "3", "4", "5"]
    wait_for_slots(engine, 2)


def test_tasks_wait_for_a_paused_scheduler(client: TaskView, cluster: Cluster) -> None:
    process = cluster.processes["scheduler"]
    process.send_signal(signal.SIGSTOP)
    futures = [client.submit(abs, -number) for number in range(10)]
    process.send_signal(signal.SIGCONT)
    assert [future.result(SECONDS) for future in futures] == list(range(10))


@pytest.mark.engines(*STOPPING)
def test_a_timeout_ends_a_task_that_holds_the_gil(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    def block(path: Path) -> None:
        path.write_text(str(os.getpid()))
        sum(range(10**13))

    with pytest.raises(isthmus.TaskTimeout):
        client.options(timeout=2, grace=0.5).submit(block, tmp_path / "pid").result(SECONDS)
    if engine.name == "dask":
        # The thread was only abandoned.
        os.kill(int((tmp_path / "pid").read_text()), signal.SIGKILL)
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.engines("dask", "ray", "celery")
@pytest.mark.long
def test_a_paused_engine_leaves_and_returns(client: TaskView, engine: Engine) -> None:
    # Celery's broker accepts tasks even if no worker answers.
    paused = engine.worker if engine.name == "celery" else engine.head
    engine.kill(paused, signal.SIGSTOP)
    try:
        future = client.submit(abs, -1)
        eventually(lambda: not engine.nodes(), "the silence is noticed", SECONDS)
    finally:
        engine.kill(paused, signal.SIGCONT)
    assert future.result(SECONDS) == 1


@pytest.mark.engines("dask", "celery")
def test_an_engine_that_is_connected_but_cannot_run_tasks_leaves(client: TaskView, engine: Engine) -> None:
    if engine.name == "dask":
        engine.kill(engine.worker)
        mend = partial(engine.start_again, engine.worker)
    else:
        engine.kill(engine.head, signal.SIGSTOP)
        mend = partial(engine.kill, engine.head, signal.SIGCONT)
    try:
        eventually(lambda: not engine.nodes(), "the engine leaves", SECONDS)
    finally:
        mend()
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.engines("dask")
def test_a_busy_engine_can_grow(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    wait_for_slots(engine, 2)
    futures = [client.options(idempotent=False).submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    address = engine.address.replace("dask", "tcp")
    engine.run("third", sys.executable, "-m", "dask", "worker", address, "--nthreads", "1", "--no-dashboard")
    eventually(lambda: len(started(tmp_path)) == 3, "the new slot is used")
    (tmp_path / "gate").touch()
    assert sorted(future.result(SECONDS) for future in futures) == sorted(started(tmp_path))
    engine.kill("third")
    wait_for_slots(engine, 2)
