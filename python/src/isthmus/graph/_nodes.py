"""`Graph.map_nodes`: a user's function that walks the shared graph."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from ._data import Csr, Floats, GraphData, Nodes
from ._tasks import limits
from ._tasks.algorithms import divided
from ._tasks.stored import Job, Stored


class NodeView:
    """A graph node, as passed to the function of `Graph.map_nodes`. Views of the same node are equal."""

    __slots__ = ("_graph", "_names", "_node")

    def __init__(self, graph: GraphData, labels: Sequence[Any] | None, node: int) -> None:
        self._graph, self._names, self._node = graph, labels, node

    @property
    def id(self) -> Any:
        """The id of the node, as given in the input."""
        found = self._graph.id_of(self._node)
        return found if self._names is None else self._names[found]

    @property
    def neighbors(self) -> list[NodeView]:
        """The nodes that its edges lead to."""
        return self._ends(self._graph.forward)

    @property
    def predecessors(self) -> list[NodeView]:
        """The nodes whose edges lead to it; in an undirected graph, the same as `neighbors`."""
        return self._ends(self._graph.incoming)

    @property
    def weights(self) -> Floats:
        """The weights of the edges to `neighbors`, which are 1 in a graph without weights."""
        rows = self._graph.forward
        row = rows.row(self._node)
        # A copy, since the next call would see what the function writes.
        return np.ones(row.stop - row.start) if rows.weights is None else rows.weights[row].copy()

    @property
    def out_degree(self) -> int:
        """The number of `neighbors`."""
        return self._count(self._graph.forward)

    @property
    def in_degree(self) -> int:
        """The number of `predecessors`."""
        return self._count(self._graph.incoming)

    @property
    def degree(self) -> int:
        """As in `Graph.degrees`: edges in both directions count, and a loop counts twice."""
        return self.out_degree + (self.in_degree if self._graph.directed else self.has_edge_to(self))

    def has_edge_to(self, other: NodeView) -> bool:
        """Whether `other` is among the `neighbors`."""
        rows = self._graph.forward
        targets = rows.targets[rows.row(self._node)]
        place = targets.searchsorted(np.int32(other._node))
        return bool(place < len(targets) and targets[place] == other._node)

    def _ends(self, rows: Csr) -> list[NodeView]:
        return [
            NodeView(self._graph, self._names, end) for end in rows.targets[rows.row(self._node)].tolist()
        ]

    def _count(self, rows: Csr) -> int:
        return int(rows.offsets[self._node + 1] - rows.offsets[self._node])

    def __eq__(self, other: object) -> bool:
        return isinstance(other, NodeView) and other._node == self._node

    def __hash__(self) -> int:
        return self._node

    def __repr__(self) -> str:
        return f"<NodeView {self.id!r}>"

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because the whole graph would be copied."""
        raise TypeError(f"{self!r} cannot leave its task: return its `id`")


def apply(graph: GraphData, nodes: range | Nodes, shared: tuple[Callable[[NodeView], Any], Any]) -> list[Any]:
    """The task for one chunk."""
    function, labels = shared
    return [function(NodeView(graph, labels, int(node))) for node in nodes]


def map_nodes(
    graph: Stored, job: Job, function: Callable[[NodeView], Any], nodes: Nodes | None
) -> dict[str, pa.Array]:
    """The columns of values."""
    if not callable(function):
        raise TypeError(f"map_nodes needs a function that takes a node, not {function!r}")
    chosen = range(graph.facts.nodes) if nodes is None else nodes
    count = min(max(len(chosen) // limits.MAP_NODES_PER_CHUNK, limits.MAP_CHUNKS_MIN), limits.CHUNKS_MAX)
    values: list[Any] = []
    # What the function captures is sent once, and not with each chunk.
    shared = graph.client.put_argument((function, graph.labels))
    graph.run_chunks(job, apply, divided(chosen, count), (shared,), values.extend)
    return _columns(values)


def _columns(values: list[Any]) -> dict[str, pa.Array]:
    columns = {"value": values}
    if values and all(isinstance(value, dict) for value in values):
        names = dict.fromkeys(name for value in values for name in value)
        if "id" in names or not all(isinstance(name, str) for name in names):
            raise TypeError('the keys of a dict from map_nodes name columns: they are texts other than "id"')
        columns = {name: [value.get(name) for value in values] for name in names} or {
            "value": [None] * len(values)
        }
    try:
        return {name: pa.array(column) for name, column in columns.items()}
    except (pa.ArrowException, OverflowError, TypeError) as error:
        raise TypeError(
            "the values of map_nodes do not fit into a column: return numbers, texts or lists of one type, "
            f"or a dict of them ({error})"
        ) from None
