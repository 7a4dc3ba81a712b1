"""Dask programs that move much data between tasks. Each scheduler runs them with its default settings."""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from ..measurements import Figures
from .clusters import Cluster
from .measurements import seconds

PARTS = 16
#: Of the data frame, with 24 bytes each.
ROWS = 8_000_000
#: Of each array, with 8 bytes each.
ELEMENTS = 64_000_000
GROUPS = 100_000


def partition(number: int, rows: int) -> Any:
    """A part of a data frame. The column `id` is unique in the whole frame."""
    import pandas as pd

    random = np.random.default_rng(number)
    ids = random.permutation(rows) * PARTS + number
    return pd.DataFrame({"id": ids, "key": random.integers(GROUPS, size=rows), "x": np.ones(rows)})


def total(frame: Any) -> float:
    """The sum of the column `x`. Dask's optimiser cannot look inside, so it keeps the steps before."""
    return float(frame["x"].sum())


def programs(cluster: Cluster, scale: float) -> Figures:
    """The time of each program, from the call of `compute` to its result."""
    import dask.array as da
    import dask.dataframe as dd

    def compute(collection: Any) -> Any:
        return collection.compute(scheduler=cluster.scheduler)

    rows, side = int(ROWS * scale) // PARTS, math.isqrt(int(ELEMENTS * scale))
    frame = dd.from_map(partition, range(PARTS), rows=rows, meta=partition(0, 1).iloc[:0])
    square = da.random.default_rng(1).random((side, side), chunks=(side // PARTS, -1))
    tall = da.random.default_rng(2).random((side * side // 64, 16), chunks=(side * side // 64 // PARTS, -1))
    rechunked = square.rechunk((-1, side // PARTS)).mean()
    grouped = frame.groupby("key")["x"].sum()
    merged = frame.merge(frame.rename(columns={"x": "y"}), on="id").map_partitions(total, meta=float)
    shuffled = frame.shuffle("key").map_partitions(total, meta=float)
    left = (da.linalg.svd(tall)[0] ** 2).sum()
    # This also imports the libraries in the workers.
    compute(frame.map_partitions(total, meta=float))
    return {
        "rechunk_s": seconds(lambda: round(compute(rechunked), 1), 0.5),
        "groupby_s": seconds(lambda: compute(grouped).sum(), rows * PARTS),
        "merge_s": seconds(lambda: compute(merged).sum(), rows * PARTS),
        "frame_shuffle_s": seconds(lambda: compute(shuffled).sum(), rows * PARTS),
        "svd_s": seconds(lambda: round(compute(left), 3), 16),
    }
