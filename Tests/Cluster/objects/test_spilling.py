"""A store stays within its bound: values go to the disk, and tasks wait if that takes no more."""

from __future__ import annotations

import concurrent.futures
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import BINARY, RELEASE, Cluster, eventually, library_of
from kit.stores import (
    MEBIBYTE,
    block,
    first_is_last,
    nested_plus,
    number_of,
    runs,
    spill_file,
    stores,
    wait_until_empty,
)

import isthmus

BOUND = 64 * MEBIBYTE


def small_store(cluster: Cluster, folder: Path, *arguments: str) -> isthmus.Client:
    cluster.scheduler()
    cluster.worker("--object-memory", str(BOUND), "--spill", str(folder), *arguments, slots=2)
    return cluster.client()


def shared_bytes(pid: int) -> int:
    """The size of the segments that a process keeps, whether or not it has touched them."""
    lines = Path(f"/proc/{pid}/maps").read_text().splitlines()
    ranges = (line.split()[0].split("-") for line in lines if "isthmus-value" in line)
    return sum(int(end, 16) - int(start, 16) for start, end in ranges)


def watch(futures: list[isthmus.Future[Any]], pids: list[int]) -> int:
    """Wait for the futures. Returns the most shared memory that any of the processes had meanwhile."""
    peak = 0
    while concurrent.futures.wait(futures, timeout=0.005).not_done:
        peak = max(peak, *map(shared_bytes, pids))
    return peak


@pytest.mark.long
def test_ten_times_the_bound_passes_through_a_store(cluster: Cluster, tmp_path: Path) -> None:
    client = small_store(cluster, tmp_path)
    servers = [process.pid for process in cluster.processes.values()]
    values = [client.submit(block, number, 2) for number in range(320)]
    numbers = [client.submit(number_of, value) for value in values]
    assert watch(numbers, servers) <= 1.1 * BOUND
    assert [number.result() for number in numbers] == list(range(320))
    assert number_of(values[0].result(60)) == 0
    eventually(lambda: stores(client)["worker"].spilled_bytes > 8 * BOUND, "the rest is on the disk")
    file = spill_file(cluster.processes["worker"].pid, tmp_path)
    assert list(tmp_path.iterdir()) == []
    del values
    wait_until_empty(client)
    eventually(lambda: file.stat().st_blocks * 512 < MEBIBYTE, "the disk space is returned")


def test_a_function_that_returned_small_values_may_return_large_ones(
    cluster: Cluster, tmp_path: Path
) -> None:
    client = small_store(cluster, tmp_path, "--spill-max", "0")
    assert len(list(client.map(len, [client.submit(block, 0, 0) for _ in range(2_000)]))) == 2_000
    values = [client.submit(block, number, 2) for number in range(300)]
    eventually(lambda: "waits for room" in explanations(cluster, values), "tasks wait")
    # What was in the pipelines of the executors could not be stopped.
    assert sum(value.done() for value in values) < 200


@pytest.mark.parametrize("verb", ["up", "scheduler"])
def test_values_that_are_put_are_spilled_too(cluster: Cluster, tmp_path: Path, verb: str) -> None:
    options = ("--object-memory", str(BOUND), "--spill", str(tmp_path))
    if verb == "up":
        cluster.start("up", "up", "--directory", str(cluster.directory), "--python", sys.executable, *options)
        eventually(lambda: cluster.control_answers() and cluster.nodes(), "the cluster serves")
    else:
        cluster.scheduler(*options)
    client = cluster.client()
    values = [client.put(block(number, 4)) for number in range(32)]
    assert not concurrent.futures.wait(values, timeout=60).not_done
    eventually(lambda: shared_bytes(cluster.processes[verb].pid) <= 1.1 * BOUND, "it is within its bound")
    assert [number_of(value.result(60)) for value in values] == list(range(32))


