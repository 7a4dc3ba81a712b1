"""Finds the tasks of `dask.array.store`, which count on sharing a target and a lock in one process."""

from __future__ import annotations

import contextlib
import functools
import logging
import sys
from collections.abc import Callable, Mapping
from typing import Any

from isthmus_bridge.adapters import DASK


def with_guarded_stores(nodes: Mapping[Any, Any]) -> Mapping[Any, Any]:
    """The graph, in which they refuse a target in memory, and take their lock in the whole cluster."""
    usual = getattr(sys.modules.get("dask.array.core"), "load_store_chunk", None)
    if usual is None:
        return nodes
    task, store_chunk = DASK.task_spec.Task, _guard()

    def guarded(node: Any) -> Any:
        if node.func is usual:
            return task(node.key, store_chunk, usual, *node.args, **node.kwargs)
        # A fused task has the graph of its steps as its first argument.
        if node.args and type(steps := node.args[0]) is dict and (inner := in_graph(steps)) is not steps:
            return task(node.key, node.func, inner, *node.args[1:], **node.kwargs)
        return node

    def in_graph(graph: Mapping[Any, Any]) -> Mapping[Any, Any]:
        tasks = ((key, node) for key, node in graph.items() if type(node) is task)
        changed = {key: made for key, node in tasks if (made := guarded(node)) is not node}
        return {**graph, **changed} if changed else graph

    return in_graph(nodes)


@functools.cache
def _guard() -> Callable[..., Any]:
    """A local function is sent by value, so it also runs on engines, which do not have this package."""

    def store_chunk(usual: Callable[..., Any], chunk: Any, target: Any, *args: Any, **kwargs: Any) -> Any:
        import numpy as np

        is_array, owner = isinstance(target, np.ndarray), target
        while owner is not None and not (isinstance(owner, np.memmap) and owner.mode in {"r+", "w+"}):
            owner = getattr(owner, "base", None) if is_array else None
        is_copy = (
            owner is None if is_array else type(getattr(target, "store", None)).__name__ == "MemoryStore"
        )
        if is_copy and not kwargs.get("return_stored"):
            raise ValueError(
                "dask.array.store cannot fill an array in the memory of your program, because each task "
                "gets a copy of it. Write target[...] = source.compute(), store into a file, or pass "
                'scheduler="threads"'
            )
        lock: Any = kwargs.get("lock")
        with contextlib.ExitStack() as held:
            # The parts of a mapped file can be written at the same time.
            if type(lock).__name__ == "SerializableLock" and not is_array:
                try:
                    from isthmus_bridge.runtime import client_features

                    held.enter_context(client_features.load().lock(f"dask-store-{lock.token}"))
                except Exception as error:
                    # It is the default, so many programs have a lock that they do not need.
                    logging.getLogger("isthmus").warning(
                        "the lock of dask.array.store does not exclude other processes: %s", error
                    )
            return usual(chunk, target, *args, **kwargs)

    return store_chunk
