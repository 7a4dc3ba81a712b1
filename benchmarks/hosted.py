"""`python -m benchmarks.hosted`: workers that Ray or Dask hosts, beside its own client on the same cluster.

Ray's client is a driver on the head, which is faster than one that connects through `ray://`.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from functools import cache, partial
from typing import Any, NamedTuple

import numpy as np

import isthmus
from isthmus_bridge.engines.ray import local as ray_local
from isthmus_bridge.engines.ray.head import Head

from .rows import Row

SLOTS = 2
STEPS = 8
VALUE_BYTES = 16_000_000
#: An engine's own client gets so many times fewer small tasks, because it needs minutes for all of them.
FEWER = 50


class Caller(NamedTuple):
    submit: Callable[..., Any]
    gather: Callable[[list[Any]], list[Any]]


@contextlib.contextmanager
def ray_cluster() -> Iterator[tuple[str, Caller]]:
    os.environ["RAY_ENABLE_AUTO_CONNECT"] = "0"
    ray_local.require_token()
    ray_local.confine()
    import ray

    head = Head(SLOTS)
    try:
        if problem := head.wait(threading.Event().wait):
            raise RuntimeError(problem)
        ray.init(head.gcs_address, log_to_driver=False)
        remote = cache(lambda function: ray.remote(lambda value: function(value)))
        yield f"ray://{head.address}", Caller(lambda function, value: remote(function).remote(value), ray.get)
    finally:
        ray.shutdown()
        head.end()


@contextlib.contextmanager
def dask_cluster() -> Iterator[tuple[str, Caller]]:
    from distributed import Client, LocalCluster

    local = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with LocalCluster(n_workers=SLOTS, threads_per_worker=1, **local) as cluster, Client(cluster) as client:
        yield f"dask://{cluster.scheduler_address}", Caller(partial(client.submit, pure=False), client.gather)


def small_tasks(caller: Caller, count: int) -> float:
    """Tasks per second."""
    started = time.perf_counter()
    assert caller.gather([caller.submit(abs, number) for number in range(count)]) == list(range(count))
    return count / (time.perf_counter() - started)


def chain(caller: Caller) -> float:
    """Milliseconds to make an array, pass it through all steps, and fetch its sum."""
    started = time.perf_counter()
    last = caller.submit(np.ones, VALUE_BYTES // 8)
    for _ in range(STEPS):
        last = caller.submit(np.negative, last)
    assert caller.gather([caller.submit(np.sum, last)]) == [VALUE_BYTES // 8]
    return 1_000 * (time.perf_counter() - started)


def measure(caller: Caller, tasks: int, rounds: int) -> tuple[float, float]:
    """The medians of both, after rounds in which processes start and import."""
    rates = [small_tasks(caller, tasks) for _ in range(1 + rounds)][1:]
    times = [chain(caller) for _ in range(3 + 3 * rounds)][3:]
    return statistics.median(rates), statistics.median(times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tasks", type=int, default=50_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    for name, cluster in (("Ray", ray_cluster), ("Dask", dask_cluster)):
        with cluster() as (address, own):
            # One after the other, because the nodes take all cpus.
            theirs = measure(own, max(options.tasks // FEWER, 1), options.rounds)
            with isthmus.Client(on=address, autoscale=(SLOTS, SLOTS)) as client:
                client.gang(lambda _: None, size=SLOTS)
                hosted = Caller(client.submit, lambda futures: [future.result() for future in futures])
                ours = measure(hosted, options.tasks, options.rounds)
                # The client could only get a value through the scheduler, whose session is 0.
                passed = sum(
                    store.relayed_bytes if int(store.session, 16) else store.received_bytes
                    for store in client.memory()
                )
        Row(f"small tasks on {name}", ours[0], "tasks/s", "its own client", theirs[0]).report()
        Row(f"{STEPS} steps on 16 MB on {name}", ours[1], "ms", "its own client", theirs[1]).report()
        Row(f"values from {name} that reach the client's machine", passed / 1e6, "MB").report()


if __name__ == "__main__":
    main()
