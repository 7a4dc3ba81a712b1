"""Shortest paths and components."""

from __future__ import annotations

import math

import numpy as np
from numpy.typing import ArrayLike

from .._data import Floats, GraphData, Nodes
from .building import Direction, sides
from .library import NODES_MAX, call, nodes


def _depth(depth: int | None) -> int:
    if depth is not None and depth < 0:
        raise ValueError(f"a number of steps cannot be negative: {depth}")
    return NODES_MAX if depth is None else int(min(depth, NODES_MAX))


def bfs(graph: GraphData, sources: ArrayLike, *, depth: int | None = None) -> Nodes:
    """The number of edges from the nearest source to each node; -1 if there is no path of up to `depth`."""
    hops: Nodes = call("bfs", graph.forward, graph.incoming, nodes(sources), _depth(depth), long=True)[0]
    return hops


def bfs_parents(graph: GraphData, hops: Nodes) -> Nodes:
    """For the result of `bfs`: the smallest node before each node on a shortest path.

    It is -1 for sources and for nodes that were not reached.
    """
    if len(hops) != graph.node_count:
        raise ValueError(f"there are {len(hops)} distances for {graph.node_count} nodes")
    parents: Nodes = call("bfs_parents", graph.incoming, nodes(hops))[0]
    return parents


def dijkstra(graph: GraphData, sources: ArrayLike, *, cutoff: float | None = None) -> tuple[Floats, Nodes]:
    """The least sum of weights from a source to each node, and the node before it on such a path.

    Without a path of up to `cutoff`, they are infinity and -1. The parent of a source is -1 too. Raises
    `EdgeError` for a negative weight.
    """
    limit = math.inf if cutoff is None else float(cutoff)
    distances, parents = call("dijkstra", graph.forward, nodes(sources), limit, long=True, graph=graph)
    return distances, parents


def neighbourhood(
    graph: GraphData, sources: ArrayLike, radius: int = 1, direction: Direction = "out"
) -> Nodes:
    """The sources and all nodes within `radius` edges of one, in ascending order."""
    rows = sides(graph, direction)
    found: Nodes = call("neighbourhood", rows[0], rows[-1], len(rows) == 2, nodes(sources), _depth(radius))[0]
    return np.sort(found)


def weak_components(graph: GraphData) -> Nodes:
    """For each node, the smallest node of its component. Directions are ignored."""
    labels: Nodes = call("weak_components", graph.forward, graph.incoming, graph.directed)[0]
    return labels


def strong_components(graph: GraphData) -> Nodes:
    """For each node, the smallest node that it reaches and is reached from."""
    if not graph.directed:
        return weak_components(graph)
    labels: Nodes = call("strong_components", graph.forward, long=True)[0]
    return labels
