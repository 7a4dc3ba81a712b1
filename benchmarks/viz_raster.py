"""`python -m benchmarks.viz_raster`: pictures of points and lines beside datashader.

Both count into 1,024 x 1,024 cells with given ranges, take turns, and must agree in every cell. For the rows
"on one core", this process and its cluster are confined to one core. A first picture is a new process that
reads a million points, and writes a PNG. The last rows draw more points than the object store holds.

A short run: `--points 1000000 --lines 50000 --many 4000000 --store 64 --turns 1`.
"""

from __future__ import annotations

import argparse
import compileall
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

import datashader
import numpy as np
import pandas as pd

import isthmus
from isthmus import viz

from .rows import Row

SIDE = 1024
RANGE = (-5.0, 5.0)
PART_ROWS = 2_000_000
FIRST_POINTS = 1_000_000
FIRST_PICTURE = {
    "isthmus": "import isthmus; isthmus.viz.points(frame, 'x', 'y').save('isthmus.png', 1024, 1024)",
    "datashader": "import datashader as ds; grid = ds.Canvas(1024, 1024).points(frame, 'x', 'y');"
    "ds.tf.shade(grid).to_pil().save('datashader.png')",
}


def amount(count: int) -> str:
    return f"{count // 10**6} million" if count % 10**6 == 0 else f"{count:,}"


def cloud(rows: int) -> pd.DataFrame:
    chance = np.random.default_rng(1)
    kinds = pd.Categorical.from_codes(chance.integers(0, 5, rows, np.int8), list("abcde"))
    return pd.DataFrame({"x": chance.standard_normal(rows), "y": chance.standard_normal(rows), "kind": kinds})


def medians(turns: int, *contenders: Callable[[], Any]) -> list[float]:
    """The seconds of each. A first turn warms them up, and compares their grids."""
    first, *others = (np.asarray(contender()) for contender in contenders)
    if not all(np.array_equal(first, other) for other in others):
        raise SystemExit("the grids differ")
    return timed(turns, *contenders)


def timed(turns: int, *contenders: Callable[[], Any]) -> list[float]:
    seconds: list[list[float]] = [[] for _ in contenders]
    for _ in range(turns):
        for own, contender in zip(seconds, contenders, strict=True):
            start = time.perf_counter()
            contender()
            own.append(time.perf_counter() - start)
    return [statistics.median(own) for own in seconds]


@contextlib.contextmanager
def one_core() -> Iterator[None]:
    """Threads and processes that are started in the block inherit it."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def per_core(points: int, lines: int, turns: int) -> None:
    frame, canvas = cloud(points), datashader.Canvas(SIDE, SIDE, RANGE, RANGE)
    ends = np.random.default_rng(2).standard_normal((4, lines)).clip(*RANGE)
    edges = pd.DataFrame(dict(zip(["x0", "y0", "x1", "y1"], ends, strict=True)))

    def contest(what: str, scene: viz.Scene, theirs: Callable[[], Any]) -> None:
        ours, peer = medians(turns, lambda: scene.aggregate(SIDE, SIDE, x_range=RANGE, y_range=RANGE), theirs)
        Row(what, ours, "s", "datashader", peer).report()

    def counts() -> Any:
        return canvas.points(frame, "x", "y")

    def edge_counts() -> Any:
        return canvas.line(edges, ["x0", "x1"], ["y0", "y1"], datashader.count(), axis=1)

    with one_core():
        contest(f"{amount(points)} points, one core", viz.points(frame), counts)
        contest(
            f"{amount(points)} points by category, one core",
            viz.points(frame, by="kind"),
            lambda: canvas.points(frame, "x", "y", datashader.by("kind")),
        )
        contest(f"{amount(lines)} lines, one core", viz.lines(edges), edge_counts)
        with isthmus.Client(slots=1) as client:
            parts = [client.put(frame.iloc[at : at + PART_ROWS]) for at in range(0, points, PART_ROWS)]
            contest(f"{amount(points)} points in a cluster, one core", viz.points(parts), counts)


def first_picture(turns: int) -> None:
    """Both read the same pandas frame, so both pay for importing pandas."""
    # pip has done this for datashader, but does not for an editable install.
    compileall.compile_dir(Path(isthmus.__file__).parent, quiet=1)
    with tempfile.TemporaryDirectory(prefix="isthmus-") as folder:
        cloud(FIRST_POINTS).to_pickle(Path(folder, "frame"))

        def program(name: str) -> Callable[[], object]:
            code = f"import pandas; frame = pandas.read_pickle('frame'); {FIRST_PICTURE[name]}"
            return lambda: subprocess.run([sys.executable, "-c", code], cwd=folder, check=True)

        ours, theirs = timed(turns, program("isthmus"), program("datashader"))
    Row("first picture of a new process", ours, "s", "datashader", theirs).report()


def beyond_the_store(points: int, store_mib: int) -> None:
    """The points take 16 bytes each, so most are on disk. The store is asked for its size every 20 ms."""

    def part(seed: int, rows: int) -> dict[str, Any]:
        chance = np.random.default_rng(seed)
        return {"x": chance.random(rows), "y": chance.random(rows)}

    done = threading.Event()

    def peak(client: isthmus.Client) -> int:
        most = 0
        while not done.wait(0.02):
            most = max(most, sum(store.memory_bytes for store in client.memory()))
        return most

    rows = min(PART_ROWS, store_mib << 12)
    limited = mock.patch.dict(os.environ, ISTHMUS_OBJECT_MEMORY=f"{store_mib}MiB")
    with limited, isthmus.Client(slots=2) as client, ThreadPoolExecutor(1) as watcher:
        most = watcher.submit(peak, client)
        try:
            parts = [client.submit(part, at, min(rows, points - at)) for at in range(0, points, rows)]
            isthmus.wait(parts)
            start = time.perf_counter()
            counted = viz.points(parts).aggregate(SIDE, SIDE).sum()
            seconds = time.perf_counter() - start
        finally:
            done.set()
        if counted != points:
            raise SystemExit(f"{counted:,} of {points:,} points were counted")
        Row(f"{amount(points)} points, peak of the store", most.result() / 2**20, "MiB").report()
        Row(f"{amount(points)} points, bounds and grid", seconds, "s").report()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--points", type=int, default=20_000_000)
    parser.add_argument("--lines", type=int, default=1_000_000)
    parser.add_argument("--many", type=int, default=200_000_000, help="the points that exceed the store")
    parser.add_argument("--store", type=int, default=1024, help="its memory, in MiB")
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    per_core(options.points, options.lines, options.turns)
    first_picture(min(options.turns, 2))
    beyond_the_store(options.many, options.store)


if __name__ == "__main__":
    main()
