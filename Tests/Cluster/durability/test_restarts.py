"""The futures of a durable session resolve after its scheduler was killed and restarted, or replaced."""

from __future__ import annotations

import operator
import os
import shutil
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeoutError
from pathlib import Path

import cluster_tasks as tasks
import nested_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, children_of, eventually
from kit.ports import free_port
from kit.state import lines, up

import isthmus

LARGE = 3 << 20


def test_futures_of_all_kinds_resolve_after_a_kill(cluster: Cluster) -> None:
    up(cluster)
    gate, log = str(cluster.directory / "gate"), cluster.directory / "log"
    client = cluster.client(initializer=tasks.prepare, initargs=("ready",))
    assert client.durability == "journal"
    unfetched = client.submit(tasks.repeated, "a", LARGE >> 20)
    assert unfetched.exception(DEADLINE_SECONDS) is None
    value = client.put(b"b" * LARGE)
    held = client.submit(tasks.wait_for_file, gate, 20)
    dependent = client.submit(operator.add, held, 1)
    cancelled = client.submit(tasks.append, str(log), held)
    mapped = client.map(operator.add, [held] * 50, range(50))
    client.flush(DEADLINE_SECONDS)

    cluster.kill("up")
    assert cancelled.cancel(running=True)
    length = client.submit(len, value)
    prepared = client.submit(tasks.prepared_after, 0, dependent)
    with pytest.raises(FutureTimeoutError, match="has accepted"):
        client.flush(0.05)
    with ThreadPoolExecutor(1) as thread:
        memory = thread.submit(client.memory)
        up(cluster)
        assert memory.result(DEADLINE_SECONDS)
    client.flush(DEADLINE_SECONDS)
    Path(gate).touch()

    assert prepared.result(DEADLINE_SECONDS) == ("ready", 21)
    assert length.result(DEADLINE_SECONDS) == LARGE
    assert unfetched.result(DEADLINE_SECONDS) == b"a" * LARGE
    assert list(mapped) == list(range(20, 70))
    assert not log.exists()