def test_a_put_is_refused_while_neither_memory_nor_disk_has_room(cluster: Cluster) -> None:
    cluster.scheduler("--object-memory", str(BOUND), "--spill-max", "0")
    client = cluster.client()
    values = [client.put(block(number, 8)) for number in range(100)]
    assert not concurrent.futures.wait(values, timeout=60).not_done
    assert number_of(values[0].result(60)) == 0
    with pytest.raises(isthmus.LimitExceeded, match=r"no room.*--spill-max"):
        values[-1].result(60)
    values.clear()
    wait_until_empty(client)
    assert number_of(client.put(block(7, 8)).result(60)) == 7


@pytest.mark.parametrize("idempotent", [True, False])
def test_tasks_do_not_wait_for_a_second_copy_that_no_store_can_take(
    cluster: Cluster, idempotent: bool
) -> None:
    """Their arguments fill the scheduler's store, and are too large for a lineage."""
    full = "--object-memory", str(BOUND), "--spill-max", "0"
    cluster.scheduler(*full)
    cluster.worker(*full, slots=2)
    client = cluster.client().options(idempotent=idempotent)
    futures = {client.submit(np.add, block(number, 8), 1): number + 1 for number in range(20)}
    # Not in their order: tasks may overtake one that waits for room, and their values would fill the store.
    for future in concurrent.futures.as_completed(futures, timeout=60):
        assert number_of(future.result(60)) == futures.pop(future)


def explanations(cluster: Cluster, futures: list[isthmus.Future[Any]]) -> str:
    waiting = [future for future in futures if not future.done()][:2]
    return "".join(cluster.verb("explain", future.task_id).stdout for future in waiting)


@pytest.mark.parametrize(
    "trouble", ["limit", pytest.param("full", marks=pytest.mark.needs("namespaces")), "removed", "ulimit"]
)
def test_intake_stops_while_the_disk_takes_nothing(cluster: Cluster, tmp_path: Path, trouble: str) -> None:
    folder, log = tmp_path / "spill", tmp_path / "log"
    folder.mkdir()
    arguments = ["--connect", cluster.address, "--slots", "2", "--python", sys.executable, "--name", "worker"]
    arguments += ["--object-memory", "32MiB", "--spill", str(folder)]
    arguments += ["--spill-max", "8MiB" if trouble == "limit" else "1GiB"]
    mount = f'mount -t tmpfs -o size=8m none {folder} && exec "$@"'
    prefix, why = {
        "limit": ((), "--spill-max"),
        "full": (("unshare", "-rm", "sh", "-c", mount, "sh"), "No space left"),
        "removed": ((), "No such file"),
        "ulimit": (("prlimit", f"--fsize={8 * MEBIBYTE}"), "File too large"),
    }[trouble]
    cluster.scheduler()
    cluster.start("worker", "worker", *arguments, prefix=prefix)
    eventually(cluster.nodes, "the worker joins")
    if trouble == "removed":
        folder.rmdir()
    client = cluster.client()
    values = [client.submit(block, number, 2, str(log)) for number in range(30)]
    eventually(lambda: "waits for room" in (text := explanations(cluster, values)) and why in text, why)
    assert why in stores(client)["worker"].trouble
    assert why in cluster.verb("status").stdout
    assert client.submit(abs, -1).result(60) == 1

    # Using the values and releasing them makes room for the others.
    numbers = [client.submit(number_of, value) for value in values]
    values.clear()
    assert [number.result(60) for number in numbers] == list(range(30))
    assert sorted(runs(log)) == list(range(30))


def test_intake_stops_while_the_disk_is_slow(cluster: Cluster, tmp_path: Path) -> None:
    gate, log = tmp_path / "gate", tmp_path / "log"
    cluster.environment = {"LD_PRELOAD": library_of("slow_disk", tmp_path), "SLOW_DISK_GATE": str(gate)}
    client = small_store(cluster, tmp_path)
    values = [client.submit(block, number, 4, str(log)) for number in range(30)]
    eventually(lambda: "wait for its disk" in explanations(cluster, values), "explain names the disk")
    assert "wait for its disk" in cluster.verb("status").stdout
    assert not any(store.trouble for store in client.memory())
    assert len(runs(log)) < 30

    gate.touch()
    assert [client.submit(number_of, value).result(60) for value in values] == list(range(30))
    assert sorted(runs(log)) == list(range(30))
    eventually(lambda: "its disk" not in cluster.verb("status").stdout, "nothing waits any more")


