"""Replaces Dask's shuffles on disk and between peers with tasks that pass values.

Outside of `distributed`, Dask shuffles through local files. A *store* node creates them, *writers* append to
them, a *barrier* waits for all writers, and each *reader* then loads one output partition. Workers on other
machines do not see these files, and a writer that runs twice appends its rows twice. So here each writer
returns its rows, and each reader depends on its share of them (`isthmus_bridge.engines.dask.shuffle`).

Each value that passes from one task to another is written to new memory, which takes about as long as a step
of a data frame program. So the chains of steps in a graph that shuffles frames become one task each.
"""

from __future__ import annotations

import math
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from isthmus_bridge.engines.dask import shuffle
from isthmus_bridge.engines.dask.private_names import DASK

from ..._tasks.task import TaskFunction
from . import limits

#: The names of store nodes, for data frames and for bags.
_FRAME_STORE: Final = "zpartd-"
_STORES: Final = (_FRAME_STORE, "partd-")
#: Its arguments are a data frame, the column with the output partitions, the wanted ones, and the store.
_FRAME_WRITER: Final = DASK.place("shuffle_group")
_WRITERS: Final = {("dask.bag.core", "partition"), _FRAME_WRITER}
#: In both functions, the second argument is the output partition and the last one is the barrier.
_READERS: Final = {("dask.bag.core", "collect"), ("dask.dataframe.shuffle", "collect")}
#: The readers of the peer-to-peer shuffle, each with the place of the output partition among its arguments.
_PEER_READERS: Final = {
    DASK.place("shuffle_unpack"): 1,
    DASK.place("rechunk_unpack"): 1,
    DASK.place("merge_unpack"): 2,
}


def barriers(nodes: Mapping[Any, Any]) -> dict[Any, Any]:
    """Those of the peer-to-peer shuffle, which Dask chooses while a `distributed.Client` is open."""
    kind = DASK.if_imported("P2PBarrierTask")
    return {} if kind is None else {key: node for key, node in nodes.items() if type(node) is kind}


def without_peers(nodes: Mapping[Any, Any], wanted: list[Any]) -> Mapping[Any, Any]:
    """A graph with the same values for `wanted` whose shuffles do not need the workers of Dask."""
    if not barriers(nodes):
        return nodes
    dask: Any = DASK.task_spec
    graph = _needed(dask, dask.convert_legacy_graph(nodes), wanted)
    _Rewriter(dask, graph).replace_peers()
    return _needed(dask, graph, wanted)


def without_files(nodes: Mapping[Any, Any], wanted: list[Any], fuses: bool = True) -> Mapping[Any, Any]:
    """A graph with the same values for `wanted` that does not shuffle on disk.

    Raises `ValueError` if it has such a shuffle in an unknown form.
    """
    dask: Any = DASK.if_imported("task_spec")
    stores = {key for key in nodes if type(key) is tuple and len(key) == 1 and _is_store(key[0])}
    if dask is None or not stores:
        return nodes
    graph = _needed(dask, dask.convert_legacy_graph(nodes), wanted)
    rewriter = _Rewriter(dask, graph)
    shuffles = rewriter.readers(stores)
    for (store, barrier), readers in shuffles.items():
        rewriter.replace(store, barrier, readers)
    graph = _needed(dask, graph, wanted)
    for store in stores & graph.keys():
        raise _unknown(store)
    if fuses and any(store[0].startswith(_FRAME_STORE) for store in stores):
        _fuse(dask, graph, set(wanted), set().union(*shuffles.values()))
    return graph


