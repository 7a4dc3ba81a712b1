"""What workers measure, and what they do when memory is short."""

import mmap
import os
import subprocess
import sys
import time

import cluster_tasks as tasks
import nested_tasks
import pytest
from kit.cluster import BINARY, RELEASE, eventually, resident_bytes
from kit.monitor import metric, view

import isthmus

ALWAYS_SHORT = ("--memory-pause", "0.001%")


def paused(cluster):
    return {node["name"]: node["paused"] for node in cluster.nodes() if node["paused"]}


def test_usage_is_shown_everywhere(cluster, tmp_path):
    def work(gate):
        len(b"x" * (100 << 20))
        while not gate.exists():
            sum(range(100_000))
            time.sleep(0.01)
        return os.getpid()

    def measured():
        usage = cluster.nodes()[0]["usage"]
        is_complete = usage and usage["disk_free_bytes"] and usage["cpu_share"]
        return (
            is_complete
            and any(e["cpu"] and e["peak_bytes"] > 100 << 20 for e in usage["executors"])
            and usage
        )

    cluster.scheduler()
    cluster.worker()
    future = cluster.client().submit(work, tmp_path / "gate")
    usage = eventually(measured, "the worker has measured its task")
    (tmp_path / "gate").touch()
    assert [executor["pid"] for executor in usage["executors"]] == [future.result(60)]
    assert usage["memory_share"] == pytest.approx(
        usage["memory_used_bytes"] / usage["memory_total_bytes"], abs=0.001
    )
    assert 0 < usage["cpus"] <= len(os.sched_getaffinity(0))
    assert str(future.result()) in cluster.verb("nodes", "--executors").stdout
    assert eventually(lambda: metric(cluster, "isthmus_disk_used_ratio", node="worker"), "a sample") <= 1
    assert metric(cluster, "isthmus_worker_memory_ratio", worker="worker") > 0
    assert view(cluster, "workers")["workers"][0]["usage"].keys() == usage.keys()
    for verb in ("nodes", "top"):
        assert "B/s" in cluster.verb(verb).stdout


def test_a_worker_pauses_says_why_and_resumes(cluster, tmp_path):
    def hold(folder):
        memory = [mmap.mmap(-1, 1 << 20, mmap.MAP_PRIVATE | mmap.MAP_POPULATE) for _ in range(200)]
        (folder / "full").touch()
        tasks.wait_for_file(str(folder / "shrink"))
        del memory[: int((folder / "excess").read_text())]
        tasks.wait_for_file(str(folder / "free"))
        del memory
        tasks.wait_for_file(str(folder / "end"))

    def mebibytes():
        return [executor["resident_bytes"] >> 20 for executor in cluster.nodes()[0]["usage"]["executors"]]

    cluster.scheduler()
    cluster.worker("--memory-pause", "200MiB", slots=2)
    client = cluster.client()
    holder = client.submit(hold, tmp_path)
    assert eventually(lambda: paused(cluster), "it pauses") == {"worker": ["short of memory"]}
    waiting = client.submit(abs, -1)
    eventually(
        lambda: "short of memory" in cluster.verb("explain", str(waiting.task_id)).stdout, "it says why"
    )
    assert "paused: short of memory" in cluster.verb("nodes").stdout
    assert "short of memory" in cluster.log("worker")
    assert not waiting.done()
    eventually(lambda: "worker_short_of_memory" in cluster.log("scheduler"), "the alert fires")

    # A little below the threshold is not enough.
    eventually((tmp_path / "full").exists, "the task has its memory")
    excess = sum(resident_bytes(executor["pid"]) for executor in cluster.nodes()[0]["usage"]["executors"]) - (
        195 << 20
    )
    (tmp_path / "excess").write_text(str(excess >> 20))
    (tmp_path / "shrink").touch()
    eventually(lambda: sum(mebibytes()) < 199, "it reports less")
    assert paused(cluster)
    (tmp_path / "free").touch()
    eventually(lambda: not paused(cluster), "it resumes")
    assert (waiting.result(60), holder.done()) == (1, False)
    (tmp_path / "end").touch()


def test_a_worker_on_a_full_machine_is_the_last_resort(cluster):
    cluster.scheduler()
    cluster.worker(*ALWAYS_SHORT, slots=2)
    eventually(lambda: paused(cluster), "it pauses")
    client = cluster.client()
    assert list(client.map(abs, range(200), timeout=60)) == list(range(200))
    assert client.submit(nested_tasks.depth, 5).result(60) == 5
    other = cluster.worker("--memory-pause", "never", name="other")
    futures = [client.submit(os.getppid) for _ in range(100)]
    assert {future.result(60) for future in futures} == {other.pid}


@pytest.mark.parametrize("amount", ["90", "0.9", "0%", "101%", "nan%", ""])
def test_a_wrong_threshold_is_refused(amount, tmp_path):
    command = [BINARY, "worker", "--connect", f"ipc://{tmp_path}/none", "--memory-pause", amount]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0
    assert "a share such as 90%" in done.stderr


def test_an_outcome_has_the_cpu_time():
    burn = "import time\nend = time.process_time() + 0.05\nwhile time.process_time() < end: pass\n"

    def ended(*call):
        future = client.submit(*call)
        future.exception(60)
        return future.outcome

    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        for rest in ("", "print(1)", "1 / 0"):
            assert ended(exec, burn + rest, {}).cpu > 0.045
        for size in (1 << 17, 1 << 23):
            assert ended(lambda size: exec(burn, {}) or bytes(size), size).cpu > 0.045
        assert ended(subprocess.call, [sys.executable, "-c", burn]).cpu > 0.045
        slept = ended(time.sleep, 0.3)
        assert slept.cpu < slept.ran / 2
        tiny = [client.submit(abs, 1) for _ in range(100)]
        assert all(future.result(60) and future.outcome.cpu is not None for future in tiny)
        assert ended(isthmus.swift("total"), [0.5] * 100_000).cpu > 0
        assert ended(os._exit, 1).cpu is None
