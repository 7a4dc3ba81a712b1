"""`python -m benchmarks.cores`: how well short tasks use 2 to 16 cores, beside a process pool and Dask.

Each task spins for a fixed CPU time of its thread. The efficiency is the sum of those times over the wall
time of all slots.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import time
from collections.abc import Callable
from typing import Any

from . import engines
from .rows import Row
from .work import spin_for

ENGINES = ("isthmus", "processpool", "dask")
SLOTS = (2, 4, 8, 16)
MILLISECONDS = (10, 1, 0.1)
#: An engine that could not finish the whole backlog in about this time gets a shorter one.
TURN_SECONDS = 1.0
#: The warm-up has so many tasks for each slot. It also shows how fast the engine is.
WARM_UP_TASKS = 25

Run = Callable[[Callable[..., Any], list[float]], list[float]]


def efficiency(run: Run, slots: int, tasks_per_slot: int, seconds: float) -> float:
    """The share of the slots' time that a backlog has spent in its tasks."""
    durations = [seconds] * (slots * tasks_per_slot)
    started = time.perf_counter()
    spun = sum(run(spin_for, durations))
    return spun / (slots * (time.perf_counter() - started))


def compare(runs: dict[str, Run], slots: int, seconds: float, turns: int) -> dict[str, float]:
    """The median efficiency of each engine, in percent. The engines take turns."""
    latest = {name: efficiency(run, slots, WARM_UP_TASKS, seconds) for name, run in runs.items()}
    samples: dict[str, list[float]] = {name: [] for name in runs}
    for turn in range(turns + 1):
        for name, run in runs.items():
            tasks_per_slot = max(WARM_UP_TASKS, round(TURN_SECONDS * latest[name] / seconds))
            latest[name] = efficiency(run, slots, tasks_per_slot, seconds)
            # The first turn only finds the size of the backlog.
            if turn:
                samples[name].append(latest[name])
    return {name: 100 * statistics.median(values) for name, values in samples.items()}


def measure(slots: int, turns: int) -> None:
    """Report the rows of one number of slots."""
    with contextlib.ExitStack() as stack:
        started = {name: engines.load(name, slots) for name in ENGINES}
        for engine in started.values():
            engine.start()
            stack.callback(engine.stop)
        runs: dict[str, Run] = {name: engine.submit_and_gather for name, engine in started.items()}
        for milliseconds in MILLISECONDS:
            percent = compare(runs, slots, milliseconds / 1000, turns)
            what = f"{slots} slots, tasks of {milliseconds} ms"
            for peer in ENGINES[1:]:
                title = engines.title_of(peer)
                Row(what, percent["isthmus"], "%", title, percent[peer], is_score=True).report()


def main() -> None:
    cores = len(os.sched_getaffinity(0))
    parser = argparse.ArgumentParser(prog="python -m benchmarks.cores", description=__doc__)
    parser.add_argument("--slots", type=int, nargs="+", default=[slots for slots in SLOTS if slots <= cores])
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    if not options.slots or min(*options.slots, options.turns) <= 0:
        parser.error("this needs two cores, and each number must be above 0")
    for slots in options.slots:
        measure(slots, options.turns)


if __name__ == "__main__":
    main()
