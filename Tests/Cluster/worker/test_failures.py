"""Executors, workers and clients that die, stop or become silent."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
import time
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import (
    IMPORT_PATH,
    Cluster,
    children_of,
    descendants_of,
    eventually,
    is_alive,
    resident_bytes,
)
from kit.network import Network

from isthmus.errors import TaskLost, WorkerLost


def test_a_segfault_fails_only_its_own_task(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=2)
    client = cluster.client()
    crash = client.submit(tasks.segfault)
    others = [client.submit(tasks.double, n) for n in range(500)]
    assert [future.result(60) for future in others] == [2 * n for n in range(500)]
    with pytest.raises(BrokenProcessPool, match="SIGSEGV"):
        crash.result(60)
    assert client.submit(tasks.double, 4).result(60) == 8


def test_errors_contain_the_last_output(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    with pytest.raises(BrokenProcessPool) as caught:
        cluster.client().submit(tasks.last_words_then_exit, 3).result(60)
    assert "these are my last words" in str(caught.value)
    assert "3" in str(caught.value)


def test_the_log_explains_why_an_executor_ended(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client().options(idempotent=False)
    assert client.submit(os.closerange, 3, 200).result(60) is None
    eventually(
        lambda: "an executor ended" in cluster.log("worker"), "it has lost its worker, and ends itself"
    )
    [line] = [line for line in cluster.log("worker").splitlines() if "an executor ended" in line]
    assert "closed or replaced its descriptor 3" in line
    killed = client.submit(tasks.crash_until, os.devnull, 1)
    with pytest.raises(BrokenProcessPool, match="not by its worker"):
        killed.result(60)


@pytest.mark.parametrize("first", [3, 5])
@pytest.mark.parametrize(("before", "after"), [(0.05, 0), (0, 0.15), (0.05, 0.15)])
@pytest.mark.full
def test_a_long_task_that_closes_descriptors_keeps_its_result(
    cluster: Cluster, first: int, before: float, after: float
) -> None:
    def close_descriptors() -> str:
        # The pauses are the task's work: during them, the watcher takes over the socket and looks at it.
        time.sleep(before)
        os.closerange(first, 200)
        time.sleep(after)
        return "closed"

    cluster.scheduler()
    cluster.worker()
    client = cluster.client().options(idempotent=False)
    assert client.submit(close_descriptors).result(60) == "closed"


def test_a_task_whose_executor_dies_twice_runs_a_third_time(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "trace"
    assert cluster.client().submit(tasks.crash_until, str(trace), 2).result(60) == "survived"
    assert trace.stat().st_size == 3


def test_a_task_fails_after_killing_three_executors(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "trace"
    with pytest.raises(BrokenProcessPool, match="SIGKILL"):
        cluster.client().submit(tasks.crash_until, str(trace), 99).result(60)
    assert trace.stat().st_size == 3


def test_a_task_that_is_not_idempotent_is_never_restarted(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "trace"
    client = cluster.client().options(idempotent=False)
    with pytest.raises(BrokenProcessPool):
        client.submit(tasks.crash_until, str(trace), 99).result(60)
    assert trace.stat().st_size == 1


def test_an_argument_that_kills_its_executor_affects_no_other_task(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=2)
    poisoned, innocent = cluster.client(), cluster.client()
    poison = poisoned.submit(tasks.double, tasks.PoisonWhenUnpickled())
    others = [innocent.submit(tasks.double, n) for n in range(200)]
    assert [future.result(60) for future in others] == [2 * n for n in range(200)]
    with pytest.raises(BrokenProcessPool):
        poison.result(60)


def test_memory_limit_ends_one_task_with_a_reason(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--memory-max", "200MB")
    client = cluster.client()
    hungry = client.submit(tasks.eat, 600)
    with pytest.raises(BrokenProcessPool, match="memory"):
        hungry.result(60)
    assert client.submit(tasks.double, 1).result(60) == 2


def test_a_killed_workers_tasks_run_elsewhere(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker(name="first")
    gate = tmp_path / "gate"
    client = cluster.client()
    futures = [client.submit(tasks.wait_for_file, str(gate), n) for n in range(20)]
    executors = eventually(lambda: descendants_of(cluster.processes["first"].pid), "executors run")
    eventually(lambda: futures[0].running(), "the first task runs")
    cluster.worker(name="second")
    cluster.kill("first")
    gate.touch()
    assert [future.result(60) for future in futures] == list(range(20))
    eventually(lambda: not any(is_alive(pid) for pid in executors), "no orphan executor is left")


@pytest.mark.timing
@pytest.mark.full
def test_a_task_fails_after_killing_three_workers(cluster: Cluster, tmp_path: Path) -> None:
    """Tasks that wait behind it or are submitted later are not affected."""
    cluster.scheduler("--worker-lease", "0.5")
    names = [f"worker-{number}" for number in range(4)]
    for name in names:
        cluster.worker(name=name, slots=1)
        cluster.expected_dead.add(name)
    trace = tmp_path / "trace"
    client = cluster.client()
    killer = client.submit(tasks.kill_own_worker, str(trace))
    others = [client.submit(tasks.double, n) for n in range(200)]
    with pytest.raises(WorkerLost, match="3 workers") as caught:
        killer.result(60)
    assert trace.stat().st_size == len("x\n") * 3
    dead = [name for name in names if cluster.processes[name].poll() is not None]
    assert len(dead) == 3
    assert all(name in str(caught.value) for name in dead)
    assert [future.result(60) for future in others] == [2 * n for n in range(200)]


@pytest.mark.timing
@pytest.mark.full
def test_a_task_is_not_blamed_for_workers_that_were_dead_before(cluster: Cluster) -> None:
    network = Network.start(cluster, lease="2")
    names = [f"worker-{number}" for number in range(3)]
    network.workers(*names)
    client = cluster.client()
    for name in names:
        # The run time lets the leases end in this order, so the task moves from one worker to the next.
        client.options(affinity={"name": name}).submit(time.sleep, 0.1).result(60)
        cluster.kill(name)
    future = client.submit(abs, -1)
    eventually(lambda: not cluster.nodes(), "all workers are lost")
    network.workers("alive")
    assert future.result(60) == 1


def test_grandchildren_die_with_a_killed_worker(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker()
    trace = tmp_path / "sleeper"
    future = cluster.client().submit(tasks.start_a_sleeper, str(trace))
    sleeper = int(eventually(lambda: trace.exists() and trace.read_text(), "the task starts a process"))
    cluster.kill("worker")
    eventually(lambda: not is_alive(sleeper), "the task's own child is gone")
    future.cancel()


@pytest.mark.full
def test_a_stopped_worker_loses_its_lease_and_each_future_gets_one_result(
    cluster: Cluster, tmp_path: Path
) -> None:
    cluster.scheduler()
    stopped = cluster.worker(name="stopped")
    client = cluster.client()
    gate = tmp_path / "gate"
    futures = [client.submit(tasks.wait_for_file, str(gate), n) for n in range(10)]
    eventually(lambda: futures[0].running(), "a task runs")
    stopped.send_signal(signal.SIGSTOP)
    for child in children_of(stopped.pid):
        os.kill(child, signal.SIGSTOP)
    cluster.worker(name="other")
    gate.touch()
    assert [future.result(60) for future in futures] == list(range(10))
    for child in children_of(stopped.pid):
        os.kill(child, signal.SIGCONT)
    stopped.send_signal(signal.SIGCONT)
    eventually(lambda: len(cluster.nodes()) == 2, "the stopped worker joins again")
    assert client.submit(tasks.double, 21).result(60) == 42


@pytest.mark.full
def test_a_worker_is_not_lost_while_a_task_holds_the_gil(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    future = cluster.client().submit(tasks.hold_the_gil, 7.0)
    assert future.result(60) == "done"
    assert future.outcome.attempt == 1


@pytest.mark.full
def test_tasks_of_a_dead_client_are_dropped(cluster: Cluster, tmp_path: Path) -> None:
    scheduler = cluster.scheduler()
    cluster.worker()
    program = textwrap.dedent(
        f"""
        import os, signal, sys
        from isthmus import Client
        import cluster_tasks as tasks
        client = Client({cluster.address!r})
        never = {str(tmp_path / "never")!r}
        futures = [client.submit(tasks.wait_for_file, never, b"x" * 10_000) for _ in range(5_000)]
        print("submitted", flush=True)
        signal.pause()
        """
    )
    dying = subprocess.Popen(
        [sys.executable, "-c", program],
        stdout=subprocess.PIPE,
        env=os.environ | {"PYTHONPATH": IMPORT_PATH},
    )
    assert dying.stdout is not None
    assert dying.stdout.readline() == b"submitted\n"
    eventually(lambda: cluster.listing("status")["tasks"]["unfinished"] >= 5_000, "all tasks arrive")
    dying.kill()
    dying.wait()
    dying.stdout.close()
    eventually(lambda: cluster.listing("status")["tasks"]["unfinished"] == 0, "its tasks are dropped")
    assert resident_bytes(scheduler.pid) < 300 << 20
    assert cluster.client().submit(tasks.double, 3).result(60) == 6


def test_a_drain_gives_up_after_its_timeout(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    worker = cluster.worker("--drain-timeout", "0.1")
    endless = (
        cluster.client().options(idempotent=False).submit(tasks.wait_for_file, str(tmp_path / "gate"), 1)
    )
    eventually(endless.running, "the task runs")
    cluster.expected_dead.add("worker")
    worker.terminate()
    # The default would take 30 s.
    assert worker.wait(20) == 0
    assert isinstance(endless.exception(60), TaskLost)
    assert "--drain-timeout" in cluster.log("worker")


@pytest.mark.full
def test_a_worker_may_be_drained_by_sigterm(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    leaving = cluster.worker(name="leaving", slots=1)
    client = cluster.client()
    gate = tmp_path / "gate"
    futures = [client.submit(tasks.wait_for_file, str(gate), n) for n in range(10)]
    eventually(lambda: futures[0].running(), "a task runs")
    cluster.worker(name="staying")
    cluster.expected_dead.add("leaving")
    leaving.terminate()
    eventually(lambda: any(node["state"] == "draining" for node in cluster.nodes()), "the worker drains")
    gate.touch()
    assert leaving.wait(30) == 0
    assert [future.result(60) for future in futures] == list(range(10))
    assert {future.outcome.attempt for future in futures[:1]} == {1}
