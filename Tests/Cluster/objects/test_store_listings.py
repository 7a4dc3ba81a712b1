"""`isthmus nodes` and `isthmus status` show the object stores."""

from __future__ import annotations

import re
from typing import Any

import cluster_tasks as tasks
from kit.cluster import Cluster, eventually

MEGABYTE = 1_000_000
#: The size of `tasks.repeated(letter, 3)`.
VALUE_BYTES = 3 << 20


def store_of(cluster: Cluster, name: str) -> Any:
    return next(node["store"] for node in cluster.nodes() if node["name"] == name)


def line_of(cluster: Cluster, title: str) -> str:
    """The line of `isthmus status` with this title; empty if there is none."""
    return next((line for line in cluster.verb("status").stdout.splitlines() if line.startswith(title)), "")


def test_memory_spill_and_transfers_are_shown(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--object-memory", "10MB", "--spill", str(cluster.directory / "spill"))
    client = cluster.client()
    futures = [client.submit(tasks.repeated, letter, 3) for letter in "abcde"]
    assert len(futures[-1].result()) == VALUE_BYTES

    def is_reported() -> bool:
        store = store_of(cluster, "worker")
        return bool(store["objects"] == 5 and store["sent_bytes"] >= VALUE_BYTES)

    eventually(is_reported, "the worker reports its store")
    store = store_of(cluster, "worker")
    assert store["memory_bytes"] <= store["memory_max_bytes"] == 10 * MEGABYTE
    assert store["spilled_bytes"] >= 5 * MEGABYTE
    titles, row = cluster.verb("nodes").stdout.splitlines()[:2]
    assert re.search(r"STORE +SPILLED +TRANSFERS", titles)
    assert re.search(r"/10\.0 MB +[\d.]+ MB +\d now, 0 B in, 3\.1 MB out", row), row

    stores = cluster.listing("status")["stores"]
    assert [store["name"] for store in stores] == ["worker", "scheduler"]
    assert re.search(r"MB in memory, [\d.]+ MB spilled; the scheduler's own", line_of(cluster, "stores"))
    assert "3.1 MB transferred, 0 lost, 0 recomputed" in line_of(cluster, "large values")
    assert not line_of(cluster, "relayed")
    assert not line_of(cluster, "trouble")


def test_lost_and_recomputed_values_are_counted(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(name="first")
    client = cluster.client()
    large = client.submit(tasks.repeated, "a", 3)
    assert client.submit(len, large).result() == VALUE_BYTES
    cluster.worker(name="second")
    cluster.kill("first")
    eventually(lambda: cluster.listing("status")["values_lost"] == 1, "the value is lost")
    assert client.submit(len, large).result() == VALUE_BYTES
    assert cluster.listing("status")["values_recomputed"] == 1
    assert "1 lost, 1 recomputed" in line_of(cluster, "large values")


def test_a_store_that_cannot_make_room_says_why(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--object-memory", "10MB", "--spill-max", "0")
    client = cluster.client()
    futures = [client.submit(tasks.repeated, letter, 3) for letter in "abcde"]
    line = eventually(lambda: line_of(cluster, "trouble"), "the status shows the trouble")
    assert "the store of worker: it may spill" in line
    assert "--spill-max" in line
    for future in futures:
        future.cancel()
