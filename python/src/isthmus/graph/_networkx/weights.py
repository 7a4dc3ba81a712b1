"""Refuses the name of a weight that a `Graph` lacks. networkx would count each edge as 1 instead."""

from __future__ import annotations

import functools
import inspect
from typing import Any, Final

from networkx.utils import backends

from ..graph import Graph

#: What networkx calls the parameters that name a number of each edge.
_PARAMETERS: Final = "weight", "distance", "capacity", "edge_weight", "edge_attr", "attr"
#: These ask whether the edges have an attribute.
_QUESTIONS: Final = {"is_weighted"}


@functools.cache
def parameters(name: str) -> list[tuple[int, inspect.Parameter]]:
    """Those by which this function of networkx names weights, with their positions."""
    # networkx has no public way from the name that it gives a backend to the function.
    function = getattr(backends, "_registered_algorithms", {}).get(name)
    if function is None or name in _QUESTIONS:
        return []
    declared = function.edge_attrs or (_PARAMETERS if function.preserve_edge_attrs else ())
    return [
        (place, one)
        for place, one in enumerate(inspect.signature(function).parameters.values())
        if one.name in _PARAMETERS and one.name in declared and one.name not in (function.node_attrs or ())
    ]


def check(graph: Graph, parameter: str, given: Any) -> None:
    """Raise `ValueError` for an unknown name. "weight" is networkx's default, so it fits any graph."""
    if given in (None, "weight", graph.weight_name) or callable(given) or not graph.edge_count:
        return
    advice = (
        f"its weights are called {graph.weight_name!r}. Pass that, or make" if graph.weighted
        else "it has no weights. Make"
    )  # fmt: skip
    raise ValueError(
        f"{parameter}={given!r} names nothing in this graph: {advice} the graph with weight={given!r}"
    )


def check_call(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """`check` all weights in a call of any function of networkx, for each `Graph` in it."""
    for graph in (*args, *kwargs.values()):
        if isinstance(graph, Graph):
            for place, one in parameters(name):
                given = args[place] if place < len(args) else kwargs.get(one.name, one.default)
                if given != one.default:
                    check(graph, one.name, given)
