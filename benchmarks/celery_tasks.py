"""`python -m benchmarks.celery_tasks`: one Celery app on Isthmus, and on Redis with Celery's worker.

Both have two processes for tasks, and keep their results in the same Redis. They take turns.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from celery import Celery, chain

import isthmus.celery
from isthmus_bridge.backends import following

from .rows import Row
from .work import add_one

#: The environment variable with the path of the Redis server's socket.
SOCKET = "ISTHMUS_BENCHMARK_REDIS"
APP = "benchmarks.celery_tasks:app"
CHAIN_STEPS = 10
PATIENCE_SECONDS = 120


def make_app() -> Any:
    server = f"redis+socket://{os.environ.get(SOCKET)}"
    made = Celery("benchmarks", broker=f"{server}?virtual_host=0", backend=f"{server}?virtual_host=1")
    made.task(add_one, name="kept", shared=False)
    made.task(add_one, name="ignored", shared=False, ignore_result=True)
    return made


#: That of the workers.
app = make_app()


def without_results(tasks: Any, count: int) -> None:
    for number in range(count - 1):
        tasks["ignored"].delay(number)
    # The queue keeps its order, so this one ends last, give or take one.
    tasks["kept"].delay(0).get(PATIENCE_SECONDS)


def with_results(tasks: Any, count: int) -> None:
    results = [tasks["kept"].delay(number) for number in range(count)]
    assert [result.get(PATIENCE_SECONDS) for result in results] == list(range(1, count + 1))


def in_chains(tasks: Any, count: int) -> None:
    for _ in range(count // CHAIN_STEPS):
        steps = chain(*(tasks["kept"].s() for _ in range(CHAIN_STEPS)))
        assert steps.delay(0).get(PATIENCE_SECONDS) == CHAIN_STEPS


def rates(apps: list[Any], work: Callable[[Any, int], None], count: int, turns: int) -> list[float]:
    samples: list[list[float]] = [[] for _ in apps]
    for _ in range(turns):
        for one, found in zip(apps, samples, strict=True):
            one.set_current()
            start = time.perf_counter()
            work(one.tasks, count)
            found.append(count / (time.perf_counter() - start))
    return list(map(statistics.median, samples))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.celery_tasks", description=__doc__)
    parser.add_argument("--tasks", type=int, default=3_000)
    parser.add_argument("--turns", type=int, default=3)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="isthmus-celery-") as folder, contextlib.ExitStack() as stack:
        socket = os.environ[SOCKET] = f"{folder}/redis.sock"
        redis = str(Path(sys.executable).with_name("redis-server"))
        for command in (
            [redis, "--port", "0", "--unixsocket", socket, "--save", ""],
            [sys.executable, "-m", "celery", "--app", APP, "worker", "--concurrency", "2"],
        ):
            stack.callback(following.end, following.start(command, stdout=subprocess.DEVNULL))
        client = stack.enter_context(isthmus.Client(slots=2))
        apps = [make_app(), make_app(), make_app()]
        isthmus.celery.install(apps[0], client.address, import_name=APP)
        isthmus.celery.install(apps[1], client.address, import_name=APP, confirm=False)
        rates(apps, with_results, 200, 1)
        for what, work, count in (
            ("Celery's tasks with `ignore_result`", without_results, given.tasks),
            ("Celery's tasks with results in Redis", with_results, given.tasks),
            ("chains of ten, one at a time", in_chains, CHAIN_STEPS * max(1, given.tasks // 100)),
        ):
            ours, unconfirmed, theirs = rates(apps, work, count, given.turns)
            Row(what, ours, "tasks/s", "Celery on Redis", theirs).report()
            if work is not in_chains:
                Row(
                    f"{what}, and `confirm=False`", unconfirmed, "tasks/s", "Celery on Redis", theirs
                ).report()


if __name__ == "__main__":
    main()
