"""Each GPU is assigned to a task, and no other task can use it at the same time."""

from __future__ import annotations

import atexit
import fcntl
import json
import os
import random
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import Any

import cluster_tasks as tasks
import pytest
from kit.cluster import Cluster, eventually

import isthmus


def notes_of(trace: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in trace.read_text().splitlines()] if trace.exists() else []


def check_shares(trace: Path) -> None:
    """No GPU is used beyond its capacity at any time, and each process always had the same GPUs."""
    uses: dict[tuple[int, float], dict[str, Any]] = {}
    for note in notes_of(trace):
        uses[note["pid"], note["begun"]] = note
        assert note["believed"] == note["listed"]
    changes = defaultdict(list)
    for use in uses.values():
        for gpu in filter(None, use["listed"].split(",")):
            changes[gpu] += [(use["begun"], min(use["share"], 1)), (use["ended"], -min(use["share"], 1))]
    for gpu, steps in changes.items():
        taken = 0.0
        for _, change in sorted(steps):
            taken += change
            assert taken < 1.001, f"{gpu} is used {taken:.2f} times at once"


@pytest.mark.parametrize("seed", [1, 2])
def test_gpus_are_never_used_beyond_their_capacity(cluster: Cluster, tmp_path: Path, seed: int) -> None:
    cluster.scheduler()
    cluster.worker("--gpus", "GPU-a,GPU-b", slots=4)
    client = cluster.client()
    trace = tmp_path / "trace"
    shares: list[float] = [1, 1, 2, 0.5, 0.5, 0.6, 0.3, 0.25, 0] * 6
    dice = random.Random(seed)
    dice.shuffle(shares)
    # These kill their own executors, because a kill from here could come after the end of the attempt.
    with_gpu = [number for number, share in enumerate(shares) if share]
    markers = {with_gpu[place]: str(tmp_path / f"killed{place}") for place in (5, 20, 35)}
    futures = [
        client.options(resources={"gpu": share}).submit(
            tasks.use_gpus, str(trace), share, 0.02, markers.get(number, "")
        )
        for number, share in enumerate(shares)
    ]
    for share, future in zip(shares, futures, strict=True):
        names = future.result(120)
        assert len(names) == (1 if 0 < share < 1 else share)
        assert set(names) <= {"GPU-a", "GPU-b"}
    assert len(list(tmp_path.glob("killed*"))) == 3
    check_shares(trace)


