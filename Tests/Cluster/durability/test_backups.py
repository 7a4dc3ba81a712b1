"""A backup of a cluster under load restores elsewhere, with all that was accepted before it."""

from __future__ import annotations

import contextlib
import shutil
import stat
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import BINARY, DEADLINE_SECONDS, STORED, Cluster, eventually, temporary_cluster
from kit.redis_server import RedisServer

LARGE = 3 << 20


def back_up(state: Path | str, to: Path) -> subprocess.CompletedProcess[str]:
    command = [BINARY, "backup", "--state", state, "--to", to]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=DEADLINE_SECONDS)


def leave_work(cluster: Cluster) -> str:
    """Leave results and waiting tasks with large values, and no worker. Returns the id of a waiting job."""
    worker, client = cluster.worker(), cluster.client()
    with client.detached("night") as batch:
        batch.submit(tasks.repeated, "a", LARGE >> 20).result(DEADLINE_SECONDS)
        cluster.expected_dead.add("worker")
        worker.terminate()
        worker.wait(DEADLINE_SECONDS)
        batch.submit(len, bytes(LARGE))
        batch.submit(len, batch.put(bytes(LARGE + 1)))
    return client.enqueue(tasks.double, 21).id


@contextlib.contextmanager
def load(cluster: Cluster) -> Iterator[list[int]]:
    """Put numbers into a queue, and yield those that are confirmed. Ballast causes snapshots."""
    client, confirmed, is_over = cluster.client(), [], threading.Event()

    def work() -> None:
        numbers, ballast = client.queue("numbers"), client.queue("ballast")
        while not is_over.is_set():
            ballast.put(bytes(500_000))
            numbers.put(len(confirmed)).result(DEADLINE_SECONDS)
            confirmed.append(len(confirmed))
            ballast.get(timeout=DEADLINE_SECONDS).ack()

    with ThreadPoolExecutor() as threads:
        working = threads.submit(work)
        try:
            eventually(lambda: confirmed or working.done(), "the load has begun")
            yield confirmed
        finally:
            is_over.set()
        working.result()


def assert_restored(state: str, count: int, job: str | None = None) -> None:
    with temporary_cluster() as other:
        other.scheduler("--state", state)
        client = other.client()
        numbers = client.queue("numbers")
        for expected in range(count):
            message = numbers.get(timeout=DEADLINE_SECONDS)
            assert message.value == expected
            message.ack()
        if job is not None:
            other.worker()
            results = [future.result(DEADLINE_SECONDS) for future in client.attach("night")]
            assert results == [b"a" * LARGE, LARGE, bytes(LARGE + 1), LARGE + 1]
            assert client.job(job).result(DEADLINE_SECONDS) == 42
        client.shutdown()


def test_backups_of_a_journal_under_load_have_all_that_was_confirmed(cluster, tmp_path):
    state, counts = cluster.directory / "state", []
    cluster.scheduler("--state", str(state))
    job = leave_work(cluster)
    with load(cluster) as confirmed:
        (first,) = state.glob("segment-*")

        def outlasts_a_snapshot() -> bool:
            is_replaced = not first.exists()
            counts.append(len(confirmed))
            done = back_up(state, tmp_path / str(len(counts)))
            assert done.returncode == 0, done.stderr
            return is_replaced

        eventually(outlasts_a_snapshot, "a snapshot has replaced the segment")
    cluster.kill("scheduler")
    shutil.rmtree(state)
    last = tmp_path / str(len(counts))
    assert [stat.S_IMODE(path.stat().st_mode) for path in (last, *last.iterdir())] == [0o700, 0o600, 0o600]
    assert_restored(str(last), counts.pop(), job)
    # These were made while the snapshot was written, or just before.
    for number, count in list(enumerate(counts, 1))[-2:]:
        assert_restored(str(tmp_path / str(number)), count)


@pytest.mark.timing
def test_a_dump_of_redis_under_load_restores_as_the_manual_says(cluster, tmp_path):
    (old := tmp_path / "old").mkdir()
    (new := tmp_path / "new").mkdir()
    with RedisServer(old) as server, server.plain() as plain:
        cluster.scheduler("--state", server.url)
        job = leave_work(cluster)
        with load(cluster) as confirmed:
            count = len(confirmed)
            plain.bgsave()
            eventually((old / "dump.rdb").exists, "the dump is complete")
        cluster.kill("scheduler")
    shutil.copy(old / "dump.rdb", new)
    with RedisServer(new, "--appendonly", "no") as server, server.plain() as plain:
        plain.config_set("appendonly", "yes")

        def is_rewritten() -> bool:
            info = plain.info("persistence")
            return not info["aof_rewrite_in_progress"] and not info["aof_rewrite_scheduled"]

        eventually(is_rewritten, "Redis has written its log")
    with RedisServer(new) as server:
        assert_restored(server.url, count, job)


@pytest.fixture
def journal(tmp_path: Path) -> Path:
    state = shutil.copytree(STORED / "returned" / "1", tmp_path / "state")
    state.chmod(0o700)
    return state


def test_a_damaged_journal_gives_no_backup(journal, tmp_path):
    (segment,) = journal.glob("segment-*")
    content = bytearray(segment.read_bytes())
    content[150] ^= 1
    segment.write_bytes(content)
    done = back_up(journal, tmp_path / "copy")
    assert done.returncode == 1
    assert f"{segment} is damaged" in done.stderr
    assert not (tmp_path / "copy").exists()


def test_a_backup_overwrites_nothing_and_needs_a_journal(journal, tmp_path):
    copy, missing = tmp_path / "copy", tmp_path / "missing"
    assert back_up(journal, copy).returncode == 0
    before = {path: path.read_bytes() for path in (*copy.iterdir(), *journal.iterdir())}
    for state, to, words in [
        (journal, copy, "is not empty"),
        (journal, journal, "is not empty"),
        (missing, tmp_path / "other", "does not exist"),
        (tmp_path, missing, "has no journal"),
        ("redis://127.0.0.1:1", missing, "--rdb"),
    ]:
        done = back_up(state, to)
        assert done.returncode != 0
        assert words in done.stderr
    assert before == {path: path.read_bytes() for path in (*copy.iterdir(), *journal.iterdir())}
    assert sorted(tmp_path.iterdir()) == [copy, journal]
