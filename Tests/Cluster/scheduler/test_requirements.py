"""What tasks ask of workers takes room in the scheduler only while these tasks may run."""

from __future__ import annotations

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster

import isthmus

#: A scheduler knows 16 kinds of resources at once, and three are built in.
CUSTOM_KINDS_MAX = 13


def test_amounts_end_with_their_tasks(cluster: Cluster) -> None:
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker("--resource", "memory=1GB", slots=2)
    for first in range(1, 5_001, 1_000):
        # The results stay, and so do the rows of their tasks.
        with cluster.client(name=f"from {first}") as client:
            for start in range(first, first + 1_000, 100):
                amounts = range(start, start + 100)
                futures = [client.options(resources={"memory": n}).submit(abs, -n) for n in amounts]
                assert [future.result(DEADLINE_SECONDS) for future in futures] == list(amounts)
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    cluster.expected_dead.discard("scheduler")
    client = cluster.client()
    assert client.attach("from 4001")[-1].result(DEADLINE_SECONDS) == 5_000
    assert client.options(resources={"memory": 7_777}).submit(abs, -1).result(DEADLINE_SECONDS) == 1


def test_names_end_with_their_tasks_and_workers(cluster: Cluster) -> None:
    cluster.scheduler("--unservable-grace", "0.05")
    cluster.worker("--resource", "licence=1", slots=2)
    client = cluster.client()
    gate = cluster.directory / "gate"
    licensed = client.options(resources={"licence": 1})
    running = licensed.submit(tasks.wait_for_file, str(gate), 1)
    waiting = licensed.submit(abs, -2)
    refused = []
    for number in range(2 * CUSTOM_KINDS_MAX - 2):
        refused.append(client.options(resources={f"licnese{number}": 1}).submit(abs, -1))
        with pytest.raises(isthmus.TaskRefused, match=f"needs a worker with .*1 licnese{number}"):
            refused[-1].result(DEADLINE_SECONDS)

    cluster.worker("--resource", "camera=1", name="new")
    assert client.options(resources={"camera": 1}).submit(abs, -3).result(DEADLINE_SECONDS) == 3
    # The number of a name that is gone does not stand for the new one.
    with pytest.raises(isthmus.TaskRefused, match="licnese23"):
        client.options(resources={"licnese23": 1}).submit(abs, -1).result(DEADLINE_SECONDS)
    assert not waiting.done()
    gate.touch()
    assert (running.result(DEADLINE_SECONDS), waiting.result(DEADLINE_SECONDS)) == (1, 2)
