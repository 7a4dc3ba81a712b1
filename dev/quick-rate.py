"""Compares the rate of empty tasks on the quick build with that of ProcessPoolExecutor, after `make demo`.

If the quick build falls behind the pool, optimise the dearest module in dev/quick.swift.
"""

import os
import statistics
import time
from concurrent.futures import Executor, ProcessPoolExecutor
from pathlib import Path

from isthmus import Client

TASKS = 10_000
ROUNDS = 5


def rate(executor: Executor) -> float:
    began = time.perf_counter()
    for future in [executor.submit(int) for _ in range(TASKS)]:
        future.result()
    return TASKS / (time.perf_counter() - began)


if __name__ == "__main__":
    os.environ["ISTHMUS_BINARY"] = str(
        Path(__file__).resolve().parents[1] / ".build/quick/debug/isthmus-local"
    )
    with ProcessPoolExecutor(2) as pool:
        # The pool forks before the client has threads.
        pool.submit(int).result()
        with Client(slots=2) as client:
            rounds = [(rate(client), rate(pool)) for _ in range(ROUNDS)]
    ours, theirs = map(statistics.median, zip(*rounds, strict=True))
    print(f"quick build: {ours:,.0f} tasks/s; ProcessPoolExecutor: {theirs:,.0f} ({ours / theirs:.2f}x)")
