"""A waiting task lends its slot under a new scheduler too, whether its client or its worker returns first."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, Cluster, eventually
from kit.state import lines

import isthmus
from isthmus import swift


def start_scheduler(cluster: Cluster) -> None:
    cluster.scheduler("--state", str(cluster.directory / "state"), "--worker-lease", f"{DEADLINE_SECONDS}s")


@contextmanager
def restart_without_the_worker(cluster: Cluster) -> Iterator[None]:
    """Inside, the client of the task is back, and its worker is not."""
    # Tasks start before they are stored. A new client is welcomed once the store has it and all before it.
    cluster.client()
    worker = cluster.processes["worker"]
    worker.send_signal(signal.SIGSTOP)
    try:
        cluster.kill("scheduler")
        start_scheduler(cluster)

        def is_back() -> bool:
            log = cluster.log("scheduler").rpartition("leads")[2]
            return any("client is back" in line and "name=task" in line for line in log.splitlines())

        eventually(is_back, "the client of the task is back")
        yield
    finally:
        worker.send_signal(signal.SIGCONT)


def lends_its_slot(cluster: Cluster, future: isthmus.Future) -> bool:
    return "others use its slot" in cluster.verb("explain", future.task_id).stdout


@pytest.mark.parametrize("language", ["python", "swift"])
def test_a_task_that_waits_for_a_message_lends_its_slot_again(cluster: Cluster, language: str) -> None:
    def relay(source: str, target: str) -> int:
        client = isthmus.get_client()
        message = client.queue(source).get()
        client.queue(target).put(message.value + 1)
        message.ack()
        return message.value

    start_scheduler(cluster)
    cluster.worker("--swift", str(RELEASE / "TestFunctions"))
    client = cluster.client()
    source = client.queue("source")
    function = relay if language == "python" else swift("relay")
    waiter = client.options(idempotent=False).submit(function, "source", "target")
    eventually(lambda: lends_its_slot(cluster, waiter), "the task waits")
    with restart_without_the_worker(cluster):
        eventually(lambda: source.status().consumers, "the task asks for its message again")
    eventually(lambda: lends_its_slot(cluster, waiter), "the new scheduler knows that the task waits")
    client.submit(lambda: source.put(7).result()).result(DEADLINE_SECONDS)
    assert waiter.result(DEADLINE_SECONDS) == 7


def test_an_idle_task_lends_its_slot_again(cluster: Cluster, tmp_path: Path) -> None:
    def parent(log: str, gate: str) -> str:
        ended = threading.Event()
        child = isthmus.get_client().submit(tasks.append_and_wait, log, gate)
        child.add_done_callback(lambda _: ended.set())
        ended.wait()
        return child.result()

    start_scheduler(cluster)
    cluster.worker()
    client, log, gate = cluster.client(), tmp_path / "log", tmp_path / "gate"
    waiter = client.options(idempotent=False).submit(parent, str(log), str(gate))
    eventually(lambda: lines(log), "the child runs in the slot of its parent")
    with restart_without_the_worker(cluster):
        assert not lends_its_slot(cluster, waiter)
    eventually(lambda: lends_its_slot(cluster, waiter), "the new scheduler knows that the task waits")
    gate.touch()
    assert waiter.result(DEADLINE_SECONDS) == "done"
    assert lines(log) == ["run"]


@pytest.mark.parametrize("needs", [{"gpu": 1}, {"cpu": 0.5}])
def test_a_task_with_resources_goes_on_in_a_lent_slot(cluster: Cluster, needs: dict) -> None:
    start_scheduler(cluster)
    cluster.worker("--gpus", "1")
    client, log, gate = cluster.client(), cluster.directory / "log", cluster.directory / "gate"
    actor = client.actor(list)
    actor.append(7).result(DEADLINE_SECONDS)
    once = client.options(idempotent=False, resources=needs)
    future = once.submit(tasks.append_and_wait, str(log), str(gate))
    eventually(lambda: lines(log), "the task runs in the slot that the actor had")
    cluster.kill("scheduler")
    start_scheduler(cluster)
    eventually(lambda: "worker is back" in cluster.log("scheduler"), "the worker is back")
    gate.touch()
    assert future.result(DEADLINE_SECONDS) == "done"
    assert actor.pop().result(DEADLINE_SECONDS) == 7
