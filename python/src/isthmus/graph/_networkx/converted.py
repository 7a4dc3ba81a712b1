"""The graph that the functions of the backend get."""

from __future__ import annotations

from functools import cached_property
from typing import Any, Final

import numpy as np

from ..._client.current_client import choose_client
from .._data import Floats, Nodes
from .._kernels.building import Repeats
from .._tasks import work
from .._tasks.stored import Job, Stored
from ..graph import Graph
from .edges import Edges, store

#: Python adds integers exactly, and the kernels do so up to here.
_EXACT_MAX: Final = 2**53


class Converted:
    """A networkx graph as arrays, with the edge attribute `attribute`. networkx caches this in its graph.

    That graph may outlive a client, or be pickled. So the arrays are kept, and stored again when needed.
    """

    __networkx_backend__ = "isthmus"

    def __init__(self, graph: Any, attribute: Any, default: Any = 1) -> None:
        self.nodes: list[Any] = list(graph)
        self.directed, self.has_parallel_edges = bool(graph.is_directed()), bool(graph.is_multigraph())
        #: Whether all weights are integers, so that networkx's distances are too.
        self.is_integral = True
        self._edges = Edges(graph, self.nodes, attribute, default)
        self._attribute = attribute
        self._weights: Floats | None = None
        self._problem = self._read_weights()
        self._copies: dict[tuple[bool, Repeats], Stored] = {}

    def _read_weights(self) -> str | None:
        """Returns why they cannot be used. A function without weights can still use this graph."""
        given, self._edges.given = self._edges.given, None
        if given is None:
            return None
        kinds = set(map(type, given))
        for kind in kinds:
            if not issubclass(kind, int | float | np.int64):
                return f"a weight is a {kind.__name__}, and the kernels compute with float"
        self.is_integral = not any(issubclass(kind, float) for kind in kinds)
        try:
            self._weights = np.fromiter(given, np.float64, len(given))
        except OverflowError:
            return "a weight is too large for a float"
        if not np.isfinite(self._weights).all():
            return "a weight is not finite"
        if any(not issubclass(kind, float) for kind in kinds) and np.abs(self._weights).sum() >= _EXACT_MAX:
            return "the sums of these integer weights are not exact as floats"
        return None

    def is_directed(self) -> bool:
        """As networkx asks for it."""
        return self.directed

    def is_multigraph(self) -> bool:
        """As networkx asks for it."""
        return self.has_parallel_edges

    @cached_property
    def numbers(self) -> dict[Any, int]:
        """The number of each node."""
        return dict(zip(self.nodes, range(len(self.nodes)), strict=True))

    def __contains__(self, node: object) -> bool:
        try:
            return node in self.numbers
        except TypeError:
            return False

    def serves(self, weight: Any) -> bool:
        """Whether a call with this weight needs no other conversion."""
        return weight is None or weight == self._attribute

    def has_weights(self, weight: Any) -> bool:
        """Whether any edge has this attribute. Declines if its values cannot be used."""
        if weight is None:
            return False
        if not self.serves(weight):
            raise NotImplementedError(f"the graph was converted without the attribute {weight!r}")
        if self._problem is not None:
            raise NotImplementedError(self._problem)
        return self._weights is not None

    def stored(self, weight: Any = None, parallel: Repeats = "min") -> Stored:
        """The graph in the cluster of the current client. `parallel` edges become one with this weight."""
        client, weights = choose_client(None, "embedded"), self._weights if self.has_weights(weight) else None
        if not self.has_parallel_edges:
            parallel = "min"
        elif parallel == "sum" and weights is None:
            weights = np.ones(len(self._edges.sources))
        elif parallel == "sum" and weights is not None and (weights < 0).any():
            raise NotImplementedError("a weight is negative")
        key = weights is self._weights, parallel
        known = self._copies.get(key)
        if known is None or known.client is not client:
            known = self._copies[key] = store(client, self._edges, weights, parallel, labels=self.nodes)
        return known

    def ends(self) -> tuple[Nodes, Nodes]:
        """The sources and targets, in the order of networkx."""
        order = self._edges.positions.argsort()
        return self._edges.sources[order], self._edges.targets[order]

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_copies": {}}


def cached(graph: Any, weight: Any) -> Converted | None:
    """The conversion that networkx has kept of its graph, if it serves a call with this weight."""
    cache = getattr(graph, "__networkx_cache__", None) or {}
    for one in list(cache.get("backends", {}).get("isthmus", {}).values()):
        if isinstance(one, Converted) and one.serves(weight):
            return one
    return None


class Native(Converted):
    """A `Graph` that was passed to a function of networkx. Its weights go by their name, and by "weight"."""

    def __init__(self, graph: Graph) -> None:
        self.nodes, self.directed, self.has_parallel_edges = graph.nodes(), graph.directed, False
        self.is_integral = False
        self._graph = graph

    def has_weights(self, weight: Any) -> bool:
        """See `Converted`."""
        return self._graph.weighted and weight in ("weight", self._graph.weight_name)

    def stored(self, weight: Any = None, parallel: Repeats = "min") -> Stored:  # noqa: ARG002
        """The graph itself. Jobs say whether its weights count."""
        return self._graph.stored

    def ends(self) -> tuple[Nodes, Nodes]:
        """See `Converted`."""
        return self._graph.stored.run(Job("edges", weighted=False), work.edges)[:2]
