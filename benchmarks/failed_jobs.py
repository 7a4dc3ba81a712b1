"""`python -m benchmarks.failed_jobs`: lists and retries many failed jobs, beside the tasks of a client."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import itertools
import json
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import timeit
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import isthmus
from isthmus._client.embedded import find_binary

from .rows import Row

#: The longest wait for the jobs, in seconds.
PATIENCE = 900
LOOK_SECONDS = 0.2
IDLE_SECONDS = 2
LISTED = 10_000


def beside(client: isthmus.Client, work: Callable[[], object]) -> tuple[float, float]:
    """The seconds that the work takes, and the longest round trip of a task meanwhile."""
    done = threading.Event()

    def longest() -> float:
        most = 0.0
        while not done.wait(0.005):
            start = time.perf_counter()
            client.submit(abs, 1).result()
            most = max(most, time.perf_counter() - start)
        return most

    with ThreadPoolExecutor(1) as pool:
        trips, start = pool.submit(longest), time.perf_counter()
        try:
            work()
        finally:
            done.set()
        return time.perf_counter() - start, trips.result()


def await_ends(client: isthmus.Client) -> None:
    deadline = time.monotonic() + PATIENCE
    while any(client.jobs(state, 1) for state in ("retryable", "waiting", "running")):
        if time.monotonic() > deadline:
            raise SystemExit(f"the jobs have not ended in {PATIENCE} s")
        time.sleep(LOOK_SECONDS)


def beside_sqlite(selection: isthmus.JobSelection, path: Path) -> Row:
    """The peer reads the same fields into plain dataclasses, and leaves the times as numbers."""

    def ours() -> list[isthmus.JobStatus]:
        return list(itertools.islice(selection, LISTED))

    def theirs() -> list[object]:
        return [record(*row) for row in table.execute("select * from jobs order by rowid desc")]

    names = [field.name for field in dataclasses.fields(isthmus.JobStatus)]
    record = dataclasses.make_dataclass("Record", names)
    rows = [
        [one.timestamp() if isinstance(one, datetime) else one for one in vars(job).values()]
        for job in ours()
    ]
    with contextlib.closing(sqlite3.connect(path)) as table:
        table.execute(f"create table jobs ({', '.join(f'[{name}]' for name in names)})")
        table.executemany(f"insert into jobs values ({', '.join('?' * len(names))})", rows)
        table.commit()
        samples = [
            [timeit.timeit(side, "gc.enable()", number=1) for side in (ours, theirs)] for _ in range(5)
        ]
    own, peer = (1e3 * statistics.median(times) for times in zip(*samples, strict=True))
    return Row(f"listing {len(rows):,} jobs, with no task beside it", own, "ms", "SQLite", peer)


def measure(address: str, count: int, database: Path) -> None:
    def invoice(order: int) -> int:
        return database.stat().st_size + order

    with isthmus.Client(address) as operator, isthmus.Client(address, durability="none") as other:
        with ThreadPoolExecutor(32) as pool:
            list(pool.map(lambda order: operator.enqueue(invoice, order), range(count)))
        await_ends(operator)
        database.touch()
        failed = operator.find_jobs("failed")
        beside_sqlite(failed, database.with_name("jobs.sqlite")).report()

        def list_all() -> None:
            if sum(1 for _ in failed) != count:
                raise SystemExit("the listing is not whole")

        def search_all() -> None:
            if operator.find_jobs(error="No such file or directory, nor folder").list():
                raise SystemExit("the search has found a job")

        def retry_all() -> None:
            if failed.retry().changed != count:
                raise SystemExit("not all jobs were retried")

        _, idle = beside(other, lambda: time.sleep(IDLE_SECONDS))
        steps = {
            "listing": list_all,
            "searching": search_all,
            "retrying": retry_all,
            "running": lambda: await_ends(operator),
        }
        for what, work in steps.items():
            seconds, longest = beside(other, work)
            Row(f"{what} {count:,} jobs", seconds, "s").report()
            Row(f"{what}: the longest round trip of a task", longest * 1e3, "ms", "idle", idle * 1e3).report()
        if failed.list():
            raise SystemExit("a job has failed again")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=100_000)
    count = parser.parse_args().jobs
    with tempfile.TemporaryDirectory() as folder:
        command = [find_binary(), "up", "--directory", folder, "--state", f"{folder}/state"]
        command += ["--slots", "2", "--python", sys.executable, "--log-level", "error"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as cluster:
            try:
                assert cluster.stdout is not None
                measure(json.loads(cluster.stdout.readline())["address"], count, Path(folder, "database"))
            finally:
                cluster.terminate()


if __name__ == "__main__":
    main()
