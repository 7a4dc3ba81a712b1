"""A large value is in shared memory, and still behaves like a copy for each of its users."""

from __future__ import annotations

import os
import re
import resource
import socket
import struct
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from kit.cluster import Cluster, children_of, eventually, resident_bytes

from isthmus import Client
from isthmus._base.limits import SEGMENT_TWO_THREADS_BYTES_MIN
from isthmus._transport import zmtp

COUNT = 1 << 18
TOTAL = COUNT * (COUNT - 1) // 2


def segments(pid: int) -> int:
    """How many segments a process has mapped."""
    return Path(f"/proc/{pid}/maps").read_text().count("isthmus-value")


def use(client: Client, value: Any, times: int = 6) -> bool:
    """Let tasks check and overwrite an array. Returns whether the last one had it in shared memory."""

    def overwrite(array: Any) -> tuple[int, bool]:
        total = int(array.sum())
        array[:] = -1
        lines = Path("/proc/self/maps").read_text().splitlines()
        start = f"{array.ctypes.data:x}-"
        return total, any(line.startswith(start) and "isthmus-value" in line for line in lines)

    results = [future.result(60) for future in [client.submit(overwrite, value) for _ in range(times)]]
    assert [total for total, _ in results] == [TOTAL] * times
    return results[-1][1]


