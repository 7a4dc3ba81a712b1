"""Task functions for all engines. They can be imported, so that no engine has to pickle them by value."""

from __future__ import annotations

import itertools
import os
import time
from pathlib import Path
from typing import Any

#: The environment variable with a folder that has an empty file for each thing that a process holds.
HELD = "ISTHMUS_BENCHMARK_HELD"
#: How long it takes to get a thing that a process does not hold.
FETCH_SECONDS = 0.6


def nothing(value: int) -> int:
    """The smallest task, which shows the overhead of an engine."""
    return value


def add_one(value: int) -> int:
    """A step of a chain. There is an equivalent Swift function."""
    return value + 1


def add_up(*values: int) -> int:
    """A task of a graph, which returns one more than the sum of its values."""
    return 1 + sum(values) % 1_000_003


def spin(iterations: int) -> int:
    """A fixed amount of computation, not of time, so that waiting for a core does not count as work."""
    total = 0
    # Small integers need no allocation, whose cost depends on what else is on the heap of the process.
    for _ in itertools.repeat(None, iterations):
        total = (total + 3) & 7
    return total


def spin_for(seconds: float) -> float:
    """Use so much CPU time, however fast the machine is at the moment. Returns the exact amount."""
    started = time.thread_time()
    while (used := time.thread_time() - started) < seconds:
        pass
    return used


def wait(seconds: float) -> float:
    """A request to another service, which takes no computation."""
    time.sleep(seconds)
    return seconds


def use(thing: str, seconds: float) -> float:
    """A request that needs a thing, which only some engines hold."""
    held = os.environ.get(HELD)
    if held is None or not Path(held, thing).exists():
        time.sleep(FETCH_SECONDS)
    return wait(seconds)


def echo(array: Any) -> Any:
    """Return the array."""
    return array


def warm_up() -> None:
    """Import NumPy, and take long enough that each worker gets one of several such tasks."""
    ones(1)
    time.sleep(0.5)


def total(*arrays: Any) -> float:
    """The sum of all elements."""
    return float(sum(array.sum() for array in arrays))


def ones(count: int) -> Any:
    """A new array."""
    import numpy as np

    return np.ones(count)


def last(array: Any) -> float:
    """Return the last element."""
    return float(array[-1])


def is_table(frame: Any) -> bool:
    """Look at a data frame without doing any work."""
    return bool(frame.ndim == 2)


def numbered(number: int, count: int) -> Any:
    """An array that has no element in common with one of another number."""
    import numpy as np

    return np.arange(number * count, (number + 1) * count)


def is_numbered(array: Any, number: int, count: int) -> bool:
    """Whether this is the array that `numbered` makes."""
    return len(array) == count and bool((array == numbered(number, count)).all())


def report_speeds(together: Any, speeds: Any, seconds: float) -> None:
    """Measure how fast a bare process runs `spin` while the others also do, until it is killed.

    `together` is a barrier before each sample, and `speeds` a queue for the iterations per second. These are
    an average, because noise of the machine also affects the peak.
    """
    block = 20_000
    spin(50 * block)
    while True:
        together.wait()
        done = 0
        started = time.perf_counter()
        while (elapsed := time.perf_counter() - started) < seconds:
            spin(block)
            done += block
        speeds.put(done / elapsed)