def test_executors_are_replaced_when_their_gpus_change(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    # With a single slot, the process must be replaced for each set of GPUs.
    cluster.worker("--resource", "gpu=2", slots=1)
    client = cluster.client()
    trace = tmp_path / "trace"
    for share, names in [(1, ["0"]), (2, ["0", "1"]), (0, []), (0.5, ["0"]), (1, ["0"])]:
        future = client.options(resources={"gpu": share}).submit(tasks.use_gpus, str(trace), share, 0)
        assert future.result(60) == names
    check_shares(trace)
    ended = [note for note in notes_of(trace) if "ended" in note]
    assert [note["listed"] for note in ended] == ["0", "0,1", "", "0", "0"]
    assert len({note["pid"] for note in ended}) == 4, "the last two could share a process"


def test_gpu_numbers_refer_to_the_visible_devices_of_the_worker(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.environment["CUDA_VISIBLE_DEVICES"] = "4,5,7"
    cluster.worker("--gpus", "2,1")
    client = cluster.client().options(resources={"gpu": 2})
    assert client.submit(isthmus.get_devices).result(60) == ["7", "5"]
    assert client.submit(os.getenv, "HIP_VISIBLE_DEVICES").result(60) == "7,5"


def test_a_task_gets_no_list_that_libraries_would_cut(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--gpus", "0,2,GPU-6a2f")
    client = cluster.client()
    assert client.options(resources={"gpu": 2}).submit(isthmus.get_devices).result(60) == ["0", "2"]
    error = client.options(resources={"gpu": 3}).submit(isthmus.get_devices).exception(60)
    assert "0,2,GPU-6a2f are named partly by number and partly by id" in str(error)
    assert "tasks that get gpus of both forms will fail" in cluster.log("worker")


def test_an_idle_executor_ends_before_another_gets_its_gpu(cluster: Cluster, tmp_path: Path) -> None:
    def hold() -> int:
        """Keeps the devices until the process has ended, which takes a while."""
        held = sys.__dict__.setdefault("held_devices", {})
        for name in set(isthmus.get_devices()) - held.keys():
            held[name] = os.open(tmp_path / name, os.O_CREAT | os.O_RDWR)
            fcntl.flock(held[name], fcntl.LOCK_EX | fcntl.LOCK_NB)
            atexit.register(time.sleep, 0.3)
        return os.getpid()

    cluster.scheduler()
    cluster.worker("--gpus", "2", slots=3)
    first, second = cluster.client(), cluster.client(env={"OTHER": "1"})
    turns = [(first, 1), (first, 1), (first, 2), (second, 2), (first, 0.5), (second, 1)]
    pids = [client.options(resources={"gpu": gpus}).submit(hold).result(60) for client, gpus in turns]
    assert pids[0] == pids[1]
    assert len(set(pids)) == 5


def test_executors_whose_shares_fit_together_stay(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--gpus", "1", slots=2)
    views = [cluster.client(env={"NAME": name}).options(resources={"gpu": 0.5}) for name in "ab"]
    pids = [view.submit(os.getpid).result(60) for view in views * 2]
    assert pids[:2] == pids[2:]


def test_an_env_cannot_override_the_assignment(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--gpus", "4,")
    env = {"CUDA_VISIBLE_DEVICES": "2,3"}
    with pytest.raises(isthmus.IsthmusError, match="CUDA_VISIBLE_DEVICES cannot be set"):
        cluster.client(env=env).submit(abs, 1).result(60)
    view = cluster.client(env={"CUDA_VISIBLE_DEVICES": ""}).options(resources={"gpu": 1})
    assert view.submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(60) == "4"
    show = isthmus.command("printenv", "CUDA_VISIBLE_DEVICES", text=True)
    with pytest.raises(isthmus.TaskNotLoadable, match="cannot set CUDA_VISIBLE_DEVICES"):
        view.submit(show, env=env).result(60)
    assert view.submit(show).result(60).stdout == "4\n"
    assert view.submit(show, env={"CUDA_VISIBLE_DEVICES": ""}).result(60).stdout == "\n"


@pytest.mark.parametrize(
    ("gpus", "words"),
    [
        ("3", "CUDA_VISIBLE_DEVICES of this worker names 2"),
        ("0,0", "one of them is named twice"),
        ("65", "up to 64 gpus"),
        ("-1", "--gpus -1: the number of gpus cannot be negative"),
        ("0,-1", "a gpu has a number from 0, not -1"),
    ],
)
def test_invalid_gpus_are_refused_with_an_explanation(cluster: Cluster, gpus: str, words: str) -> None:
    cluster.environment["CUDA_VISIBLE_DEVICES"] = "4,5"
    process = cluster.start("worker", "worker", "--connect", cluster.address, "--gpus", gpus)
    cluster.expected_dead.add("worker")
    assert process.wait(60) == 2
    assert words in cluster.log("worker")


def test_a_worker_without_gpus_does_not_change_the_environment(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.environment["CUDA_VISIBLE_DEVICES"] = "5"
    cluster.worker()
    client = cluster.client()
    assert client.submit(os.getenv, "CUDA_VISIBLE_DEVICES").result(60) == "5"
    assert client.submit(isthmus.get_devices).result(60) == []


def test_nodes_and_status_show_used_resources(cluster: Cluster, tmp_path: Path) -> None:
    cluster.scheduler()
    cluster.worker(
        "--gpus", "0,GPU-6a2f", "--resource", "memory=2GB", "--label", "zone=a", "--label", "a=b", slots=4
    )
    client, gate = cluster.client(), tmp_path / "gate"
    requests = [{"gpu": 1}, {"gpu": 0.25, "cpu": 0.5, "memory": 10**9}]
    futures = [
        client.options(resources=request).submit(tasks.wait_for_file, str(gate), 1) for request in requests
    ]
    eventually(lambda: all(future.running() for future in futures), "both run")
    (node,) = cluster.nodes()
    offered = {"cpu": [4_000, 1_500], "memory": [2 * 10**9, 10**9], "gpu": [2_000, 1_250]}
    assert {each["name"]: [each["offered"], each["taken"]] for each in node["resources"]} == offered
    assert sorted((gpu["name"], gpu["taken"]) for gpu in node["gpus"]) in (
        [("0", 1_000), ("GPU-6a2f", 250)],
        [("0", 250), ("GPU-6a2f", 1_000)],
    )
    assert cluster.listing("status")["resources"] == node["resources"]
    shown = cluster.verb("nodes").stdout
    assert "cpu 1.5/4, memory 1.0 GB/2.0 GB, gpu 1.25/2 (" in shown
    assert "a=b,zone=a" in shown
    assert "cpu 1.5/4" in cluster.verb("status").stdout
    gate.touch()
    assert [future.result(60) for future in futures] == [1, 1]
