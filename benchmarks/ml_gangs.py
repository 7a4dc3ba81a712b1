"""`python -m benchmarks.ml_gangs`: what a gang of two takes to exchange a number, and to restart.

Beside an exchange stands a pipe. Beside the time from the kill of a rank to the next step stands that in
which two bare processes only import the same modules, which every restart needs.
The ranks of XGBoost listen on all addresses; docs/guides/machine-learning.md shows how to confine them.
"""

from __future__ import annotations

import argparse
import logging
import multiprocessing
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from importlib import import_module
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import isthmus
from isthmus.ml import Rank

from .rows import Row

TORCH = str(Path(sys.prefix, "torch"))
EXCHANGES = 2000


def seconds_per_exchange(exchange: Callable[[int], object]) -> float:
    # The first one waits for the other process to start.
    exchange(0)
    began = time.perf_counter()
    for number in range(EXCHANGES):
        exchange(number)
    return (time.perf_counter() - began) / EXCHANGES


def in_gang(rank: Rank) -> float:
    return seconds_per_exchange(rank.exchange)


def at_end(end: Connection) -> float:
    def exchange(number: int) -> object:
        end.send(number)
        return end.recv()

    return seconds_per_exchange(exchange)


def over_pipe() -> float:
    context = multiprocessing.get_context("spawn")
    here, there = context.Pipe()
    other = context.Process(target=at_end, args=[there])
    other.start()
    seconds = at_end(here)
    other.join()
    return seconds


def after_step(rank: Rank) -> float:
    """In the first attempt, kill rank 1. In the second, return the seconds since then."""
    if rank.attempt == 1 and rank.index == 1:
        rank.save(time.monotonic())
        os.kill(os.getpid(), signal.SIGKILL)
    return time.monotonic() - float(rank.load(0))


def plain(rank: Rank) -> float:
    delay = after_step(rank)
    rank.barrier()
    return delay


def boosted(rank: Rank) -> float:
    import numpy as np
    import xgboost

    rows = np.random.default_rng(rank.index).random((1000, 10))
    with rank.xgboost():
        data = xgboost.DMatrix(rows, rows[:, 0])
        model = xgboost.train({}, data, 1)
        delay = after_step(rank)
        xgboost.train({}, data, 1, xgb_model=model)
    return delay


def descended(rank: Rank) -> float:
    sys.path.append(TORCH)
    torch: Any = import_module("torch")
    torch.distributed.init_process_group("gloo")
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(10, 1))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    model(torch.ones(8, 10)).sum().backward()
    optimizer.step()
    delay = after_step(rank)
    model(torch.ones(8, 10)).sum().backward()
    return delay


def import_seconds(modules: str) -> float:
    command = [
        sys.executable,
        "-c",
        f"import os, sys; sys.path.append({TORCH!r}); import {modules}; os._exit(0)",
    ]
    began = time.monotonic()
    for process in [subprocess.Popen(command) for _ in range(2)]:
        if process.wait():
            sys.exit(f"{modules} cannot be imported: run dev/setup.sh --tests")
    return time.monotonic() - began


#: PyTorch's optimizers and DistributedDataParallel import its compiler.
CASES: dict[str, tuple[Callable[[Rank], float], str]] = {
    "no library": (plain, "sys"),
    "XGBoost": (boosted, "xgboost"),
    "PyTorch with gloo": (descended, "torch._dynamo"),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.ml_gangs", description=__doc__)
    parser.add_argument("--turns", type=int, default=5)
    turns = parser.parse_args().turns
    logging.getLogger("isthmus").setLevel(logging.ERROR)
    with isthmus.Client(slots=2) as client:
        pairs = [(max(client.gang(in_gang, size=2)), over_pipe()) for _ in range(max(3, turns))]
        exchange, pipe = (1e6 * statistics.median(found) for found in zip(*pairs, strict=True))
        Row("two ranks of a gang exchange a number", exchange, "µs", "a pipe", pipe).report()
        for name, (train, modules) in CASES.items():
            # The first import reads the files from the disk, and may compile them.
            import_seconds(modules)
            ours, imports = [], []
            for _ in range(turns):
                imports.append(import_seconds(modules))
                ours.append(max(client.gang(train, size=2, restarts=1)))
            gang, bare = statistics.median(ours), statistics.median(imports)
            Row(f"a gang after a kill, {name}", gang, "s", "the imports alone", bare).report()


if __name__ == "__main__":
    main()
