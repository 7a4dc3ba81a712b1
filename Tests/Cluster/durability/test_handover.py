"""A leader that gets SIGTERM loses no work that must not start twice."""

from __future__ import annotations

import collections
import contextlib
import itertools
import shutil
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, STORED, Cluster, eventually
from kit.proxy import Proxy
from kit.state import addresses, lines, start
from write_returned import hand_over_a_returned_task

import isthmus


@pytest.mark.timing
@pytest.mark.parametrize("size", [0, pytest.param(2 << 20, marks=pytest.mark.long)])
def test_every_call_runs_once_and_in_order(redis: str, cluster: Cluster, size: int) -> None:
    class Counter:
        count = -1

        def next(self, _):
            self.count += 1
            return self.count

    names, log = "abcde", cluster.directory / "log"
    everyone = addresses(cluster, *names)
    # Dispatches then spend most of their time on the way to the store.
    proxy = Proxy(int(redis.rpartition(":")[2]), 1e8 if size else 1e6)
    state = f"redis://127.0.0.1:{proxy.port}"
    start(cluster, "a", state, "scheduler leads")
    cluster.start("worker", "worker", "--connect", everyone, "--slots", "2", "--python", sys.executable)
    client = isthmus.Client(everyone)
    cluster.clients.append(client)
    counter, once, is_over = client.actor(Counter), client.options(idempotent=False), threading.Event()

    def work() -> int:
        pending, step = collections.deque(), 0
        while not is_over.is_set():
            for place in range(10):
                pending.append((counter.next(bytes(size if place == 3 else 0)), 10 * step + place))
            pending.append((once.submit(tasks.append, str(log), str(step)), str(step)))
            step += 1
            while len(pending) > 50:
                future, expected = pending.popleft()
                assert future.result(DEADLINE_SECONDS) == expected
        assert [future.result(DEADLINE_SECONDS) for future, _ in pending] == [value for _, value in pending]
        return step

    def goes_on() -> None:
        enough = len(lines(log)) + 3
        eventually(lambda: len(lines(log)) >= enough or working.done(), "the work goes on")

    with contextlib.closing(proxy), ThreadPoolExecutor() as threads:
        working = threads.submit(work)
        try:
            for old, new in itertools.pairwise(names):
                start(cluster, new, state, "scheduler listens")
                goes_on()
                cluster.expected_dead.add(old)
                cluster.processes[old].terminate()
                assert cluster.processes[old].wait(DEADLINE_SECONDS) == 0
                assert "ends before" not in cluster.log(old)
                goes_on()
        finally:
            is_over.set()
        steps = working.result()
        assert sorted(map(int, lines(log))) == list(range(steps))
        client.shutdown()
        cluster.kill("worker")
        cluster.kill(names[-1])


@pytest.mark.timing
@pytest.mark.parametrize("version", [None, "1"])
def test_a_task_that_its_worker_has_returned_still_runs(cluster: Cluster, version: str | None) -> None:
    state = cluster.directory / "state"
    if version:
        shutil.copytree(STORED / "returned" / version, state)
        state.chmod(0o700)
    else:
        hand_over_a_returned_task(cluster, state)
    cluster.scheduler("--state", str(state))
    cluster.worker()
    assert cluster.client().attach("night")[0].result(DEADLINE_SECONDS).stdout == b"once\n"
