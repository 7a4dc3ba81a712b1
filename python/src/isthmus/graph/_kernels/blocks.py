"""Steps that pass a block of edges by vectors with an entry for each node, and change those in place.

A block is not a `Csr`: its edges have any order, an undirected edge is there once, and repeats count again.
"""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import ArrayLike, NDArray

from ..._native.kernels import Out, floats
from .._data import Counts, Floats, Nodes
from .building import edge_arrays
from .library import call, nodes


def _out(vector: NDArray[Any], dtype: str) -> Out:
    if vector.dtype != dtype:
        raise ValueError(f"the vector must be of {dtype}, not of {vector.dtype}")
    return Out(vector)


def add_degrees(counts: Counts, ends: ArrayLike) -> None:
    """Add 1 for each of `ends`: the sources or the targets of a block."""
    call("add_degrees", nodes(ends), _out(counts, "int64"))


def add_strengths(sums: Floats, ends: ArrayLike, weights: ArrayLike) -> None:
    """Add the weight of each edge to one of its ends."""
    call("add_strengths", *edge_arrays(ends, ends, weights), _out(sums, "float64"))


def join(forest: Nodes, sources: ArrayLike, targets: ArrayLike) -> None:
    """Join the ends of each edge in a union-find forest, which begins as `np.arange(n, dtype=np.int32)`.

    To merge another forest into this one, join `np.arange(n)` and that forest.
    """
    call("join", *edge_arrays(sources, targets, None), _out(forest, "int32"))


def component_labels(forest: Nodes) -> Nodes:
    """For each node, the smallest node of its tree."""
    labels = np.array(forest, dtype=np.int32)
    call("flatten", Out(labels))
    return labels


def rank_shares(ranks: Floats, strengths: NDArray[Any]) -> Floats:
    """The first step of a PageRank round: what each node sends along an edge of the weight 1.

    `strengths` is the sum of the weights that leave each node. A loop counts once, also if undirected.
    """
    shares: Floats = np.divide(ranks, strengths, out=np.zeros(len(ranks)), where=strengths != 0)
    return shares


def spread_ranks(
    received: Floats,
    shares: Floats,
    sources: ArrayLike,
    targets: ArrayLike,
    weights: ArrayLike | None = None,
    *,
    directed: bool,
) -> None:
    """The second step, for each block: add what its edges carry to `received`, which begins as zeros.

    Raises `EdgeError` for a negative weight.
    """
    if len(shares) != len(received):
        raise ValueError(f"there are {len(shares)} shares for {len(received)} nodes")
    edges = edge_arrays(sources, targets, weights)
    call("spread_ranks", *edges, bool(directed), floats(shares), _out(received, "float64"))


def next_ranks(
    ranks: Floats,
    received: Floats,
    strengths: NDArray[Any],
    *,
    damping: float = 0.85,
    personalization: Floats | None = None,
) -> tuple[Floats, float]:
    """The last step: new ranks, and the sum of their absolute changes. `personalization` adds up to 1."""
    restart = 1 / max(len(ranks), 1) if personalization is None else personalization
    new = damping * received + (damping * ranks[strengths == 0].sum() + 1 - damping) * restart
    return new, float(np.abs(new - ranks).sum())
