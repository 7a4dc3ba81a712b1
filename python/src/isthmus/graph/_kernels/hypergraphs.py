"""Overlaps of the edges of a hypergraph.

`members` has the nodes of each edge, and `memberships` is its transpose. Two edges are s-adjacent if they
share at least s nodes.
"""

from __future__ import annotations

import numpy as np

from .._data import Counts, Csr, Nodes
from .building import build
from .library import call


def incidence_rows(edges: Nodes, nodes: Nodes, edge_count: int, node_count: int) -> tuple[Csr, Csr]:
    """`members` and `memberships` of these incidences. A repeated one counts once."""
    forward, backward = build(edges, nodes, None, max(edge_count, node_count), directed=True)
    assert backward is not None
    members = Csr(forward.offsets[: edge_count + 1], forward.targets)
    return members, Csr(backward.offsets[: node_count + 1], backward.targets)


def overlap_work(members: Csr, memberships: Csr) -> Counts:
    """For each row of the line graph, and for its end: at most how many steps the rows before it take."""
    steps = np.zeros(len(members.targets) + 1, np.int64)
    np.cumsum(np.diff(memberships.offsets)[members.targets], out=steps[1:])
    return steps[members.offsets]


def line_graph_rows(members: Csr, memberships: Csr, rows: range, *, s: int, weighted: bool) -> Csr:
    """Consecutive rows of the graph that joins s-adjacent edges. A weight is the number of shared nodes."""
    arguments = rows.start, rows.stop, s, weighted, members, memberships
    offsets, targets, weights = call("line_graph_rows", *arguments, long=True)
    return Csr(offsets, targets, weights if weighted else None)


def s_components(members: Csr, memberships: Csr, *, s: int) -> Nodes:
    """The component of each edge in the line graph; 0 is the largest."""
    labels: Nodes = call("s_components", s, members, memberships, long=True)[0]
    return labels
