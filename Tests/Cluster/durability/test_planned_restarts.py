"""A planned restart of the scheduler is never worse than a crash, so each test runs with both signals."""

from __future__ import annotations

import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import gap_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, Cluster, eventually
from kit.ports import free_port
from kit.state import lines

import isthmus
from isthmus._base import limits

both_signals = pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=lambda how: how.name)


def stop(cluster: Cluster, how: signal.Signals) -> None:
    cluster.processes["scheduler"].send_signal(how)
    cluster.processes["scheduler"].wait(DEADLINE_SECONDS)


@both_signals
@pytest.mark.parametrize("transport", ["ipc", pytest.param("tcp", marks=pytest.mark.long)])
def test_tasks_that_first_need_the_scheduler_in_the_gap_go_on(cluster, transport, how):
    folder, address, key = cluster.directory, None, ()
    options = ("--state", str(folder / "state"), "--worker-lease", "30")
    if transport == "tcp":
        address, keys = f"tcp://127.0.0.1:{free_port()}", str(cluster.make_keys())
        options, key = (*options, "--listen", address, "--keys", keys), ("--keys", keys)
    names = [*gap_tasks.CALLS, "swift", "stream", "actor"]
    cluster.scheduler(*options)
    cluster.worker("--swift", str(RELEASE / "TestFunctions"), *key, slots=len(names), address=address)
    client = cluster.client()
    total = client.actor(gap_tasks.Total, str(folder), restarts=1)
    assert total.add(5).result(DEADLINE_SECONDS) == 5
    assert isinstance(total.crash().exception(DEADLINE_SECONDS), isthmus.TaskLost)
    jobs = [client.enqueue(gap_tasks.call, str(folder), name) for name in gap_tasks.CALLS]
    jobs.append(client.enqueue(isthmus.swift("putInGap"), str(folder)))
    stream = client.stream(gap_tasks.items, str(folder))
    eventually(lambda: all((folder / f"{name}.runs").exists() for name in names), "all tasks run")

    stop(cluster, how)
    (folder / "gap").touch()
    eventually(lambda: all((folder / f"{name}.asks").exists() for name in names), "all tasks ask")
    cluster.scheduler(*options)

    assert [job.result(DEADLINE_SECONDS) for job in jobs] == [*gap_tasks.CALLS, "swift"]
    assert list(stream) == [0, 1, 2]
    assert total.add(1).result(DEADLINE_SECONDS) == 6
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("gap")] == [8]
    for queue in ("python", "child", "swift"):
        assert client.queue(queue).get(timeout=DEADLINE_SECONDS).value == 1
    assert [name for name in names if len(lines(folder / f"{name}.runs")) > 1] == []


@both_signals
def test_a_program_that_connects_in_the_gap_waits_for_the_next_scheduler(cluster, monkeypatch, how):
    monkeypatch.setattr(limits, "CONNECT_SECONDS", DEADLINE_SECONDS)
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    stop(cluster, how)
    with ThreadPoolExecutor() as threads:
        before = set(threading.enumerate())
        opening = threads.submit(cluster.client)
        # The second new thread is that of the session.
        eventually(lambda: opening.done() or len(set(threading.enumerate()) - before) > 1, "it connects")
        cluster.scheduler(*state)
        assert opening.result(DEADLINE_SECONDS).durability == "journal"


def test_a_task_waits_although_the_socket_is_removed_as_by_a_service_manager(cluster):
    folder, state = cluster.directory, ("--state", str(cluster.directory / "state"), "--worker-lease", "30")
    cluster.scheduler(*state)
    cluster.worker()
    job = cluster.client().enqueue(gap_tasks.call, str(folder), "progress")
    eventually((folder / "progress.runs").exists, "the job runs")
    stop(cluster, signal.SIGTERM)
    (folder / "scheduler.ipc").unlink()
    (folder / "gap").touch()
    eventually((folder / "progress.asks").exists, "the job asks")
    cluster.scheduler(*state)
    assert job.result(DEADLINE_SECONDS) == "progress"
