"""Data for pictures, and what datashader makes of it."""

from __future__ import annotations

import itertools

import numpy as np
import pandas as pd

WIDTH, HEIGHT = 37, 23
RANGES = {"x_range": (-1.1, 2.6), "y_range": (0.3, 0.99)}
KINDS = ["bus", "car", "tram"]


def trips(seed=0, rows=6_000):
    """A third of the points lie on the edges of cells or one bit beside them, and some are NaN."""
    chance = np.random.default_rng(seed)
    columns = {}
    for name, cells in ("x", WIDTH), ("y", HEIGHT):
        low, high = RANGES[f"{name}_range"]
        values = chance.normal((low + high) / 2, (high - low) / 3, rows)
        edges = chance.choice(np.linspace(low, high, cells + 1), rows)
        edges = np.nextafter(edges, edges + chance.integers(-1, 2, rows))
        columns[name] = np.where(chance.random(rows) < 1 / 3, edges, values)
    columns["fare"] = chance.normal(10, 20, rows)
    for values in columns.values():
        values[chance.random(rows) < 0.02] = np.nan
    return pd.DataFrame({**columns, "kind": pd.Categorical(chance.choice(KINDS, rows), KINDS)})


def cut(frame, seed, parts):
    """The rows in another order, in partitions of any size. One is empty."""
    chance = np.random.default_rng(seed)
    ends = [0, 0, *sorted(chance.integers(0, len(frame), parts - 1)), len(frame)]
    shuffled = frame.iloc[chance.permutation(len(frame))]
    return [shuffled.iloc[start:end] for start, end in itertools.pairwise(ends)]


def interpreted_datashader():
    """Numba would compile each reduction for a second, which is far longer than these few rows take."""
    import numba

    numba.config.DISABLE_JIT = True
    import datashader

    return datashader


def oracle(frame, reduction="count", size=(WIDTH, HEIGHT), **ranges):
    datashader = interpreted_datashader()
    reductions = {
        "count": datashader.count(),
        "sum": datashader.sum("fare"),
        "mean": datashader.mean("fare"),
        "by": datashader.by("kind"),
    }
    # Compiled, datashader computes with float64. NumPy's scalars would stay float32.
    frame = frame.astype({"x": "float64", "y": "float64"})
    return datashader.Canvas(*size, **ranges).points(frame, "x", "y", reductions[reduction]).to_numpy()
