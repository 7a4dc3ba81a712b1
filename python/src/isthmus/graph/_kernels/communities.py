"""Communities: label propagation, Louvain, Leiden and modularity.

A directed graph is treated as undirected, and two opposite edges add their weights. With `weighted=False`,
or without weights, each edge has the weight 1. Negative weights and bad options raise `ValueError`.
"""

from __future__ import annotations

import operator
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

from .._data import GraphData, Nodes
from .library import NODES_MAX, call


def _run(name: str, graph: GraphData, weighted: bool, *options: object) -> Any:
    used = graph if weighted else graph.unweighted()
    return call(name, used.forward, used.incoming, used.directed, *options, long=True, graph=graph)[0]


def _seed(seed: int) -> int:
    return operator.index(seed) % 2**64


def _iterations(iterations: int, least: int) -> int:
    if not least <= operator.index(iterations) <= NODES_MAX:
        raise ValueError(f"iterations must be between {least} and {NODES_MAX}, not {iterations}")
    return iterations


def leiden(
    graph: GraphData, *, weighted: bool = True, resolution: float = 1.0, seed: int = 0, iterations: int = 2
) -> Nodes:
    """The community of each node; 0 is the largest. Each community is connected."""
    options = float(resolution), _seed(seed), _iterations(iterations, 1)
    labels: Nodes = _run("leiden", graph, weighted, *options)
    return labels


def louvain(graph: GraphData, *, weighted: bool = True, resolution: float = 1.0, seed: int = 0) -> Nodes:
    """The community of each node; 0 is the largest."""
    labels: Nodes = _run("louvain", graph, weighted, float(resolution), _seed(seed))
    return labels


def label_propagation(graph: GraphData, *, weighted: bool = True, seed: int = 0) -> Nodes:
    """The community of each node; 0 is the largest.

    It ends when no other community has more weight among a node's neighbours, or after the work of 64 passes.
    """
    labels: Nodes = _run("label_propagation", graph, weighted, _seed(seed))
    return labels


def synchronous_labels(graph: GraphData, *, iterations: int) -> Nodes:
    """CDLP of Graphalytics. A label is the number of a node, which the caller turns into its id."""
    labels: Nodes = _run("synchronous_labels", graph, False, _iterations(iterations, 0))
    return labels


def modularity(
    graph: GraphData, labels: ArrayLike, *, weighted: bool = True, resolution: float = 1.0
) -> float:
    """The modularity of a partition, given as any integer for each node. It is 0 without edges."""
    numbers = np.unique(labels, return_inverse=True)[1].astype(np.int32)
    return float(_run("modularity", graph, weighted, numbers, float(resolution)))
