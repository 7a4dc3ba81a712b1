"""Triangles, clustering and cores. They ignore weights and loops."""

from __future__ import annotations

from typing import Literal

import numpy as np

from .._data import Counts, Floats, GraphData, Nodes
from .library import call

Definition = Literal["undirected", "networkx", "graphalytics"]
"""How a triangle of a directed graph counts for a node. In an undirected graph, it always counts once.

"undirected": once. "networkx": once for each choice of an edge on each of its sides (Fagiolo).
"graphalytics": once for each edge between the other two nodes.
"""
_DEFINITIONS = ("undirected", "networkx", "graphalytics")


def _rule(graph: GraphData, definition: Definition) -> int:
    if definition not in _DEFINITIONS:
        raise ValueError(f'definition must be "undirected", "networkx" or "graphalytics", not {definition!r}')
    return _DEFINITIONS.index(definition) if graph.directed else 0


def triangles(
    graph: GraphData, definition: Definition = "undirected", *, part: int = 0, parts: int = 1
) -> Counts:
    """For each node, the triangles that it is in.

    The work can be divided into `parts` of about equal cost. Each finds some of the triangles and has a count
    for every node; their sum is the same for any number of parts. Each also makes a pass over all edges, so
    use no more parts than there are slots.
    """
    if not 0 <= part < parts:
        raise ValueError(f"there is no part {part} of {parts}")
    arguments = graph.forward, graph.incoming, graph.directed, _rule(graph, definition), int(part), int(parts)
    counts: Counts = call("triangles", *arguments, long=True)[0]
    return counts


def possible_triangles(graph: GraphData, definition: Definition = "undirected") -> Counts:
    """For each node, what `triangles` would be if all of its neighbours were joined in both directions."""
    arguments = graph.forward, graph.incoming, graph.directed, _rule(graph, definition)
    counts: Counts = call("possible_triangles", *arguments)[0]
    return counts


def clustering(graph: GraphData, counts: Counts, definition: Definition = "undirected") -> Floats:
    """The local clustering coefficients, from the result of `triangles` with the same definition."""
    shares: Floats = counts / np.maximum(possible_triangles(graph, definition), 1)
    return shares


def core_numbers(graph: GraphData) -> Nodes:
    """For each node, the greatest k of a k-core that has it. In and out edges count, as in networkx."""
    cores: Nodes = call("core_numbers", graph.forward, graph.incoming, graph.directed, long=True)[0]
    return cores
