"""The figures that describe a graph at a glance."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from ._data import GraphData
from ._kernels import building, paths
from ._results import as_text, html_row

#: Enough to recognise a graph by.
HUBS_SHOWN: Final = 5


@dataclass(frozen=True, repr=False)
class Summary:
    """The result of `Graph.summary`. It prints as a table, also in a notebook.

    `nodes`, `edges` and `loops` are counts, and `directed` tells whether edges have a direction.
    """

    nodes: int
    edges: int
    directed: bool
    loops: int
    isolated: int
    """The number of nodes without any edge."""
    components: int
    """The number of weak components."""
    largest_component: int
    """The number of nodes in the largest component."""
    degrees: tuple[int, float, int] | None
    """The minimum, median and maximum degree; None without nodes."""
    weights: tuple[float, float] | None
    """The minimum and maximum weight; None without weights."""
    hubs: dict[Any, int]
    """The nodes with the greatest degrees."""
    nbytes: int
    """The size of the graph in an object store."""
    attributes: tuple[str, ...] = ()
    """The names of the node attributes."""
    notes: tuple[str, ...] = ()
    """See `Graph.notes`."""

    def _rows(self) -> list[tuple[str, str]]:
        rows = {
            "nodes": f"{self.nodes:,} ({self.isolated:,} isolated)",
            "edges": f"{self.edges:,} {'directed' if self.directed else 'undirected'} ({self.loops:,} loops)",
            "weights": self.weights and " to ".join(map(as_text, self.weights)),
            "degrees": self.degrees and "{0:,} to {2:,}, median {1:,.12g}".format(*self.degrees),
            "hubs": ", ".join(f"{node} ({degree:,})" for node, degree in self.hubs.items()),
            "components": f"{self.components:,} (the largest has {self.largest_component:,} nodes)",
            "memory": f"{self.nbytes / 1e6:,.1f} MB" if self.nbytes > 1e5 else f"{self.nbytes:,} bytes",
            "attributes": ", ".join(self.attributes),
        }
        return [(name, text) for name, text in rows.items() if text] + [("note", note) for note in self.notes]

    def __repr__(self) -> str:
        return "\n".join(f"{name:<11} {text}" for name, text in self._rows())

    def _repr_html_(self) -> str:
        """The representation in notebooks."""
        return f"<b>Graph</b><table>{''.join(html_row('td', row) for row in self._rows())}</table>"


def summarise(graph: GraphData) -> Summary:
    """The task. The keys of `hubs` are numbers of nodes."""
    degrees, weights = building.degrees(graph), graph.forward.weights
    sizes = np.bincount(paths.weak_components(graph))
    hubs = np.argsort(-degrees, kind="stable")[:HUBS_SHOWN]
    parts = graph.forward, graph.backward, graph.ids
    return Summary(
        nodes=graph.node_count,
        edges=building.edge_count(graph),
        directed=graph.directed,
        loops=len(building.loops(graph)),
        isolated=int(np.count_nonzero(degrees == 0)),
        components=int(np.count_nonzero(sizes)),
        largest_component=int(sizes.max(initial=0)),
        degrees=(int(degrees.min()), float(np.median(degrees)), int(degrees.max())) if len(degrees) else None,
        weights=(float(weights.min()), float(weights.max()))
        if weights is not None and len(weights)
        else None,
        hubs={int(node): int(degrees[node]) for node in hubs},
        nbytes=sum(part.nbytes for part in parts if part is not None),
    )