def _fuse(dask: Any, graph: dict[Any, Any], wanted: set[Any], readers: set[Any]) -> None:
    """Move nodes into their only user if it has no other input, and the two readers of a join into it."""
    uses = Counter(used for node in graph.values() for used in node.dependencies)
    steps = {
        key
        for key, node in graph.items()
        if type(key) is tuple and type(node) is dask.Task and not isinstance(node.func, TaskFunction)
    }
    # A join often selects columns first.
    readers = readers | {
        key for key in steps if len(graph[key].dependencies) == 1 and graph[key].dependencies <= readers
    }
    moved = {
        used
        for key in steps
        for used in graph[key].dependencies
        if uses[used] == 1
        and used in steps
        and used not in wanted
        and len(graph[key].dependencies) <= (2 if used in readers else 1)
    }
    for key in [key for key in graph if key in steps and key not in moved]:
        fused, waiting = [], [(key, graph[key])]
        while waiting:
            fused.append(step := waiting.pop())
            waiting += [(used, graph.pop(used)) for used in step[1].dependencies & moved]
        if len(fused) > 1:
            inputs = list({used for _, node in fused for used in node.dependencies} - moved)
            nodes = dask.DataNode(None, fused[::-1])
            graph[key] = dask.Task(key, shuffle.run_fused, nodes, inputs, *map(dask.TaskRef, inputs))


def _is_store(name: object) -> bool:
    return type(name) is str and name.startswith(_STORES)


def _function(task: Any) -> tuple[str, str]:
    return getattr(task.func, "__module__", ""), getattr(task.func, "__qualname__", "")


def _needed(dask: Any, graph: dict[Any, Any], wanted: list[Any]) -> dict[Any, Any]:
    culled: dict[Any, Any] = dask.cull(graph, set(wanted))
    return culled


def _unknown(store: Any) -> ValueError:
    return ValueError(
        f"the graph shuffles through local files (the node {store!r}) in a way that cannot be replaced with "
        "tasks, and on a cluster it could return wrong rows. Build it within "
        '`with dask.config.set({"dataframe.shuffle.method": "tasks"})`.'
    )


