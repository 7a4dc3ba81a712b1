"""`python -m benchmarks.ml_batches`: batch inference beside the same model in as many bare processes.

The bare processes have their batches in advance and return nothing. The peers take turns, because the speed
of a machine changes. Rates leave out the building of the model.
"""

from __future__ import annotations

import argparse
import itertools
import math
import multiprocessing
import os
import statistics
import time
from collections.abc import Callable
from importlib.util import find_spec
from typing import Any

import numpy as np

import isthmus
from isthmus.ml import map_batches

from .rows import Row

PROCESSES = 2
SECONDS = 3.0
Build = Callable[[], Callable[[Any], Any]]


def layers() -> Callable[[Any], Any]:
    """A small network, for which the cost of a call matters."""
    weights = np.random.default_rng(0).random((6, 512, 512), dtype=np.float32) / 512

    def apply(batch: Any) -> Any:
        for layer in weights:
            batch = np.maximum(batch @ layer, 0)
        return batch

    return apply


def embedder() -> Callable[[Any], Any]:
    from sentence_transformers import SentenceTransformer

    model = SentenceTransformer("sentence-transformers/all-MiniLM-L6-v2")
    return lambda texts: model.encode(texts, batch_size=len(texts))


def marked(build: Build) -> Callable[[Any], Any]:
    model = build()
    return lambda batch: (model(batch), os.getpid(), time.monotonic())


def rate_of_cluster(client: isthmus.Client, build: Build, batch: Any) -> float:
    """Batches per second once all actors work. The times are theirs, since ordered results come in bursts."""
    ends: dict[int, list[float]] = {}
    began = math.inf
    for _, process, end in map_batches(marked, itertools.repeat(batch), args=(build,), client=client):
        if process not in ends and len(ends) == PROCESSES - 1:
            began = end
        ends.setdefault(process, []).append(end)
        if end - began > SECONDS:
            break
    steady = [[end for end in times if end >= began] for times in ends.values()]
    return sum((len(times) - 1) / (times[-1] - times[0]) for times in steady)


def bare(build: Build, batch: Any, barrier: Any, rates: Any) -> None:
    model = build()
    model(batch)
    barrier.wait()
    began, count = time.monotonic(), 0
    while time.monotonic() - began < SECONDS:
        model(batch)
        count += 1
    rates.put(count / (time.monotonic() - began))


def rate_of_processes(build: Build, batch: Any) -> float:
    context = multiprocessing.get_context("spawn")
    barrier, rates = context.Barrier(PROCESSES), context.Queue()
    processes = [context.Process(target=bare, args=(build, batch, barrier, rates)) for _ in range(PROCESSES)]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    return float(sum(rates.get(timeout=1) for _ in processes))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.ml_batches", description=__doc__)
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--pretrained", action="store_true", help="a real model instead of a small network")
    options = parser.parse_args()
    if options.pretrained and find_spec("sentence_transformers") is None:
        parser.error("sentence-transformers is missing. examples/embeddings/README.md says how to install it")
    # As in executors.
    os.environ |= {"OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1", "TOKENIZERS_PARALLELISM": "false"}
    texts = [f"Sentence number {number} is about the weather, and about little else." for number in range(64)]
    case: tuple[Build, Any] = (embedder, texts)
    what = "all-MiniLM-L6-v2, batches of 64 texts"
    if not options.pretrained:
        what, case = "six layers of 512, batches of 64 rows", (layers, np.ones((64, 512), np.float32))
    with isthmus.Client(slots=PROCESSES) as client:
        pairs = [(rate_of_cluster(client, *case), rate_of_processes(*case)) for _ in range(options.turns)]
    ours, theirs = map(statistics.median, zip(*pairs, strict=True))
    Row(what, ours, "batches/s", "bare processes", theirs).report()


if __name__ == "__main__":
    main()