@pytest.mark.parametrize("folder", ["/proc", "/proc/version", "/proc/nowhere"])
def test_an_unusable_folder_is_refused_at_the_start(cluster: Cluster, folder: str) -> None:
    command = [str(BINARY), "scheduler", "--directory", str(cluster.directory), "--spill", folder]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode != 0
    assert "cannot use the folder of --spill" in done.stderr
    assert folder in done.stderr


@pytest.mark.parametrize("language", ["python", "swift"])
def test_later_results_of_a_map_make_room_for_the_next(
    cluster: Cluster, tmp_path: Path, language: str
) -> None:
    cluster.scheduler()
    cluster.worker("--object-memory", "32MiB", "--spill-max", "0", slots=2)
    log = str(tmp_path / "log")
    if language == "python":
        values = cluster.client().options(retries=1).map(first_is_last, range(12), [log] * 12, timeout=60)
        numbers = [value[0] for value in values]
    else:
        command = [str(RELEASE / "TestFunctions"), "map", cluster.address, log]
        numbers = list(map(int, subprocess.check_output(command, timeout=60).split()))
    assert numbers == list(range(12))
    assert sorted(runs(Path(log))) == [0, *range(12)]


@pytest.mark.parametrize("language", ["python", "swift"])
def test_a_shutdown_makes_room_for_the_tasks_that_it_waits_for(cluster: Cluster, language: str) -> None:
    cluster.scheduler()
    cluster.worker("--object-memory", "32MiB", "--spill-max", "0")
    program = """
import sys, isthmus
with isthmus.Client(sys.argv[1]) as client:
    passed_on = [client.submit(bytes, 4 << 20) for _ in range(4)]
    unread = [client.submit(bytearray, value) for value in passed_on * 3]
print(*(len(value.result()) for value in unread))
"""
    command = {
        "python": [sys.executable, "-c", program, cluster.address],
        "swift": [str(RELEASE / "TestFunctions"), "shutdown", cluster.address],
    }[language]
    assert list(map(int, subprocess.check_output(command, timeout=60).split())) == [4 * MEBIBYTE] * 12


def test_a_store_that_is_full_of_arguments_runs_their_tasks(monkeypatch: pytest.MonkeyPatch) -> None:
    def tripled(value: bytes) -> bytes:
        if value[0] == 1:
            client = isthmus.get_client()
            eventually(lambda: any(store.trouble for store in client.memory()), "a store is full")
        return value * 3

    monkeypatch.setenv("ISTHMUS_OBJECT_MEMORY", "32MiB")
    monkeypatch.setenv("ISTHMUS_SPILL_MAX", "0")
    with isthmus.Client(slots=1) as client:
        elements = (bytes([number]) * 4 * MEBIBYTE for number in range(14))
        values = client.map(tripled, elements, timeout=60, chunksize=1, buffersize=12)
        assert [value[0] for value in values] == list(range(14))


def test_another_worker_takes_the_tasks_of_a_full_one(cluster: Cluster, tmp_path: Path) -> None:
    client = small_store(cluster, tmp_path, "--spill-max", "0")
    values = [client.submit(block, number, 4) for number in range(30)]
    eventually(lambda: "waits for room" in explanations(cluster, values), "tasks wait")
    cluster.worker(name="roomy")
    assert [client.submit(number_of, value).result(60) for value in values] == list(range(30))


