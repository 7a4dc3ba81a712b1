"""Positions for the nodes of a graph."""

from __future__ import annotations

from .._data import Floats, GraphData
from .library import call


def layout(graph: GraphData, *, seed: int = 0) -> tuple[Floats, Floats]:
    """The x and y of each node. Directions and loops are ignored; a negative weight raises `ValueError`."""
    x, y = call("layout", graph.forward, graph.incoming, graph.directed, seed, long=True, graph=graph)
    return x, y
