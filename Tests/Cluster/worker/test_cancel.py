"""Cancelled tasks and tasks that exceed their timeout always end, and their slots become free."""

from __future__ import annotations

from concurrent.futures import CancelledError
from typing import TYPE_CHECKING, Any

import cluster_tasks as tasks
import pytest
from kit.cluster import eventually, is_alive

import isthmus

if TYPE_CHECKING:
    from pathlib import Path

    from kit.cluster import Cluster

STUBBORN = [tasks.swallow_everything, tasks.derive_a_key, tasks.add_holding_the_gil]


def running(future: isthmus.Future[Any], trace: Path) -> int:
    """Wait until the task runs, and return the process ID of its executor."""
    text = eventually(lambda: trace.exists() and trace.read_text(), "the task runs")
    eventually(future.running, "the client knows that it runs")
    return int(text.split()[0])


@pytest.mark.parametrize("task", STUBBORN)
def test_a_task_that_does_not_stop_is_killed_after_its_grace(
    cluster: Cluster, tmp_path: Path, task: Any
) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    trace = tmp_path / "trace"
    future = client.options(grace=0.3).submit(task, str(trace))
    behind = client.submit(tasks.double, 21)
    executor = running(future, trace)
    assert is_alive(executor)
    future.cancel(running=True)
    with pytest.raises(CancelledError):
        future.result(30)
    assert behind.result(30) == 42
    assert client.submit(tasks.pid).result(30) != executor
    eventually(lambda: not is_alive(executor), "the executor is gone")
    # The task ran only once, and the other task was not affected.
    assert trace.read_text().count("\n") == 1
    assert behind.outcome.attempt == 1


@pytest.mark.parametrize("task", STUBBORN)
@pytest.mark.timing
def test_a_task_that_ignores_its_timeout_is_killed_after_its_grace(
    cluster: Cluster, tmp_path: Path, task: Any
) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    trace = tmp_path / "trace"
    # This also imports the module of the task, which could use up the timeout.
    executor = client.submit(tasks.pid).result(30)
    future = client.options(timeout=0.3, grace=0.3).submit(task, str(trace))
    with pytest.raises(isthmus.TaskTimeout):
        future.result(30)
    assert client.submit(tasks.pid).result(30) != executor
    assert trace.read_text() == f"{executor}\n"


def test_a_task_that_cleans_up_keeps_its_executor(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    trace = tmp_path / "trace"
    future = client.options(grace=30).submit(tasks.tidy_up, str(trace))
    executor = running(future, trace)
    future.cancel(running=True)
    with pytest.raises(CancelledError):
        future.result(30)
    assert client.submit(tasks.pid).result(30) == executor
    assert trace.read_text().splitlines()[1:] == ["tidied up"]
