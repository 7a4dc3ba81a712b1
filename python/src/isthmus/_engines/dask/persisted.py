"""Finds the futures of persisted Dask collections, for the functions that wait."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from concurrent.futures import Future
from typing import Any

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.tasks.graphs import KeptPart


def futures_of(given: Any) -> Iterable[Any]:
    """These futures. A collection, alone or among them, stands for the futures in its graph."""
    found = []
    for one in [given] if _is_collection(given) else given:
        if not isinstance(one, Future) and _is_collection(one):
            # An object of xarray without chunks has no graph.
            found += list(dict.fromkeys(_in_nodes((one.__dask_graph__() or {}).values())))
        else:
            found.append(one)
    return found


def _is_collection(value: object) -> bool:
    return hasattr(type(value), "__dask_graph__")


def _in_nodes(nodes: Iterable[Any]) -> Iterator[Any]:
    dask = DASK.task_spec
    for node in nodes:
        if isinstance(node, KeptPart):
            yield node.future()
        elif isinstance(node, Future):
            yield node
        elif isinstance(node, dask.Task):
            steps = node.args[0].values() if node.func is DASK.execute_subgraph else ()
            yield from _in_nodes((*steps, *node.args, *node.kwargs.values()))
        elif isinstance(node, dask.DataNode):
            yield from _in_nodes((node.value,))
        elif type(node) is tuple and node and callable(node[0]):
            yield from _in_nodes(node[1:])
        elif type(node).__module__ == "distributed.client":
            raise TypeError("this collection has parts on a cluster of Dask: use distributed.wait for them")
