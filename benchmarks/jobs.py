"""`python -m benchmarks.jobs`: what waiting jobs cost, and short jobs beside Celery on a durable Redis.

Both sides sync each change to the disk, have two processes for the work, and keep every result.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import isthmus
from isthmus._client.embedded import find_binary
from isthmus_bridge.backends import following

from .rows import Row
from .work import add_one

PATIENCE_SECONDS = 900
DAY_SECONDS = 86_400
#: The calls of `enqueue` that are open at once: threads of a web server, and coroutines that fill a backlog.
THREADS = 32
COROUTINES = 500
#: The results that are compared after each measurement.
CHECKED = 100
PEER = "Celery on Redis"


@contextlib.contextmanager
def cluster() -> Iterator[tuple[isthmus.Client, int]]:
    """A client, and the process id of a scheduler with a journal and a worker of two slots."""
    with tempfile.TemporaryDirectory(prefix="isthmus-jobs-") as folder, contextlib.ExitStack() as stack:

        def start(*arguments: str) -> dict[str, Any]:
            command = [find_binary(), *arguments, "--log-level", "error"]
            variables = os.environ | {"PYTHONPATH": str(Path(__file__).parents[1])}
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, env=variables))
            stack.callback(process.terminate)
            assert process.stdout is not None
            return dict(json.loads(process.stdout.readline()))

        ready = start("scheduler", "--directory", folder, "--state", f"{folder}/state")
        start("worker", "--connect", ready["address"], "--slots", "2", "--python", sys.executable)
        yield stack.enter_context(isthmus.Client(ready["address"])), ready["pid"]


def fill(client: isthmus.Client, count: int, *call: Any, **options: Any) -> isthmus.Job[Any]:
    """Enqueue many jobs, and return the last."""

    async def some(numbers: range) -> None:
        for number in numbers:
            await client.enqueue_async(*call, number, **options)

    async def most() -> None:
        await asyncio.gather(*(some(range(first, count - 1, COROUTINES)) for first in range(COROUTINES)))

    asyncio.run(most())
    return client.enqueue(*call, count - 1, **options)


def cost(pid: int) -> tuple[int, float]:
    """The resident bytes of a process, and the seconds that its threads have run."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[11:13]
    return pages * os.sysconf("SC_PAGE_SIZE"), sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def idle(pid: int, seconds: float) -> tuple[int, float]:
    """The resident bytes, and the share of a core in percent, after the journal has had time to settle."""
    time.sleep(seconds / 2)
    _, before = cost(pid)
    time.sleep(seconds)
    size, after = cost(pid)
    return size, 100 * (after - before) / seconds


def waiting(count: int, seconds: float, *, has_failed: bool) -> list[Row]:
    with cluster() as (client, pid):
        client.enqueue(add_one, 0).result(PATIENCE_SECONDS)
        empty, empty_share = idle(pid, seconds)
        if has_failed:
            last = fill(client, count, len, retries=1, backoff=DAY_SECONDS, backoff_max=DAY_SECONDS)
            deadline = time.monotonic() + PATIENCE_SECONDS
            while not last.details().errors:
                if time.monotonic() > deadline:
                    raise SystemExit(f"the jobs have not run in {PATIENCE_SECONDS} s")
                time.sleep(0.2)
        else:
            fill(client, count, add_one, delay=DAY_SECONDS)
        size, share = idle(pid, seconds)
    what = f"{count:,} jobs in backoff" if has_failed else f"{count:,} delayed jobs"
    return [
        Row(f"{what}: the scheduler's memory for each", (size - empty) / count, "bytes"),
        Row(f"{what}: its use of a core", share, "%", "without jobs", empty_share),
    ]