@pytest.mark.parametrize("damage", ["truncated", "flipped"])
def test_a_damaged_value_is_computed_again(cluster: Cluster, tmp_path: Path, damage: str) -> None:
    client, log = small_store(cluster, tmp_path / "spill"), tmp_path / "log"
    values = [client.submit(block, number, 4, str(log)) for number in range(24)]
    assert not concurrent.futures.wait(values, timeout=60).not_done
    with spill_file(cluster.processes["worker"].pid, tmp_path / "spill").open("r+b") as file:
        if damage == "truncated":
            file.truncate(MEBIBYTE)
        else:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, MEBIBYTE)[0] ^ 1]), MEBIBYTE)
    assert [client.submit(number_of, value).result(60) for value in values] == list(range(24))
    assert len(runs(log)) == 25 if damage == "flipped" else len(runs(log)) > 25
    assert "cannot be read" in cluster.log("worker")


def test_tasks_that_wait_for_tasks_do_not_keep_their_room(cluster: Cluster, tmp_path: Path) -> None:
    client = small_store(cluster, tmp_path)
    assert number_of(client.submit(nested_plus, block(0, 16), 6).result(60)) == 6


def test_what_fits_nowhere_names_the_limit(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler("--object-memory", "32MiB", "--spill", str(tmp_path))
    cluster.worker("--object-memory", "48MiB", "--spill", str(tmp_path))
    client = cluster.client()
    halves = [client.submit(block, number, 30) for number in range(2)]
    for future in (
        client.submit(block, 0, 50),
        client.submit(block, 0, 40),
        client.put(block(0, 40)),
        client.submit(len, halves),
    ):
        with pytest.raises(isthmus.LimitExceeded, match="--object-memory"):
            future.result(60)
    assert [client.submit(number_of, half).result(60) for half in halves] == [0, 1]


def test_a_task_goes_to_the_store_that_is_large_enough(cluster: Cluster, tmp_path: Path) -> None:
    client = small_store(cluster, tmp_path)
    parts = [client.submit(block, number, 30) for number in range(3)]
    concurrent.futures.wait(parts)
    cluster.worker(name="roomy")
    assert client.submit(len, parts).result(60) == 3


@pytest.mark.needs("namespaces")
def test_the_default_bound_is_a_share_of_the_container(cluster: Cluster) -> None:
    limits = "mkdir /sys/fs/cgroup/memory && cd /sys/fs/cgroup && echo 1000000000 | tee memory.max"
    script = f'mount -t tmpfs none /sys/fs/cgroup && {limits} > memory/memory.limit_in_bytes && exec "$@"'
    arguments = ("scheduler", "--directory", str(cluster.directory))
    cluster.start("scheduler", *arguments, prefix=("unshare", "-rm", "sh", "-c", script, "sh"))
    eventually(cluster.control_answers, "the scheduler answers")
    assert stores(cluster.client())["scheduler"].memory_max == 400_000_000


def test_an_embedded_cluster_takes_its_bounds_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ISTHMUS_OBJECT_MEMORY", "64MiB")
    monkeypatch.setenv("ISTHMUS_SPILL_MAX", "0")
    with isthmus.Client(slots=1) as client:
        assert (stores(client)["scheduler"].memory_max, stores(client)["scheduler"].spill_max) == (BOUND, 0)
    monkeypatch.setenv("ISTHMUS_OBJECT_MEMORY", "plenty")
    with pytest.raises(isthmus.ClusterError, match="ISTHMUS_OBJECT_MEMORY=plenty: give a size"):
        isthmus.Client(slots=1)


def test_a_killed_worker_leaves_nothing_on_the_disk(cluster: Cluster, tmp_path: Path) -> None:
    client = small_store(cluster, tmp_path)
    values = [client.submit(block, number, 4) for number in range(50)]
    eventually(lambda: stores(client)["worker"].spilled_bytes, "it spills")
    cluster.kill("worker")
    assert list(tmp_path.iterdir()) == []
    cluster.worker(name="next")
    assert [client.submit(number_of, value).result(60) for value in values] == list(range(50))
