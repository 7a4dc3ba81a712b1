"""The edges of a graph as a layer of lines. Those of a large graph never leave the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import numpy as np

from isthmus_bridge.base import machine

from .._native.tasks import stopping
from . import _limits as limits
from ._counting import view_of
from ._layers import Extent, Layer, Part, Style

if TYPE_CHECKING:
    from ..graph import Graph, GraphData

#: The entries of the graph's rows that become one partition.
PART_ENTRIES: Final = 4 * limits.PART_ROWS // limits.STEPS_PER_LINE
#: The lines of a smaller graph take at most 18 MiB, and are drawn sooner here than by tasks.
LOCAL_ENTRIES_MAX: Final = 1 << 19


def lines(graph: GraphData, nodes: Part, start: int, end: int) -> Part:
    """The edges at these positions of the rows. Each has the category of its source. Loops are left out."""
    targets = graph.forward.targets[start:end]
    sources = np.repeat(np.arange(graph.node_count), np.diff(graph.forward.offsets.clip(start, end)))
    kept = sources != targets if graph.directed else sources < targets
    sources, targets = sources[kept], targets[kept]
    category = None if nodes.category is None else nodes.category[sources]
    return Part(nodes.x[sources], nodes.y[sources], nodes.x[targets], nodes.y[targets], category=category)


def extent_of(part: Part) -> Extent:
    """What a layer knows about a partition of lines."""
    stored = 4 * part.x.nbytes + (0 if part.category is None else part.category.nbytes)
    return Extent(len(part), part.bounds(), stored, cores=machine.cores())


def layer_of_edges(graph: Graph, nodes: Part, style: Style, categories: Sequence[Any]) -> Layer:
    """`nodes` has the position and perhaps the category of each node."""
    view, entries = view_of(graph.stored.view, "edges"), graph.stored.facts.entries
    with stopping() as futures:
        if entries <= LOCAL_ENTRIES_MAX:
            futures.append(view.submit(lines, graph.data, nodes, 0, entries))
            part = futures[0].result()
            return Layer(style, [part], [extent_of(part)], categories)
        shared = graph.client.put(nodes)
        for start in range(0, entries, PART_ENTRIES):
            futures.append(view.submit(lines, graph.data, shared, start, start + PART_ENTRIES))
            futures.append(view.submit(extent_of, futures[-1]))
        parts, extents = list(futures)[::2], list(futures)[1::2]
        return Layer(style, parts, [extent.result() for extent in extents], categories, is_local=False)
