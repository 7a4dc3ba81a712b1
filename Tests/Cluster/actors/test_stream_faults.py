"""Streams while executors, workers, schedulers and readers are killed, and between machines."""

from __future__ import annotations

import itertools
import os
import signal
import sys
from pathlib import Path

import pytest
import stream_tasks as tasks
from kit.cluster import RELEASE, eventually
from kit.ports import free_port

import isthmus

COUNT = 20_000


@pytest.mark.parametrize("victim", ["executor", "worker"])
@pytest.mark.timing
def test_after_a_loss_a_stream_resumes_or_ends_with_an_error(cluster, victim):
    cluster.scheduler("--worker-lease", "2")
    cluster.worker(slots=2)
    client = cluster.client()
    files = [cluster.directory / name for name in ("once", "again")]
    once = client.stream(tasks.noting_process, COUNT, files[0])
    again = client.options(idempotent=True).stream(tasks.noting_process, COUNT, files[1])
    assert next(once) == next(again) == 0
    processes = [int(file.read_text()) for file in files]
    if victim == "executor":
        for process in processes:
            os.kill(process, signal.SIGKILL)
    else:
        cluster.kill("worker")
        cluster.worker(name="other")
    numbers = [0]
    with pytest.raises(isthmus.ExecutorCrashed if victim == "executor" else isthmus.TaskLost):
        numbers.extend(once)
    assert numbers == list(range(len(numbers)))
    assert list(again) == list(range(1, COUNT))
    # It would wait for the clients of the killed executors.
    cluster.kill("scheduler")


def test_streams_go_on_through_restarts_of_the_scheduler(cluster):
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker("--swift", str(RELEASE / "TestFunctions"), slots=3)
    client = cluster.client()
    streams = [client.stream(function, COUNT) for function in (tasks.numbers, isthmus.swift("numbers"))]
    large = client.stream(tasks.arrays, [2 << 20] * 6)
    rows, fills = zip(*streams, strict=True), []
    seen = []
    for _ in range(2):
        fills.append(next(large)[0])
        seen += itertools.islice(rows, 3_000)
        cluster.kill("scheduler")
        seen += itertools.islice(rows, 1)
        cluster.scheduler(*state)
    assert [*seen, *rows] == [(number, number) for number in range(COUNT)]
    assert fills + [array[0] for array in large] == list(range(6))


def test_the_task_of_a_killed_reader_is_stopped(cluster, tmp_path):
    # The tasks of a durable client outlive it, so only the service can stop this one.
    cluster.scheduler("--state", str(cluster.directory / "state"))
    cluster.worker()
    marker = tmp_path / "count"
    program = (
        "import isthmus, os, stream_tasks\n"
        f"client = isthmus.Client({cluster.address!r}, lease=3)\n"
        f"for _ in client.stream(stream_tasks.endless, 0, {str(marker)!r}): os._exit(0)"
    )
    cluster.expected_dead.add("reader")
    assert cluster.start("reader", "-c", program, binary=Path(sys.executable)).wait() == 0
    eventually(marker.exists, "the generator has cleaned up")
    client = cluster.client()
    eventually(lambda: not any(batch.unfinished for batch in client.batches()), "the task has ended")


def test_large_items_cross_tcp(cluster):
    keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    cluster.worker("--keys", str(keys / "worker.key"), address=address)
    sizes = [1, 100 << 20, 2 << 20]
    with isthmus.Client(address, keys=keys / "client.key") as client:
        assert [(array.size, array[-1]) for array in client.stream(tasks.arrays, sizes)] == [
            (size, number) for number, size in enumerate(sizes)
        ]
