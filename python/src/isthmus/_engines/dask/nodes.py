"""Graphs built with `TaskFunction.delayed`. The nodes themselves are the keys."""

from __future__ import annotations

from collections.abc import Mapping
from operator import is_
from typing import Any

from ..._tasks.task import Node
from .graph import Invocation


class Nodes:
    """Gives such a graph the same interface as `graph.Graph`."""

    def __contains__(self, key: object) -> bool:
        return isinstance(key, Node)

    def inputs(self, key: Node[Any]) -> list[Any]:
        """The nodes whose values this one uses."""
        return key.inputs

    def content(self, key: Node[Any]) -> Any:
        """What the node consists of, for `constants`."""
        return key.args, key.kwargs

    def ordered(self, keys: list[Node[Any]]) -> list[Node[Any]]:
        """Keep the given order."""
        return keys

    def alias(self, key: Node[Any]) -> None:
        """There are no aliases in these graphs."""

    def lower(self, key: Node[Any], values: Mapping[Any, Any]) -> Invocation:
        """The call of a node, with its input nodes replaced by their values or futures."""
        if not key.inputs:
            return Invocation(key.function, key.args, key.kwargs)
        return Invocation(key.function, _replaced(key.args, values), _replaced(key.kwargs, values))


def _replaced(value: Any, values: Mapping[Any, Any]) -> Any:
    kind = type(value)
    if kind is Node:
        return values[value]
    # A container without nodes keeps its identity, so that it can be sent once for the whole graph.
    if kind in {list, tuple, set, frozenset}:
        items = [_replaced(item, values) for item in value]
        return value if all(map(is_, items, value)) else kind(items)
    if kind is dict:
        items = [_replaced(item, values) for item in value.values()]
        return value if all(map(is_, items, value.values())) else dict(zip(value, items, strict=True))
    return value