class _Rewriter:
    """Changes a graph of Dask's objects in place. The replaced nodes stay, but nothing needs them."""

    def __init__(self, dask: Any, graph: dict[Any, Any]) -> None:
        self._dask = dask
        self._graph = graph
        self._token = secrets.token_hex(16)

    def readers(self, stores: set[Any]) -> dict[tuple[Any, Any], dict[Any, int]]:
        """For each store and barrier, the keys of the readers with their output partitions."""
        found: dict[tuple[Any, Any], dict[Any, int]] = {}
        for key, node in self._graph.items():
            used = stores & node.dependencies
            calls = self._calls(node, _READERS) if len(used) == 1 else []
            if len(calls) == 1 and not self._calls(node, _WRITERS):
                partition, barrier = calls[0].args[1], self._target(calls[0].args[-1])
                if barrier in node.dependencies:
                    found.setdefault((*used, barrier), {})[key] = partition
        return found

    def replace(self, store: Any, barrier: Any, readers: dict[Any, int]) -> None:
        """Let these readers get their rows from the writers behind this barrier."""
        dask, graph = self._dask, self._graph
        sources = [self._source(store, writer) for writer in self._writers(store, barrier)]
        shares = self._route(sources, sorted(set(readers.values())))
        for key, partition in readers.items():
            rows = dask.Task(None, shuffle.Store, *shares[partition])
            graph[key] = graph[key].substitute({store: rows, barrier: dask.DataNode(None, None)})

    def replace_peers(self) -> None:
        """Let the writers of peer-to-peer shuffles return their rows, and the readers depend on those."""
        from isthmus_bridge.engines.dask import p2p as dask_p2p

        dask, graph = self._dask, self._graph
        found = barriers(graph)
        readers: dict[Any, dict[Any, set[Any]]] = {barrier: {} for barrier in found}
        for key, node in graph.items():
            for barrier in node.dependencies & found.keys():
                calls = self._calls(node, set(_PEER_READERS))
                own = [call for call in calls if barrier in call.dependencies]
                if not own:
                    raise ValueError(f'the node {key!r} uses the method "p2p" in an unknown way: use "tasks"')
                readers[barrier][key] = {call.args[_PEER_READERS[_function(call)]] for call in own}
        specs: dict[Any, dict[str, Any]] = {}
        rows = {}
        for barrier, node in found.items():
            writers = [self._target(one) for one in node.args[1:]]
            outputs = sorted(set().union(*readers[barrier].values()))
            shares = self._route(list(map(dask.TaskRef, writers)), outputs)
            for key, own_outputs in readers[barrier].items():
                pieces = (piece for output in own_outputs for piece in shares[output])
                rows[key, barrier] = dask.Task(None, shuffle.Store, *pieces)
            for key in (*map(self._behind_aliases, writers), *readers[barrier]):
                specs.setdefault(key, {})[node.spec.id] = node.spec
        for key, used in specs.items():
            keys = list(graph[key].dependencies)
            inputs = [rows[key, one] if one in found else dask.TaskRef(one) for one in keys]
            graph[key] = dask.Task(key, dask_p2p.run, dask.DataNode(None, graph[key]), used, keys, *inputs)

    def _behind_aliases(self, key: Any) -> Any:
        while isinstance(self._graph[key], self._dask.Alias):
            key = self._graph[key].target
        return key

    def _writers(self, store: Any, key: Any) -> Iterator[Any]:
        """The writers that this node is or waits for, in the order of the input partitions."""
        node = self._graph[key]
        if store in node.dependencies:
            if not self._calls(node, _WRITERS):
                raise _unknown(store)
            yield node
            return
        if not node.dependencies:
            raise _unknown(store)
        for target in dict.fromkeys(map(self._target, self._parts(node))):
            if target in node.dependencies:
                yield from self._writers(store, target)

    def _source(self, store: Any, writer: Any) -> Any:
        """Add a task that returns what this writer would append to the store."""
        if _function(writer) == _FRAME_WRITER and writer.args[1] == "_partitions":
            return self._add(shuffle.split, *writer.args[:3])
        keys = list(writer.dependencies - {store})
        node = self._dask.DataNode(None, writer)
        return self._add(shuffle.write, node, store, keys, *map(self._dask.TaskRef, keys))

    def _route(self, sources: list[Any], partitions: list[int]) -> dict[int, list[Any]]:
        """For each output partition, references to its pieces in the order of their sources."""
        add, fewer = self._add, min(len(sources), len(partitions))
        if len(partitions) == 1:
            return {partitions[0]: sources}
        if fewer <= limits.SHUFFLE_BRANCHES_MAX:
            return {one: [add(shuffle.pick, source, [one]) for source in sources] for one in partitions}
        # A task for each pair would be too many. Divide the rows coarsely first, and each share again.
        branches = min(limits.SHUFFLE_BRANCHES_MAX, math.ceil(math.sqrt(fewer)))
        shares: dict[int, list[Any]] = {}
        for branch in range(branches):
            share = partitions[branch::branches]
            picked = [add(shuffle.pick, source, share) for source in sources]
            merged = [
                add(shuffle.merge, *picked[at : at + branches]) for at in range(0, len(picked), branches)
            ]
            shares |= self._route(merged, share)
        return shares

    def _add(self, function: Callable[..., Any], *args: Any) -> Any:
        """Add a task, and return a reference to it."""
        key = (f"shuffle-{function.__name__}-{self._token}", len(self._graph))
        self._graph[key] = self._dask.Task(key, function, *args)
        return self._dask.TaskRef(key)

    def _calls(self, node: Any, functions: set[tuple[str, str]]) -> list[Any]:
        """The calls of these functions within a node."""
        tasks = (part for part in self._parts(node) if isinstance(part, self._dask.Task))
        return [task for task in tasks if _function(task) in functions]

    def _parts(self, node: Any) -> Iterator[Any]:
        """The node and its arguments at any depth, also those of the nodes that Dask has fused into it."""
        yield node
        if isinstance(node, self._dask.Task):
            fused = node.args[0].values() if node.func is DASK.execute_subgraph else ()
            for part in (*fused, *node.args, *node.kwargs.values()):
                yield from self._parts(part)

    def _target(self, value: Any) -> Any:
        """The key that a reference names, or None for other values."""
        if isinstance(value, self._dask.Alias):
            return value.target
        return value.key if isinstance(value, self._dask.TaskRef) else None
