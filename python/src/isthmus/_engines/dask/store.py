"""Finds the tasks for which Dask has asked which scheduler runs, and has been told of threads.

Only `distributed` gets a lock that holds between processes, and the refusal of a target in memory. The graph
is changed instead of Dask's answer, because with `compute=False` the scheduler is not known that early.
"""

from __future__ import annotations

import copy
import functools
import operator
import re
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any, Final

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.engines.dask.writes import Exclusion
from isthmus_bridge.tasks.graphs import by_name

#: The functions that get the result of `dask.utils.get_scheduler_lock`.
_LOCKING: Final = ("store_chunk", "load_chunk", "write_hdf", "read_hdf")
#: The name of a lock of `distributed` that was made without one.
_UNNAMED: Final = re.compile(r"(lock|semaphore)-[0-9a-f]{32}")


class Writers:
    """Rewrites one graph. `exclusion` is only called if that has such tasks."""

    def __init__(self, exclusion: Callable[[], Exclusion]) -> None:
        self._exclusion = functools.cache(exclusion)
        self._dask: Any = DASK.if_imported("task_spec")
        self._functions = {id(one): name for name in _LOCKING if (one := DASK.if_imported(name))}
        self._key: Any = None
        #: For the nodes that `in_turns` has to keep apart, the names of their locks.
        self.ordered: dict[Any, set[str]] = {}
        #: The kind of each lock that the graph takes by a name, or for a netCDF file.
        self.locks: dict[str, Exclusion] = {}

    def guarded(self, nodes: Mapping[Any, Any]) -> Mapping[Any, Any]:
        """The graph, in which they refuse a target in memory, and take their lock in the whole cluster."""
        changed = {}
        for key, node in nodes.items() if self._functions else ():
            self._key = key
            if (made := self._node(node)) is not node:
                changed[key] = made
        return {**nodes, **changed} if changed else nodes

    def in_turns(self, nodes: Mapping[Any, Any], wanted: list[Any]) -> Mapping[Any, Any]:
        """Tasks on engines cannot take a lock, so each depends on the one that would hold it before."""
        if not self.ordered:
            return nodes
        dask = self._dask
        graph = dict(dask.cull(dask.convert_legacy_graph(nodes), set(wanted)))
        ranks = import_module("dask.order").order(graph)
        latest: dict[str, Any] = {}
        for key in sorted(self.ordered.keys() & graph.keys(), key=ranks.__getitem__):
            if before := [dask.TaskRef(latest[name]) for name in self.ordered[key] & latest.keys()]:
                graph[key] = dask.Task(key, operator.getitem, dask.List(graph[key], *before), 0)
            latest |= dict.fromkeys(self.ordered[key], key)
        return graph

    def _node(self, node: Any) -> Any:
        if type(node) is tuple and node and callable(node[0]):
            call = self._call(node[0], node[1:], {})
            return node if call is None else (call[0], *call[1])
        if not isinstance(node, self._dask.Task):
            return node
        if call := self._call(node.func, node.args, node.kwargs):
            node = copy.copy(node)
            node.func, node.args, node.kwargs = call
        return node

    def _call(self, function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[Any, ...] | None:
        """The function and the arguments that replace these, or None."""
        if function is DASK.execute_subgraph:
            steps = {key: self._node(step) for key, step in args[0].items()}
            is_same = all(map(operator.is_, steps.values(), args[0].values()))
            if not is_same:
                # The target of a fused writer is an argument of the whole subgraph.
                self._note_netcdf_files(args)
            inner = (args[0] if is_same else steps, *map(self._node, args[1:]))
        else:
            inner = tuple(map(self._node, args))
        kind = self._functions.get(id(function))
        # Processes can read a file at the same time, unless they open it for writing.
        if kind is None or (kind == "read_hdf" and kwargs["common_kwargs"]["mode"] == "r"):
            return None if all(map(operator.is_, inner, args)) else (function, inner, kwargs)
        if kind == "write_hdf":
            shared, local = self._locks(inner[1])
            inner = inner[0], local, *inner[2:]
        elif "lock" in kwargs:
            shared, local = self._locks(kwargs["lock"])
            kwargs = kwargs | {"lock": local}
        else:
            shared = None
        if isinstance(shared, str):
            self.locks[shared] = self._exclusion()
        self._note_netcdf_files(args)
        if isinstance(shared, str) and self._exclusion() == "order":
            self.ordered.setdefault(self._key, set()).add(shared)
        name = f"isthmus_bridge.engines.dask.writes:{'store' if kind == 'store_chunk' else 'call'}"
        return by_name(), (name, self._exclusion(), shared, function, *inner), kwargs

    def _note_netcdf_files(self, args: tuple[Any, ...]) -> None:
        """A target of xarray takes its own lock, which is named after its file; see `netcdf.FileLock`."""
        for argument in args:
            target = argument.value if type(argument) is self._dask.DataNode else argument
            if type(target).__module__.startswith("xarray.backends."):
                from .netcdf import file_of

                if path := file_of(target):
                    self.locks[path] = self._exclusion()

    def _locks(self, lock: Any) -> tuple[Any, Any]:
        """What is held around the function of Dask, and the lock that the function gets."""
        lock = lock.value if type(lock) is self._dask.DataNode else lock
        kind = type(lock)
        if kind.__name__ == "SerializableLock":
            return f"dask-store-{lock.token}", lock
        if kind.__module__ == "isthmus._services.locks":
            # Dask would call `release`, which it does not have.
            return lock, False
        # Dask has made this one because a `distributed.Client` was open.
        is_default = kind.__module__ == "distributed.lock" and _UNNAMED.fullmatch(str(lock.name))
        return (lock.name, False) if is_default else (None, lock)
