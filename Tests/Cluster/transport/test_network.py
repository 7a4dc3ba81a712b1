"""Connections that break and are restored: no task is lost or repeated."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import Cluster, eventually
from kit.hosts import FIRST_ADDRESS, Host, run
from kit.ports import free_port
from kit.proxy import Proxy
from kit.state import line_count

import isthmus


@pytest.fixture
def proxied(cluster: Cluster) -> Iterator[tuple[Proxy, Proxy, Path]]:
    """A scheduler on TCP, with one proxy for the client and one for the worker."""
    keys = cluster.make_keys()
    port = free_port()
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
    for_client, for_worker = Proxy(port), Proxy(port)
    cluster.worker("--keys", str(keys / "worker.key"), slots=2, address=f"tcp://127.0.0.1:{for_worker.port}")
    yield for_client, for_worker, keys
    for_client.close()
    for_worker.close()


def test_interrupted_connections_neither_lose_nor_repeat_tasks(
    proxied: tuple[Proxy, Proxy, Path], tmp_path: Path
) -> None:
    for_client, for_worker, keys = proxied
    trace = tmp_path / "trace"
    with isthmus.Client(f"tcp://127.0.0.1:{for_client.port}", keys=keys / "client.key") as client:
        futures = [client.submit(tasks.append, str(trace), str(n)) for n in range(2_000)]
        for turn in range(6):
            wanted = (turn + 1) * 250
            eventually(lambda wanted=wanted: trace.exists() and line_count(trace) >= wanted, "progress")
            (for_client if turn % 2 else for_worker).cut()
        assert [future.result(60) for future in futures] == [str(n) for n in range(2_000)]
    assert for_client.cuts >= 1
    assert for_worker.cuts >= 1
    lines = trace.read_text().split()
    assert sorted(lines, key=int) == [str(n) for n in range(2_000)]


@pytest.mark.timing
def test_a_disconnected_worker_does_not_count_against_its_task(cluster: Cluster, tmp_path: Path) -> None:
    keys = cluster.make_keys()
    port = free_port()
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys), "--worker-lease", "0.5")
    proxy = Proxy(port)
    address = f"tcp://127.0.0.1:{proxy.port}"
    worker = cluster.worker("--keys", str(keys / "worker.key"), address=address)
    log, gate = tmp_path / "log", tmp_path / "gate"
    future = cluster.client().submit(tasks.append_and_wait, str(log), str(gate))
    # Repeat this more often than a task may be lost with workers that died.
    for turn in range(1, 5):
        eventually(lambda turn=turn: log.exists() and line_count(log) >= turn, "the task runs")
        proxy.lets_through = False
        proxy.cut()
        eventually(lambda: cluster.nodes() == [], "the worker counts as dead")
        proxy.lets_through = True
        eventually(cluster.nodes, "the worker is back")
    gate.touch()
    assert future.result(60) == "done"
    assert worker.poll() is None
    assert "it was cut off" in cluster.log("scheduler")
    proxy.close()


@pytest.mark.timing
def test_large_values_cross_a_slow_network(cluster: Cluster) -> None:
    """A worker that is busy receiving or sending for longer than its lease is alive."""
    keys = cluster.make_keys()
    port = free_port()
    # Each value takes at least 4 s.
    cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys), "--worker-lease", "2.5")
    proxy = Proxy(port, bytes_per_second=3 << 20)
    cluster.worker("--keys", str(keys / "worker.key"), address=f"tcp://127.0.0.1:{proxy.port}")
    client = cluster.client()
    assert client.submit(len, bytes(12 << 20)).result(60) == 12 << 20
    assert len(client.submit(tasks.repeated, "a", 12).result(60)) == 12 << 20
    assert "worker lost" not in cluster.log("scheduler")
    assert "connection to the scheduler is gone" not in cluster.log("worker")
    proxy.close()


def test_a_network_outage_between_two_hosts(cluster: Cluster, second_host: Host, tmp_path: Path) -> None:
    keys = cluster.make_keys()
    address = f"tcp://{FIRST_ADDRESS}:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    cluster.start(
        "remote",
        "worker",
        "--connect",
        address,
        "--slots",
        "1",
        "--keys",
        str(keys / "worker.key"),
        "--python",
        sys.executable,
        "--name",
        "remote",
        prefix=tuple(second_host.prefix),
    )
    eventually(lambda: cluster.nodes(), "the worker on the other host joins")
    trace = tmp_path / "trace"
    client = cluster.client()
    futures = [client.submit(tasks.append, str(trace), str(n)) for n in range(500)]
    slow = [client.submit(tasks.sleep_then, 0.05, n) for n in range(40)]
    eventually(lambda: trace.exists() and line_count(trace) >= 100, "progress")
    run(*cluster.prefix, "ip", "link", "set", "eth0", "down")
    cut_off = threading.Event()
    cut_off.wait(2.0)  # the length of the outage is what is tested: longer than a heartbeat, below the lease
    run(*cluster.prefix, "ip", "link", "set", "eth0", "up")
    assert [future.result(90) for future in futures] == [str(n) for n in range(500)]
    assert [future.result(90) for future in slow] == list(range(40))
    assert sorted(trace.read_text().split(), key=int) == [str(n) for n in range(500)]
