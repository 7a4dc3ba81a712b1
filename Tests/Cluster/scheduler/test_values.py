"""Values are sent to a worker once, kept there while they are needed, and then released."""

from __future__ import annotations

import cluster_tasks as tasks
import pytest
from kit.cluster import Cluster, eventually, resident_bytes

import isthmus

MEGABYTE = 1 << 20


def metric(cluster: Cluster, name: str) -> int:
    """A metric of the scheduler, which is updated once a second."""
    found = [entry["value"] for entry in cluster.listing("status")["metrics"] if entry["name"] == name]
    return int(sum(found))


def sent(cluster: Cluster) -> int:
    return metric(cluster, "isthmus_dependency_bytes_sent_total")


def saved(cluster: Cluster) -> int:
    return metric(cluster, "isthmus_dependency_bytes_saved_total")


def received(client: isthmus.Client) -> int:
    return sum(store.received_bytes for store in client.memory())


def test_a_chain_stays_on_one_worker(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(name="one", slots=1)
    cluster.worker(name="two", slots=1)
    client = cluster.client()
    for size in (2 * MEGABYTE, MEGABYTE // 2):
        value = client.submit(bytes, size)
        for _ in range(20):
            value = client.submit(tasks.next_letter, value)
        assert client.submit(max, value).result(60) == 20
    eventually(lambda: saved(cluster) >= 10 * MEGABYTE, "twenty values are referred to")
    assert sent(cluster) == received(client) == 0


def test_a_shared_value_is_sent_once_to_each_worker(cluster: Cluster) -> None:
    cluster.scheduler()
    for name in ("one", "two", "three"):
        cluster.worker(name=name, slots=2)
    client = cluster.client()
    for size in (MEGABYTE // 2, 10 * MEGABYTE):
        value = client.submit(bytes, size)
        counts = [client.submit(tasks.count_after, 0.01, value, number) for number in range(120)]
        assert [future.result(60) for future in counts] == [size + number for number in range(120)]
    eventually(lambda: saved(cluster) >= 117 * MEGABYTE // 2, "the others refer to it")
    assert sent(cluster) <= MEGABYTE + 1024
    assert eventually(lambda: received(client), "the stores report") <= 2 * 10 * MEGABYTE + 1024


@pytest.mark.parametrize("victim", ["holder", "other"])
def test_results_are_correct_when_a_holder_is_killed(cluster: Cluster, victim: str) -> None:
    cluster.scheduler()
    cluster.worker(name="holder", slots=1)
    client = cluster.client()
    value = client.submit(tasks.repeated, "c", 1)
    assert client.submit(len, value).result(60) == MEGABYTE
    cluster.worker(name="other", slots=1)
    chains: list[isthmus.Future[bytes]] = []
    for _ in range(8):
        link = client.submit(tasks.next_letter, value)
        for _ in range(10):
            link = client.submit(tasks.next_letter, link)
        chains.append(link)
    counts = [client.submit(tasks.count_after, 0.01, value, number) for number in range(100)]
    eventually(counts[10].done, "some of them have ended")
    cluster.kill(victim)
    cluster.worker(name="late", slots=1)
    assert [future.result(60) for future in counts] == [MEGABYTE + number for number in range(100)]
    assert {future.result(60) for future in chains} == {b"n" * MEGABYTE}


def test_workers_release_unneeded_values(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker(slots=1)
    client = cluster.client()

    def chain() -> None:
        value = client.submit(tasks.repeated, "d", 2)
        for _ in range(4):
            value = client.submit(tasks.next_letter, value)
        assert value.result(60)[:1] == b"h"

    chain()
    before = resident_bytes(worker.pid)
    for _ in range(30):
        chain()
    # The tasks have created 300 MB in total.
    assert resident_bytes(worker.pid) < before + 75 * MEGABYTE
    eventually(lambda: cluster.listing("status")["tasks"]["kept"] == 0, "all values are released")


def test_values_beyond_the_limit_of_a_worker(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker(slots=1)
    client = cluster.client()
    # A worker holds up to 256 MiB of its own results that are too small for its store.
    values = [client.submit(bytes, 1_000_000) for _ in range(300)]
    lengths = [client.submit(len, value) for value in values]
    assert [future.result(60) for future in lengths] == [1_000_000] * 300
    assert resident_bytes(worker.pid) < 700 * MEGABYTE
    # All values may exist before the first is needed. Then the last ones have to be sent to the worker.
    assert sent(cluster) <= 33 * 1_001_000