@contextlib.contextmanager
def celery() -> Iterator[tuple[Any, int]]:
    """A Celery task, and the process group of its worker."""
    with tempfile.TemporaryDirectory(prefix="isthmus-jobs-") as folder, contextlib.ExitStack() as stack:
        socket = f"{folder}/redis.sock"
        os.environ.update(ISTHMUS_BENCHMARK_REDIS=socket, ISTHMUS_BENCHMARK_ACKS_LATE="1", C_FORCE_ROOT="1")
        from . import celery_app

        redis = [str(Path(sys.executable).with_name("redis-server")), "--port", "0", "--unixsocket", socket]
        redis += ["--dir", folder, "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
        worker = [sys.executable, "-m", "celery", "--app", "benchmarks.celery_app", "worker", "-c", "2"]
        # With the default prefetch, a worker that acknowledges late waits for Redis between its tasks.
        worker += ["--loglevel", "error", "--prefetch-multiplier", "64"]
        for command in redis, worker:
            process = following.start(command, stdout=subprocess.DEVNULL)
            stack.callback(following.end, process)
        while not os.path.exists(socket):
            time.sleep(0.01)
        yield celery_app.TASKS[add_one], process.pid


class Side:
    """How one system enqueues a call, reads its result, and holds back its workers."""

    def __init__(
        self, enqueue: Callable[[int], Any], read: Callable[[Any], int], hold: Callable[[bool], object]
    ) -> None:
        self.enqueue = enqueue
        self.read = read
        self.hold = hold

    def rate(self, count: int, threads: int, *, is_backlog: bool) -> float:
        if is_backlog:
            self.hold(True)
        start = time.perf_counter()
        with ThreadPoolExecutor(threads) as pool:
            jobs = list(pool.map(self.enqueue, range(count - 1)))
        # Both keep the order, so this one ends last, give or take those that have been handed out.
        last = self.enqueue(0)
        if is_backlog:
            start = time.perf_counter()
            self.hold(False)
        self.read(last)
        seconds = time.perf_counter() - start
        if [self.read(job) for job in jobs[-CHECKED:]] != list(range(1, count))[-CHECKED:]:
            raise SystemExit("a job has a wrong result")
        return count / seconds


def short(count: int, turns: int) -> list[Row]:
    with cluster() as (client, _), celery() as (task, worker):
        selection = client.find_jobs(function=add_one)
        ours = Side(
            lambda number: client.enqueue(add_one, number).id,
            lambda job: int(client.job(job).result(PATIENCE_SECONDS)),
            lambda holds: selection.pause() if holds else selection.resume(),
        )
        theirs = Side(
            lambda number: task.delay(number).id,
            lambda job: int(task.AsyncResult(job).get(PATIENCE_SECONDS)),
            lambda holds: os.killpg(worker, signal.SIGSTOP if holds else signal.SIGCONT),
        )
        rows = []
        for side in ours, theirs:
            side.rate(CHECKED, 1, is_backlog=False)
        # Isthmus gets more jobs, or it would be done before the clock says much.
        for what, more, threads, is_backlog in (
            ("short jobs, from a backlog", 10, THREADS, True),
            (f"short jobs, enqueued by {THREADS} threads", 10, THREADS, False),
            ("short jobs, enqueued one at a time", 1, 1, False),
        ):
            samples = [
                (
                    ours.rate(more * count, threads, is_backlog=is_backlog),
                    theirs.rate(count, threads, is_backlog=is_backlog),
                )
                for _ in range(turns)
            ]
            own, peer = map(statistics.median, zip(*samples, strict=True))
            rows.append(Row(what, own, "jobs/s", PEER, peer))
        return rows


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.jobs", description=__doc__)
    parser.add_argument("--only", choices=["short", "waiting"])
    parser.add_argument("--short", type=int, default=2_000, help="Celery's jobs in each turn")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--waiting", type=int, default=1_000_000, help="a tenth as many are in backoff")
    parser.add_argument("--idle-seconds", type=float, default=10)
    given = parser.parse_args()
    rows = [] if given.only == "waiting" else short(given.short, given.turns)
    if given.only != "short":
        rows += waiting(given.waiting, given.idle_seconds, has_failed=False)
        rows += waiting(given.waiting // 10, given.idle_seconds, has_failed=True)
    for row in rows:
        row.report()


if __name__ == "__main__":
    main()