def test_a_value_that_two_threads_write_is_complete(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=1)
    numbers = np.arange(SEGMENT_TWO_THREADS_BYTES_MIN // 8 + 300_001)
    assert np.array_equal(cluster.client().submit(np.negative, numbers).result(60), -numbers)


def test_a_task_writes_to_its_own_copy(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=2)
    client = cluster.client()
    value = client.put(np.arange(COUNT))
    assert use(client, value, times=50)
    assert value.result(60).sum() == TOTAL


def test_a_value_survives_its_worker(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(name="first")
    client = cluster.client()
    value = client.put(np.arange(COUNT))
    assert use(client, value)
    cluster.kill("first")
    cluster.worker(name="second")
    assert use(client, value)


def test_shared_and_copied_parts_keep_their_order(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=2)
    client = cluster.client()
    frame = pd.DataFrame({"whole": np.arange(COUNT), "half": np.arange(COUNT) / 2})
    parts = [np.full(size, number) for number, size in enumerate([COUNT, 10_000, COUNT, COUNT, 3])]
    first, second = client.put(frame), client.put(parts)

    def ends(frame: Any, own: Any, parts: Any) -> list[float]:
        return [*frame.iloc[-2], own[-1], *(part[-1] for part in parts)]

    futures = [client.submit(ends, first, np.full(50_000, number), second) for number in range(200)]
    for number, future in enumerate(futures):
        assert future.result(60) == [COUNT - 2, COUNT / 2 - 1, number, 0, 1, 2, 3, 4]


@pytest.mark.long
def test_nothing_grows_and_everything_is_freed(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker()
    client = cluster.client()
    value = client.put(np.arange(COUNT))
    assert use(client, value)
    processes = [worker.pid, *children_of(worker.pid)]
    before = sum(map(resident_bytes, processes))
    assert {task.result(60) for task in [client.submit(np.sum, value) for _ in range(10_000)]} == {TOTAL}
    assert sum(map(resident_bytes, processes)) < before + (50 << 20)
    assert all(len(os.listdir(f"/proc/{pid}/fd")) < 100 for pid in processes)
    assert segments(worker.pid) == 1
    del value
    eventually(lambda: not any(map(segments, processes)), "the segment is freed")


@pytest.mark.long
def test_nothing_grows_while_each_task_has_its_own_large_argument_and_result(cluster: Cluster) -> None:
    scheduler, worker = cluster.scheduler(), cluster.worker()
    client = cluster.client()
    array = np.ones(135_000)

    def run(count: int) -> None:
        for _ in range(count // 20):
            assert all(
                task.result(60)[-1] == -1 for task in [client.submit(np.negative, array) for _ in range(20)]
            )

    run(200)
    processes = [os.getpid(), scheduler.pid, worker.pid, *children_of(worker.pid)]
    before = list(map(resident_bytes, processes))
    run(3_000)
    for pid, size in zip(processes, before, strict=True):
        assert resident_bytes(pid) < size + (50 << 20)
    eventually(lambda: not any(map(segments, processes[1:])), "the segments are freed")


def test_values_are_copied_if_the_worker_has_few_descriptors(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker()
    client = cluster.client()
    assert use(client, np.arange(COUNT))
    resource.prlimit(worker.pid, resource.RLIMIT_NOFILE, (40, 40))
    assert not use(client, client.put(np.arange(COUNT)))


def test_values_are_copied_if_the_size_of_files_is_limited(cluster: Cluster) -> None:
    cluster.scheduler()
    arguments = ("--connect", cluster.address, "--slots", "1", "--python", sys.executable)
    cluster.start("worker", "worker", *arguments, prefix=("prlimit", f"--fsize={8 * COUNT - 1}"))
    client = cluster.client()
    assert not use(client, client.submit(np.arange, COUNT))


def test_values_are_copied_if_too_many_descriptors_are_in_sockets(cluster: Cluster) -> None:
    cluster.scheduler()
    # The limit does not apply to a privileged process.
    prefix = ("setpriv", "--bounding-set=-sys_resource,-sys_admin") if os.getuid() == 0 else ()
    arguments = ("--connect", cluster.address, "--slots", "1", "--python", sys.executable)
    worker = cluster.start("worker", "worker", *arguments, prefix=prefix)
    eventually(cluster.nodes, "the worker joins")
    client = cluster.client()
    value = client.put(np.arange(COUNT))
    # The second use would make the executor keep the segment.
    assert use(client, value, times=1)
    resource.prlimit(worker.pid, resource.RLIMIT_NOFILE, (200, 200))
    sender, receiver = socket.socketpair()
    with sender, receiver, Path(os.devnull).open() as file:
        socket.send_fds(sender, [b"x"], [file.fileno()] * 250)
        assert not use(client, value)
    assert use(client, value)


def own_bytes(pid):
    """The resident memory without the shared pages that the process maps."""
    return int(Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0]) << 10


def test_arguments_and_results_pass_the_servers_without_a_copy(cluster: Cluster) -> None:
    servers = [cluster.scheduler().pid, cluster.worker().pid]
    client = cluster.client()
    array = np.arange(COUNT)
    assert use(client, array, times=1)
    # This call is sent together with the definition of its function.
    assert client.submit(len, array).result(60) == COUNT
    # The worker reads a result for its digest, and the scheduler does not even do that.
    before = resident_bytes(servers[0]) + own_bytes(servers[1])
    large = np.ones(300 << 17)
    future = client.submit(np.negative, large)
    large[:] = 0
    assert future.result(60).sum() == -len(large)
    future.result()[:] = 7
    assert client.submit(np.max, future).result(60) == -1
    assert resident_bytes(servers[0]) + own_bytes(servers[1]) < before + (20 << 20)
    del future
    eventually(lambda: not any(map(segments, servers)), "the segments are freed")


def test_a_scheduler_keeps_more_values_than_it_has_descriptors(cluster: Cluster) -> None:
    resource.prlimit(cluster.scheduler().pid, resource.RLIMIT_NOFILE, (128, 128))
    cluster.worker()
    client = cluster.client()
    before = len(os.listdir("/proc/self/fd"))
    futures = [client.submit(np.negative, np.full(COUNT, number)) for number in range(150)]
    assert [-future.result(60)[-1] for future in futures] == list(range(150))
    eventually(lambda: len(os.listdir("/proc/self/fd")) < before + 5, "results take no descriptors")


def test_a_client_without_descriptors_gets_copies(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    program = f"""
import contextlib, os, resource, isthmus
with isthmus.Client({cluster.address!r}) as client:
    assert client.submit(bytes.upper, b"a").result(60) == b"A"
    resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
    with contextlib.suppress(OSError):
        while True:
            os.dup(0)
    assert client.submit(bytes.upper, b"a" * 2**21).result(60) == b"A" * 2**21
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


def test_files_that_are_no_segments_are_not_kept(cluster: Cluster) -> None:
    scheduler = cluster.scheduler()
    cluster.worker()
    before = len(os.listdir(f"/proc/{scheduler.pid}/fd"))
    head = struct.pack("!BQ", zmtp.SEGMENT | zmtp.LONG | zmtp.MORE, 4096)
    with socket.socket(socket.AF_UNIX) as peer, open(os.memfd_create("isthmus-value"), "wb") as unsealed:
        unsealed.truncate(4096)
        peer.settimeout(60)
        peer.connect(cluster.address.removeprefix("ipc://"))
        peer.sendall(zmtp.GREETING + zmtp.ready(takes_segments=True) + zmtp.head(zmtp.MORE, 1) + b"x")
        for _ in range(50):
            socket.send_fds(peer, [head], [unsealed.fileno()] * 3)
        peer.sendall(zmtp.command(b"PING", bytes(2)))
        assert any(b"PONG" in data for data in iter(lambda: peer.recv(4096), b""))
        assert segments(scheduler.pid) == 0
        assert len(os.listdir(f"/proc/{scheduler.pid}/fd")) < before + 5
    assert use(cluster.client(), np.arange(COUNT))


def test_an_embedded_cluster_shares_arguments_and_results() -> None:
    with Client(slots=1) as client:
        assert use(client, np.arange(COUNT), times=1)
        result = client.submit(np.arange, COUNT).result(60)
    assert re.search(f"{result.ctypes.data:x}-.*isthmus-value", Path("/proc/self/maps").read_text())
    assert result.sum() == TOTAL
