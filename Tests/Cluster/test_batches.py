"""Batches keep tasks and their results without the client that submitted them."""

from __future__ import annotations

import getpass
import os
import subprocess
import sys
from pathlib import Path

import cluster_tasks as tasks
import pytest
from cluster_kit import DEADLINE_SECONDS, Cluster, eventually
from state_kit import lines, up

import isthmus

#: Submits with a detached client, and ends without a shutdown while the first task cannot end.
PROGRAM = """
import sys, isthmus, cluster_tasks
batch = isthmus.Client(sys.argv[1]).detached()
first = batch.submit(cluster_tasks.wait_for_file, sys.argv[2], 10)
batch.map(lambda a, b: a + b, [first] * 3, range(3))
batch.submit(int, "seven")
print(batch.name)
"""


@pytest.fixture
def client(cluster: Cluster) -> isthmus.Client:
    """A client of a cluster without a store."""
    cluster.scheduler()
    cluster.worker(slots=2)
    return cluster.client()


def names(client: isthmus.Client) -> list[str]:
    return [batch.name for batch in client.batches()]


def test_detached_tasks_outlive_their_program(cluster: Cluster, client: isthmus.Client) -> None:
    gate = cluster.directory / "gate"
    name = subprocess.run(
        [sys.executable, "-c", PROGRAM, cluster.address, str(gate)],
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parent)},
        stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE_SECONDS,
    ).stdout.strip()  # fmt: skip
    eventually(lambda: not client.batches()[0].connected, "the program has left")
    (batch,) = client.batches()
    assert (batch.name, batch.user, batch.unfinished + batch.finished) == (name, getpass.getuser(), 5)

    *values, failed = client.attach(name)
    total = client.submit(sum, values)
    gate.touch()
    assert total.result(DEADLINE_SECONDS) == 43
    assert [future.result() for future in values] == [10, 10, 11, 12]
    assert isinstance(failed.exception(DEADLINE_SECONDS), ValueError)

    with pytest.raises(isthmus.UnknownBatch, match=f"no batch 'typo'.*{name}"):
        client.attach("typo")
    client.forget(name)
    assert not client.batches()
    with pytest.raises(isthmus.UnknownBatch):
        client.forget(name)


def test_a_cancellation_reaches_a_batch_and_an_interrupt_does_not(
    cluster: Cluster, client: isthmus.Client
) -> None:
    gate = cluster.directory / "gate"
    for value in (1, 2):
        with pytest.raises(KeyboardInterrupt), client.detached("night") as batch:  # noqa: PT012
            left = batch.submit(tasks.wait_for_file, str(gate), value)
            raise KeyboardInterrupt
    with pytest.raises(isthmus.ClusterError, match=r"attach\('night'\)"):
        left.result()
    assert [batch.sessions for batch in client.batches()] == [2]

    reader = cluster.client()
    futures = reader.attach("night")
    reader.shutdown(cancel_futures=True)
    assert all(future.cancelled() for future in futures)
    with pytest.raises(KeyboardInterrupt), cluster.client() as other:  # noqa: PT012
        assert other.attach("night")[0].cancel(running=True)
        raise KeyboardInterrupt
    first, second = client.attach("night")
    with pytest.raises(isthmus.CancelledError):
        first.result(DEADLINE_SECONDS)
    gate.touch()
    assert second.result(DEADLINE_SECONDS) == 2


def test_a_detached_client_says_if_its_tasks_were_not_accepted(cluster: Cluster) -> None:
    cluster.scheduler()
    batch = cluster.client(reconnect_timeout=0.1).detached()
    cluster.kill("scheduler")
    with pytest.raises(isthmus.SessionLost), batch:
        batch.submit(tasks.double, 1)


def test_results_are_found_after_everything_was_stopped(cluster: Cluster) -> None:
    up(cluster)
    log = cluster.directory / "log"
    with cluster.client(name="named") as client:
        assert client.submit(tasks.append, str(log), "once").result(DEADLINE_SECONDS) == "once"
        with client.detached("large") as batch:
            batch.submit(tasks.repeated, "a", 3).exception(DEADLINE_SECONDS)
    with cluster.client() as unnamed:
        unnamed.submit(tasks.double, 1)
    cluster.processes["up"].terminate()
    assert cluster.processes["up"].wait(DEADLINE_SECONDS) == 0

    up(cluster)
    client = cluster.client()
    assert names(client) == ["named", "large"]
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("named")] == ["once"]
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("large")] == [b"a" * (3 << 20)]
    assert lines(log) == ["once"]


def test_only_fetched_results_are_dropped_after_the_retention(cluster: Cluster) -> None:
    cluster.scheduler("--results-retention", "1")
    cluster.worker()
    client = cluster.client()
    for name in ("unfetched", "fetched"):
        with client.detached(name) as batch:
            batch.submit(tasks.double, 1).result(DEADLINE_SECONDS)
    assert client.attach("fetched")[0].result(DEADLINE_SECONDS) == 2
    eventually(lambda: names(client) == ["unfetched"], "the fetched result is dropped")


def test_reading_a_batch_under_its_own_name_adds_nothing_to_it(cluster: Cluster) -> None:
    up(cluster)
    with cluster.client(name="night") as client:
        client.submit(tasks.double, 1)
    for _ in range(3):
        with cluster.client(name="night") as client:
            assert [future.result(DEADLINE_SECONDS) for future in client.attach("night")] == [2]
