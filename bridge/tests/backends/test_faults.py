"""Tasks survive when engines, their workers or backend workers are killed and restarted."""

from __future__ import annotations

import os
import signal
import sys
import time
from functools import partial
from typing import TYPE_CHECKING

import pytest
from backend_engines import FOREIGN, SECONDS, STOPPING
from cluster_kit import eventually
from test_contract import hold, started

import isthmus

if TYPE_CHECKING:
    from pathlib import Path

    from backend_engines import Engine
    from cluster_kit import Cluster

    from isthmus.client import TaskView

LOST_SECONDS = 30
"""The maximum time until the tasks of a killed worker run again, regardless of the engine's own timeouts."""


def test_tasks_survive_a_killed_worker(client: TaskView, engine: Engine, tmp_path: Path) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(4)]
    first = eventually(lambda: len(started(tmp_path)) == 2 and started(tmp_path), "both slots are taken")
    began = time.monotonic()
    if engine.worker == engine.head:
        for pid in first:
            os.kill(pid, signal.SIGKILL)
    else:
        engine.kill(engine.worker)
        engine.start_again(engine.worker)
    (tmp_path / "gate").touch()
    assert not {future.result(SECONDS) for future in futures} & set(first)
    assert time.monotonic() - began < LOST_SECONDS


def test_tasks_wait_for_a_killed_engine(
    client: TaskView, engine: Engine, cluster: Cluster, tmp_path: Path
) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    engine.kill(engine.head)
    eventually(lambda: not cluster.nodes(), "an engine that is away offers nothing")
    (tmp_path / "gate").touch()
    assert not any(future.done() for future in futures)
    engine.restart()
    assert all(engine.is_worker(future.result(SECONDS)) for future in futures)


@pytest.mark.engines(*FOREIGN)
def test_tasks_survive_a_killed_backend_worker(
    client: TaskView, engine: Engine, cluster: Cluster, tmp_path: Path
) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    engine.kill("backend")
    engine.start_again("backend")
    (tmp_path / "gate").touch()
    assert all(engine.is_worker(future.result(SECONDS)) for future in futures)


@pytest.mark.engines(*FOREIGN)
def test_a_terminated_backend_worker_finishes_running_tasks(
    client: TaskView, engine: Engine, cluster: Cluster, tmp_path: Path
) -> None:
    futures = [client.submit(hold(str(tmp_path))) for _ in range(4)]
    first = eventually(lambda: len(started(tmp_path)) == 2 and started(tmp_path), "both slots are taken")
    engine.terminate("backend")
    eventually(lambda: cluster.nodes()[0]["state"] == "draining", "it takes nothing new")
    (tmp_path / "gate").touch()
    assert engine.processes["backend"].wait(SECONDS) == 0
    done = eventually(lambda: [one for one in futures if one.done()][1:] and futures, "what ran has ended")
    assert {future.result(0) for future in done if future.done()} == set(first)
    engine.start_again("backend")
    assert all(future.result(SECONDS) > 0 for future in futures)
    assert len(started(tmp_path)) == 4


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
def test_a_paused_engine_leaves_and_returns(client: TaskView, engine: Engine, cluster: Cluster) -> None:
    # Celery's broker accepts tasks even if no worker answers.
    paused = engine.worker if engine.name == "celery" else engine.head
    engine.kill(paused, signal.SIGSTOP)
    try:
        future = client.submit(abs, -1)
        eventually(lambda: not cluster.nodes(), "the silence is noticed", SECONDS)
    finally:
        engine.kill(paused, signal.SIGCONT)
    assert future.result(SECONDS) == 1


@pytest.mark.engines("dask", "celery")
def test_an_engine_that_is_connected_but_cannot_run_tasks_leaves(
    client: TaskView, engine: Engine, cluster: Cluster
) -> None:
    if engine.name == "dask":
        engine.kill(engine.worker)
        mend = partial(engine.start_again, engine.worker)
    else:
        engine.kill(engine.head, signal.SIGSTOP)
        mend = partial(engine.kill, engine.head, signal.SIGCONT)
    try:
        eventually(lambda: not cluster.nodes(), "the engine leaves", SECONDS)
    finally:
        mend()
    assert client.submit(abs, -1).result(SECONDS) == 1


@pytest.mark.engines("dask")
def test_a_busy_engine_can_grow(client: TaskView, engine: Engine, cluster: Cluster, tmp_path: Path) -> None:
    def has_slots(count: int) -> bool:
        return [node["slots"] for node in cluster.nodes()] == [count]

    eventually(partial(has_slots, 2), "both workers are there")
    futures = [client.options(idempotent=False).submit(hold(str(tmp_path))) for _ in range(3)]
    eventually(lambda: len(started(tmp_path)) == 2, "both slots are taken")
    address = engine.address.replace("dask", "tcp")
    engine.run("third", sys.executable, "-m", "dask", "worker", address, "--nthreads", "1", "--no-dashboard")
    eventually(lambda: len(started(tmp_path)) == 3, "the new slot is used")
    (tmp_path / "gate").touch()
    assert sorted(future.result(SECONDS) for future in futures) == sorted(started(tmp_path))
    engine.kill("third")
    eventually(partial(has_slots, 2), "the engine has its former size")
