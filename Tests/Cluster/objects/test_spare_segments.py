"""Clients, executors and stores fill segments again, and no holder of a value notices it."""

from __future__ import annotations

import contextlib
import os
import random
import signal
from collections.abc import Callable
from pathlib import Path

import pytest
from kit import holders
from kit.cluster import RELEASE, Cluster, children_of, eventually, resident_bytes
from kit.network import Network
from kit.stores import MEBIBYTE, block, file_of, number_of, on, start_workers

from isthmus import Client, swift

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")


def segments_of(process: int) -> dict[int, int]:
    """The sizes of the segments that a process has open, by their inodes."""
    found = {}
    for path in Path(f"/proc/{process}/fd").iterdir():
        with contextlib.suppress(OSError):
            status = path.stat()
            if "isthmus-value" in os.readlink(path):
                found[status.st_ino] = status.st_size
    return found


def exercise(seed: int, take: Callable[[int, str], int], release: Callable[[int], bool]) -> None:
    """Have values made, some of which are held, until segments have been filled again often enough."""
    chance = random.Random(seed)
    inodes: list[int] = []
    held = 0
    try:
        while len(inodes) - len(set(inodes)) < 40:
            assert len(inodes) < 1_000, "hardly any segment is filled again"
            holder = chance.choice(["array", "child", "", "", ""]) if held < 4 else ""
            inodes.append(take(len(inodes), holder))
            held += bool(holder)
            if held and chance.random() < 0.25:
                held -= 1
                assert release(chance.randrange(4))
    finally:
        intact = [release(0) for _ in range(held)]
    assert all(intact)


@pytest.mark.parametrize("language", ["Python", "Swift"])
def test_the_results_of_an_executor_keep_their_bytes(language: str) -> None:
    def take(number: int, holder: str) -> int:
        call = (swift("scaled"), block(number) * 0.5, 2.0) if language == "Swift" else (block, number)
        return holders.take(client.submit(*call).result(60), number, holder)

    with Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        exercise(1, take, holders.release)


@pytest.mark.parametrize("writer", ["the client", "a store"])
def test_arguments_keep_their_bytes(cluster: Cluster, writer: str) -> None:
    if writer == "a store":
        Network.start(cluster).workers("user")
    else:
        cluster.scheduler()
        cluster.worker(slots=1)
    client = cluster.client()
    exercise(
        2,
        lambda number, holder: client.submit(holders.take, block(number), number, holder).result(60),
        lambda choice: client.submit(holders.release, choice).result(60),
    )


def test_a_stopped_executor_gets_the_arguments_that_were_sent_to_it(cluster: Cluster) -> None:
    cluster.scheduler()
    start_workers(cluster, "stopped", "running")
    client = cluster.client()
    assert [on(client, "stopped").submit(number_of, block(n)).result(60) for n in range(3)] == [0, 1, 2]
    executor = on(client, "stopped").submit(os.getpid).result(60)
    os.kill(executor, signal.SIGSTOP)
    try:
        waiting = [on(client, "stopped").submit(number_of, block(number)) for number in range(3)]
        running = on(client, "running")
        exercise(
            3,
            lambda number, holder: running.submit(holders.take, block(number), number, holder).result(60),
            lambda choice: running.submit(holders.release, choice).result(60),
        )
    finally:
        os.kill(executor, signal.SIGCONT)
    assert [task.result(60) for task in waiting] == [0, 1, 2]


def fill_again(client: Client, mebibytes: int) -> int:
    """Run tasks until the executor has filled a segment again. Returns its inode."""
    inodes: list[int] = []
    while len(inodes) == len(set(inodes)):
        assert len(inodes) < 100, "no segment is filled again"
        result = client.submit(block, len(inodes), mebibytes).result(60)
        assert number_of(result) == len(inodes)
        inodes.append(file_of(result))
        del result
    return inodes[-1]


def test_spare_segments_are_not_resident_and_go_when_idle(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker(slots=1)
    client = cluster.client()
    assert client.submit(number_of, block(1)).result(60) == 1
    executor = client.submit(os.getpid).result(60)
    before = resident_bytes(executor)
    fill_again(client, 65)
    client.submit(os.getpid).result(60)
    assert resident_bytes(executor) < before + 30 * MEBIBYTE
    eventually(lambda: not any(map(segments_of, children_of(worker.pid))), "the executor closes them")


def test_a_child_of_an_executor_does_not_keep_spare_segments(cluster: Cluster) -> None:
    def child_has_segments() -> bool:
        if (child := os.fork()) == 0:
            links = [os.path.realpath(path) for path in Path("/proc/self/fd").iterdir()]
            os._exit("isthmus-value" in "".join(links) + Path("/proc/self/maps").read_text())
        return os.waitpid(child, 0)[1] != 0

    cluster.scheduler()
    cluster.worker(slots=1)
    client = cluster.client()
    fill_again(client, 2)
    assert not client.submit(child_has_segments).result(60)


def test_spare_segments_make_way_for_objects(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker("--object-memory", str(64 * MEBIBYTE), slots=1)
    client = cluster.client()
    executor = client.submit(os.getpid).result(60)
    fill_again(client, 4)
    objects = [client.submit(block, number, 3) for number in range(21)]
    assert [client.submit(number_of, value).result(60) for value in objects] == list(range(21))
    # The objects take more than three quarters of the store. Without a limit, eight segments would be kept.
    assert sum(segments_of(executor).values()) <= 16 * MEBIBYTE
