"""A large value that many tasks need is in shared memory, and still behaves like a copy for each of them."""

from __future__ import annotations

import os
import resource
import socket
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from cluster_kit import Cluster, children_of, eventually, resident_bytes

from isthmus import Client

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


@pytest.mark.parametrize(("limit", "most"), [(resource.RLIMIT_FSIZE, 1 << 20), (resource.RLIMIT_NOFILE, 40)])
def test_values_are_copied_if_the_worker_is_limited(cluster: Cluster, limit: int, most: int) -> None:
    cluster.scheduler()
    worker = cluster.worker()
    client = cluster.client()
    values = [client.put(np.arange(COUNT)) for _ in range(12)]
    assert values[0].exception(60) is None
    resource.prlimit(worker.pid, limit, (most, most))
    assert False in [use(client, value) for value in values]


def test_values_are_copied_if_too_many_descriptors_are_in_sockets(cluster: Cluster) -> None:
    cluster.scheduler()
    # The limit does not apply to a privileged process.
    prefix = ("setpriv", "--bounding-set=-sys_resource,-sys_admin") if os.getuid() == 0 else ()
    arguments = ("--connect", cluster.address, "--slots", "1", "--python", sys.executable)
    worker = cluster.start("worker", "worker", *arguments, prefix=prefix)
    eventually(cluster.nodes, "the worker joins")
    client = cluster.client()
    value = client.put(np.arange(COUNT))
    assert use(client, value)
    resource.prlimit(worker.pid, resource.RLIMIT_NOFILE, (200, 200))
    sender, receiver = socket.socketpair()
    with sender, receiver, Path(os.devnull).open() as file:
        socket.send_fds(sender, [b"x"], [file.fileno()] * 250)
        assert not use(client, value)
    assert use(client, value)
