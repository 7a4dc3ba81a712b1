"""Dask programs that move much data between tasks. Each scheduler runs them with its default settings."""

from __future__ import annotations

import importlib
import itertools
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


def partition(number: int, rows: int, seed: int) -> Any:
    """A part of a data frame. The column `id` is unique in the whole frame."""
    import pandas as pd

    random = np.random.default_rng([seed, number])
    ids = random.permutation(rows) * PARTS + number
    return pd.DataFrame({"id": ids, "key": random.integers(GROUPS, size=rows), "x": np.ones(rows)})


def total(frame: Any) -> Any:
    """The sum of the column `x`. Dask's optimiser cannot look inside, so it keeps the steps before."""
    return frame[["x"]].sum().rename("x")


def programs(cluster: Cluster, scale: float) -> Figures:
    """The time of each program, including the creation of its graph and its data."""
    da, dd = importlib.import_module("dask.array"), importlib.import_module("dask.dataframe")
    rows, side = int(ROWS * scale) // PARTS, math.isqrt(int(ELEMENTS * scale))
    # Each run has other data, because `distributed` reuses the values of an equal graph while it has them.
    seeds = itertools.count()

    def compute(collection: Any) -> Any:
        return collection.compute(scheduler=cluster.scheduler)

    def frame() -> Any:
        return dd.from_map(partition, range(PARTS), rows=rows, seed=next(seeds), meta=partition(0, 0, 0))

    def summed(frame: Any) -> Any:
        return compute(frame.map_partitions(total, meta=("x", float))).sum()

    def array(height: int, width: int) -> Any:
        return da.random.default_rng(next(seeds)).random((height, width), chunks=(height // PARTS, -1))

    def rechunk() -> Any:
        return round(compute(array(side, side).rechunk((-1, side // PARTS)).mean()), 1)

    def svd() -> Any:
        left, _, _ = da.linalg.svd(array(side * side // 64, 16))
        return round(compute((left**2).sum()), 3)

    # This imports the libraries in the workers.
    summed(frame())
    count = rows * PARTS
    return {
        "rechunk_s": seconds(rechunk, 0.5),
        "groupby_s": seconds(lambda: compute(frame().groupby("key")["x"].sum()).sum(), count),
        "merge_s": seconds(lambda: summed(frame().merge(frame().drop(columns="x"), on="id")), count),
        "frame_shuffle_s": seconds(lambda: summed(frame().shuffle("key")), count),
        "svd_s": seconds(svd, 16),
    }
