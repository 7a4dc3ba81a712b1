"""Converts a Dask graph to calls: the inputs of each node, and what to submit for it.

Two notations are supported, also mixed. In the older one, a graph is a dict of plain values. A tuple whose
first item is callable is a call. A key among its arguments (in lists, tuples and sets at any depth) stands
for the value of that node. Everything else is data. The newer notation uses objects of `dask._task_spec`
instead. This module never imports Dask: if there is such an object, the program has already imported it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.tasks.graphs import Call, container, identity, run_node

#: Types of keys in the older notation.
_KEYS: Final = (int, float, str, tuple)
_CONTAINERS: Final = (list, tuple, set, frozenset)


class Invocation(NamedTuple):
    """A node that has to be computed."""

    function: Callable[..., Any]
    args: tuple[Any, ...]
    kwargs: dict[str, Any]


class Graph:
    """A mapping from keys to nodes in either notation."""

    def __init__(self, nodes: Mapping[Any, Any]) -> None:
        self._nodes = nodes
        self._dask: Any = DASK.if_imported("task_spec")

    def __contains__(self, key: object) -> bool:
        return key in self._nodes

    def inputs(self, key: Any) -> list[Any]:
        """The keys of the nodes whose values this node uses, without duplicates."""
        found: dict[Any, None] = {}
        self._collect(self._nodes[key], found)
        return list(found)

    def content(self, key: Any) -> Any:
        """What the node consists of, for `constants`."""
        return (self._nodes[key],)

    def ordered(self, keys: list[Any]) -> list[Any]:
        """Sort these nodes in the order in which Dask would run them. Each node comes after its inputs.

        Only graphs of Dask's objects are sorted. The order of a plain dict must not depend on whether Dask is
        imported.
        """
        dask, order = self._dask, sys.modules.get("dask.order")
        if dask is None or order is None or not isinstance(self._nodes[keys[0]], dask.GraphNode):
            return keys
        try:
            rank = order.order({key: self._nodes[key] for key in keys})
        except Exception:
            # Keep the given order if Dask cannot read the graph.
            return keys
        return sorted(keys, key=rank.__getitem__)

    def alias(self, key: Any) -> Any | None:
        """If this node is only an alias of another one, the key of that node."""
        node = self._nodes[key]
        if self._dask is not None and isinstance(node, self._dask.Alias):
            return node.target
        return node if self._is_key(node) else None

    def lower(self, key: Any, values: Mapping[Any, Any]) -> Any:
        """The `Invocation` of a node, or its value if it needs no call (data, or the value of another node).

        `values` contains a future or a plain value for each input.
        """
        node = self._nodes[key]
        made = self._build(node, values)
        if type(made) is Call:
            return Invocation(made.function, made.args, made.kwargs)
        if made is node or self.alias(key) is not None or not self.inputs(key):
            return made
        return Invocation(identity, (made,), {})

    def _is_key(self, value: object) -> bool:
        if not isinstance(value, _KEYS):
            return False
        try:
            return value in self._nodes
        except TypeError:
            return False

    def _collect(self, value: Any, found: dict[Any, None]) -> None:
        dask = self._dask
        if dask is not None and isinstance(value, dask.GraphNode):
            found.update(dict.fromkeys(value.dependencies))
        elif type(value) is tuple and value and callable(value[0]):
            for argument in value[1:]:
                self._collect(argument, found)
        elif self._is_key(value):
            found[value] = None
        elif isinstance(value, _CONTAINERS):
            for item in value:
                self._collect(item, found)
        elif dask is not None and isinstance(value, dask.TaskRef):
            found[value.key] = None

    def _build(self, value: Any, values: Mapping[Any, Any]) -> Any:
        """A `Call`, or the value itself."""
        dask = self._dask
        if dask is not None and isinstance(value, dask.GraphNode):
            return self._build_node(value, values)
        if type(value) is tuple and value and callable(value[0]):
            return Call(value[0], tuple(self._build(argument, values) for argument in value[1:]), {})
        if self._is_key(value):
            return values[value]
        if isinstance(value, _CONTAINERS):
            items = [self._build(item, values) for item in value]
            if all(map(_same, items, value)):
                return value
            return _contain(_maker(value), items)
        if dask is not None and isinstance(value, dask.TaskRef):
            return values[value.key]
        return value

    def _build_node(self, node: Any, values: Mapping[Any, Any]) -> Any:
        dask = self._dask
        if isinstance(node, dask.Alias):
            return values[node.target]
        if isinstance(node, dask.DataNode):
            return node.value
        if isinstance(node, dask.NestedContainer):
            return _contain(
                type(node).constructor, [self._build_argument(item, values) for item in node.args]
            )
        if isinstance(node, dask.Task) and type(node).__call__ is dask.Task.__call__:
            args = tuple(self._build_argument(argument, values) for argument in node.args)
            kwargs = {name: self._build_argument(item, values) for name, item in node.kwargs.items()}
            return Call(node.func, args, kwargs)
        return Call(run_node, (node, {key: values[key] for key in node.dependencies}), {})

    def _build_argument(self, value: Any, values: Mapping[Any, Any]) -> Any:
        """Build an argument of a Dask task. References inside other values are data and are not replaced."""
        if isinstance(value, self._dask.GraphNode):
            return self._build_node(value, values)
        if isinstance(value, self._dask.TaskRef):
            return values[value.key]
        return value


def _same(one: object, other: object) -> bool:
    return one is other


def _maker(value: Any) -> Callable[[list[Any]], Any]:
    kind = type(value)
    return kind._make if hasattr(kind, "_fields") else kind


def _contain(make: Callable[[list[Any]], Any], items: list[Any]) -> Any:
    """The container with these items. It is a call if one of the items has to be computed first."""
    if any(type(item) is Call for item in items):
        return Call(container, (make, *items), {})
    return make(items)
