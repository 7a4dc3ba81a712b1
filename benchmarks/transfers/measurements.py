"""The measurements. Each takes a cluster and a factor for the sizes of values, and returns figures."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from typing import Any

import numpy as np

from .. import work
from ..measurements import Figures
from .clusters import Cluster

#: The time of a small task is the median of so many samples.
SAMPLES = 3
#: A program that is timed as a whole runs so many times, with further runs only for so many seconds.
RUNS_MIN, RUNS_MAX, RUNS_SECONDS = 2, 5, 6
#: Engines that would need longer for a sample of many tasks get fewer tasks.
SAMPLE_SECONDS = 1.5


def elements(size: float) -> int:
    """How many numbers of 8 bytes have this size."""
    return int(size) // 8


def seconds(run: Callable[[], Any], expected: Any) -> float:
    """The shortest time of a program.

    The first runs also pay for memory that is new to the engine, and noise can only make a run slower.
    """
    return min(times(run, expected))


def times(run: Callable[[], Any], expected: Any) -> list[float]:
    """The times of several runs of a program, whose result is checked."""
    samples: list[float] = []
    while len(samples) < RUNS_MIN or (len(samples) < RUNS_MAX and sum(samples) < RUNS_SECONDS):
        started = time.perf_counter()
        result = run()
        samples.append(time.perf_counter() - started)
        assert result == expected, f"{result} instead of {expected}"
    return samples


def gigabyte(cluster: Cluster, scale: float) -> Figures:
    """An array of 1 GB as an argument and as a result. The receiver reads all of it."""
    count = elements(1e9 * scale)
    data = np.ones(count)
    argument = times(lambda: cluster.call(work.total, data), count)
    result = seconds(lambda: cluster.call(work.ones, count).sum(), count)
    target = np.empty_like(data)

    def copy_and_sum() -> float:
        np.copyto(target, data)
        return work.total(target)

    return {
        "argument_s": min(argument),
        "argument_first_s": argument[0],
        "argument_bound": min(argument) / seconds(copy_and_sum, count),
        "result_s": result,
        "result_bound": result / seconds(lambda: work.ones(count).sum(), count),
    }


def microseconds_per_task(
    cluster: Cluster, tasks: int, *calls: tuple[Callable[..., Any], Any]
) -> list[float]:
    """For each function and argument, the time of many such tasks divided by their number.

    The calls take turns, because the speed of the machine changes. Each must return 1.
    """

    def sample(call: tuple[Callable[..., Any], Any], count: int) -> float:
        submit, argument = cluster.on(call[0], None), call[1]
        started = time.perf_counter()
        assert cluster.gather([submit(argument) for _ in range(count)]) == [1] * count
        return (time.perf_counter() - started) / count

    slowest = max(min(sample(call, 50) for _ in range(2)) for call in calls)
    count = max(50, min(tasks, int(SAMPLE_SECONDS / slowest)))
    turns = [[sample(call, count) for call in calls] for _ in range(SAMPLES)]
    return [1e6 * statistics.median(samples) for samples in zip(*turns, strict=True)]


def shared(cluster: Cluster, scale: float) -> Figures:
    """Tasks that read an element of one array of 100 MB, of one with a single element, or of none."""
    large, tiny = cluster.put(np.ones(elements(1e8 * scale))), cluster.put(np.ones(1))
    calls = (work.last, large), (work.last, tiny), (work.nothing, 1)
    with_large, with_tiny, plain = microseconds_per_task(cluster, 10_000, *calls)
    return {
        "shared_us": with_large,
        "shared_tiny": with_large / with_tiny,
        "shared_plain": with_large / plain,
    }


def frame(cluster: Cluster, scale: float) -> Figures:
    """Tasks that take one data frame of 2.4 MB, and do no work with it."""
    import pandas as pd

    rows = np.arange(int(100_000 * scale))
    value = cluster.put(pd.DataFrame({"key": rows % 100, "x": rows / 2, "y": rows / 3}))
    cluster.everywhere(work.is_table, value)
    return {"frame_us": microseconds_per_task(cluster, 2_500, (work.is_table, value))[0]}


def broadcast(cluster: Cluster, scale: float) -> Figures:
    """The client sends an array of 100 MB to the cluster, and a task on each worker reads all of it."""
    data = np.ones(elements(1e8 * scale))
    expected = [len(data)] * cluster.workers
    return {"broadcast_s": seconds(lambda: cluster.everywhere(work.total, cluster.put(data)), expected)}


def shuffle(cluster: Cluster, scale: float) -> Figures:
    """Each worker makes a block for each worker, 2 GB in all. Then each reads all blocks that are for it."""
    workers = range(cluster.workers)
    count = elements(2e9 * scale / len(workers) ** 2)

    def run() -> float:
        blocks = [[cluster.on(work.ones, source)(count) for source in workers] for _ in workers]
        sums = [cluster.on(work.total, target)(*blocks[target]) for target in workers]
        return float(sum(cluster.gather(sums)))

    return {"shuffle_s": seconds(run, count * len(workers) ** 2)}