def test_what_was_sent_and_not_recorded_is_repeated(cluster: Cluster) -> None:
    up(cluster)
    client = cluster.client()
    kept = client.options(priority=1).submit(tasks.double, 1)
    assert kept.result(DEADLINE_SECONDS) == 2
    refused = client.submit(isthmus.swift("nobody has this"))
    assert isinstance(refused.exception(DEADLINE_SECONDS), isthmus.TaskRefused)
    client.flush(DEADLINE_SECONDS)

    cluster.processes["up"].send_signal(signal.SIGSTOP)
    captured = [0]

    def read() -> int:
        return captured[0]

    # Each change makes the client forget the last definition of the function.
    futures = []
    for number in range(40):
        captured[0] = number // 10
        futures.append(client.options(priority=1).submit(read))
    last = client.submit(tasks.double, kept)
    del kept
    cluster.kill("up")
    up(cluster)
    assert [future.result(DEADLINE_SECONDS) for future in futures] == [number // 10 for number in range(40)]
    assert last.result(DEADLINE_SECONDS) == 4


def test_a_stream_of_tasks_survives_several_kills(cluster: Cluster) -> None:
    up(cluster)
    client = cluster.client()
    futures = []
    for _ in range(3):
        futures += [client.submit(tasks.double, len(futures) + number) for number in range(500)]
        futures[-400].result(DEADLINE_SECONDS)
        cluster.kill("up")
        up(cluster)
    assert [future.result(DEADLINE_SECONDS) for future in futures] == list(range(0, 3_000, 2))


def test_a_running_task_and_its_own_tasks_do_not_start_again(cluster: Cluster) -> None:
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker()
    gate, log = cluster.directory / "gate", cluster.directory / "log"
    future = cluster.client().submit(nested_tasks.note_and_wait_for_child, str(log), str(gate))
    eventually(lambda: lines(log) == ["parent", "run"], "both tasks run")
    # Tasks start before they are stored. A new client is welcomed once the store has it and all before it.
    cluster.client()
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    gate.touch()
    assert future.result(DEADLINE_SECONDS) == 4
    assert lines(log) == ["parent", "run"]


@pytest.mark.full
def test_a_running_task_keeps_the_client_that_an_earlier_task_has_opened(cluster: Cluster) -> None:
    def use_client(log: Path, gate: Path) -> int:
        client = isthmus.get_client()
        tasks.append_and_wait(str(log), str(gate))
        client.flush()
        return len(client.memory())

    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    worker = cluster.worker()
    client, gate, log = cluster.client(), cluster.directory / "gate", cluster.directory / "log"
    assert client.submit(use_client, log, cluster.directory).result(DEADLINE_SECONDS)
    future = client.submit(use_client, log, gate)
    eventually(lambda: len(lines(log)) == 2, "the second task runs")
    # A task that has started but is not stored would run again.
    client.flush(DEADLINE_SECONDS)
    # The worker is to return before the client does.
    executors = children_of(worker.pid)
    for executor in executors:
        os.kill(executor, signal.SIGSTOP)
    try:
        cluster.kill("scheduler")
        cluster.scheduler(*state)
        eventually(cluster.nodes, "the worker is back")
    finally:
        for executor in executors:
            os.kill(executor, signal.SIGCONT)
    gate.touch()
    assert future.result(DEADLINE_SECONDS)
    assert len(lines(log)) == 2


def test_a_task_that_starts_again_leaves_no_tasks_behind(cluster: Cluster) -> None:
    up(cluster)
    gate, log = cluster.directory / "gate", cluster.directory / "log"
    future = cluster.client().submit(nested_tasks.note_and_wait_for_child, str(log), str(gate))
    eventually(lambda: lines(log) == ["parent", "run"], "both tasks run")
    cluster.kill("up")
    gate.touch()
    up(cluster)
    assert future.result(DEADLINE_SECONDS) == 4
    assert lines(log) == ["parent", "run"] * 2


def test_tasks_that_run_inside_others_survive_kills(cluster: Cluster) -> None:
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker(slots=2)
    log = cluster.directory / "log"
    future = cluster.client().submit(nested_tasks.noted_fib, str(log), 9)
    for calls in (30, 60):
        eventually(lambda: len(lines(log)) >= calls, "the recursion goes on")  # noqa: B023 - called at once
        cluster.kill("scheduler")
        cluster.scheduler(*state)
    assert future.result(DEADLINE_SECONDS) == 34


def test_a_scheduler_with_another_state_has_lost_the_session(cluster: Cluster) -> None:
    up(cluster)
    client, unrecorded = cluster.client(), cluster.client(durability="none")
    assert unrecorded.durability == "none"
    with pytest.raises(isthmus.SessionRefused, match="durability"):
        cluster.client(durability="redis")
    future = client.submit(tasks.wait_for_file, str(cluster.directory / "gate"))
    client.flush(DEADLINE_SECONDS)
    cluster.kill("up")
    up(cluster, state="empty")
    with pytest.raises(isthmus.SessionLost, match="has not restored the session"):
        future.result(DEADLINE_SECONDS)


def test_only_the_tasks_that_a_store_has_lost_fail(cluster: Cluster) -> None:
    up(cluster)
    folder, client = cluster.directory, cluster.client()
    kept = client.submit(tasks.wait_for_file, str(folder / "gate"), 1)
    client.flush(DEADLINE_SECONDS)
    cluster.kill("up")
    shutil.copytree(folder / "state", folder / "backup")
    up(cluster)
    lost = client.submit(tasks.double, kept)
    client.flush(DEADLINE_SECONDS)
    cluster.kill("up")
    up(cluster, state="backup")
    with pytest.raises(isthmus.TaskLost, match="has lost it"):
        lost.result(DEADLINE_SECONDS)
    client.flush(DEADLINE_SECONDS)
    (folder / "gate").touch()
    assert client.submit(tasks.double, kept).result(DEADLINE_SECONDS) == 2


def test_an_embedded_cluster_is_not_durable() -> None:
    with pytest.raises(isthmus.ClusterError, match="isthmus up --state DIR"):
        isthmus.Client(durability="journal")


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "paused"])
@pytest.mark.timing
@pytest.mark.full
def test_a_standby_takes_over(redis: str, cluster: Cluster, fault: signal.Signals) -> None:
    folder = cluster.directory
    keys, gate, log = folder / "keys", folder / "gate", folder / "log"
    cluster.make_keys()
    cluster.expected_dead.add("a")
    addresses = {name: f"tcp://127.0.0.1:{free_port()}" for name in "ba"}
    for name, sign in (("a", "scheduler leads"), ("b", addresses["b"])):
        cluster.start(
            name, "scheduler", "--directory", str(folder / name), "--listen", addresses[name],
            "--keys", str(keys), "--state", redis,
        )  # fmt: skip
        eventually(lambda: sign in cluster.log(name), f"{name} is ready")  # noqa: B023 - called at once
    cluster.start(
        "worker", "worker", "--connect", ",".join(addresses.values()), "--keys", str(keys / "worker.key"),
        "--slots", "1", "--python", sys.executable,
    )  # fmt: skip
    # The standby comes first in the list.
    client = isthmus.Client(list(addresses.values()), keys=keys, durability="redis")
    cluster.clients.append(client)
    running = client.submit(tasks.append_and_wait, str(log), str(gate))
    waiting = client.submit(len, running)
    eventually(lambda: lines(log), "the task runs")
    # A task that has started but is not stored would run again.
    client.flush(DEADLINE_SECONDS)

    cluster.processes["a"].send_signal(fault)
    late = client.submit(tasks.double, waiting)
    client.flush(DEADLINE_SECONDS)
    gate.touch()
    assert late.result(DEADLINE_SECONDS) == 8
    assert lines(log) == ["run"]
    client.shutdown()
    cluster.kill("a")


