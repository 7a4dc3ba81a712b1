"""A burst on an empty cluster that scales itself: `python -m benchmarks.scaling`."""

from __future__ import annotations

import argparse
import statistics
import time
from concurrent.futures import FIRST_COMPLETED, wait

from isthmus import Client

from .rows import Row

TASKS = 64
#: The times of a burst.
TIMES = ("the first result", "the last result", "from then until no worker is left")


def burst() -> tuple[float, float, float]:
    """Seconds until the first result, until the last one, and from then until no worker is left."""
    with Client(autoscale=(0, 8)) as client:
        began = time.monotonic()
        futures = [client.submit(time.sleep, 0.1) for _ in range(TASKS)]
        wait(futures, return_when=FIRST_COMPLETED)
        first = time.monotonic()
        for future in futures:
            future.result()
        last = time.monotonic()
        # Each worker has a store, and so has the scheduler.
        while len(client.memory()) > 1:
            time.sleep(0.1)
        return first - began, last - began, time.monotonic() - last


def main() -> None:
    """Report the median of each time."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.scaling", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    columns = zip(*(burst() for _ in range(parser.parse_args().rounds)), strict=True)
    for what, times in zip(TIMES, columns, strict=True):
        Row(what, statistics.median(times), "s").report()


if __name__ == "__main__":
    main()