@pytest.mark.timing
@pytest.mark.full
def test_a_standby_knows_what_was_defined_before_a_snapshot(redis: str, cluster: Cluster) -> None:
    folder = cluster.directory
    addresses = [f"ipc://{folder / name}/scheduler.ipc" for name in "ab"]
    for name, sign in (("a", "scheduler leads"), ("b", "scheduler listens")):
        cluster.start(name, "scheduler", "--directory", str(folder / name), "--state", redis)
        eventually(lambda: sign in cluster.log(name), f"{name} is ready")  # noqa: B023 - called at once
    cluster.start("worker", "worker", "--connect", ",".join(addresses), "--python", sys.executable)
    with isthmus.Client(addresses) as client, isthmus.Client(addresses) as other:
        view = client.options(retries=2)
        client.memory()
        eventually(
            lambda: other.submit(len, bytes(LARGE)).result() and "snapshot taken" in cluster.log("a"),
            "a snapshot is taken",
        )
        assert view.submit(abs, -2).result(DEADLINE_SECONDS) == 2
        cluster.kill("a")
        assert view.submit(abs, -3).result(DEADLINE_SECONDS) == 3


def test_a_restored_task_waits_for_its_kind_of_worker(cluster: Cluster) -> None:
    up(cluster, "--unservable-grace", "never")
    client = cluster.client()
    future = client.options(affinity={"zone": "late"}).submit(abs, -2)
    client.flush(DEADLINE_SECONDS)
    cluster.kill("up")
    up(cluster, "--unservable-grace", "0")
    assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    cluster.start(
        "late", "worker", "--connect", cluster.address, "--label", "zone=late", "--python", sys.executable
    )
    assert future.result(DEADLINE_SECONDS) == 2
