"""Support for Dask's callbacks.

Examples are `dask.diagnostics` (ProgressBar, Profiler, CacheProfiler) and `dask.cache`. As in Dask's own
schedulers, they are called in the thread that computes, and with the same `state`. A task counts as started
(`pretask`) when all of its inputs are available, because only its worker knows when it really starts.
`posttask` receives the value of each task, so with such a callback all values of the graph are sent here.
"""

from __future__ import annotations

import sys
from collections.abc import Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from importlib import import_module
from queue import SimpleQueue
from typing import Any

from ...future import Future


class Observer:
    """Notifies callbacks about the tasks of a graph."""

    def __init__(
        self, graph: Mapping[Any, Any], wanted: Iterable[Hashable], callbacks: Iterable[Any]
    ) -> None:
        self._local: Any = import_module("dask.local")
        self._given = self._local.convert_legacy_graph(dict(graph))
        self._wanted = set(wanted)
        self._callbacks = list(callbacks)
        self._started: list[Any] = []
        self._state: dict[str, Any] = {}
        self._order: Any = None
        #: Keys with their futures or plain values, in the order in which they ended.
        self._ended: SimpleQueue[tuple[Any, Any]] = SimpleQueue()
        #: Tasks whose end was reported before the end of a task that they depend on.
        self._early: dict[Any, Any] = {}
        #: Whether the values of all tasks have to be sent here.
        self.wants_values = any(posttask for _, _, _, posttask, _ in self._callbacks)

    def start(self) -> Mapping[Any, Any]:
        """Call `start` and `start_state`. Returns the graph, which these callbacks may have changed."""
        local, given = self._local, self._given
        for callback in self._callbacks:
            if callback[0]:
                callback[0](given)
            self._started.append(callback)
        graph = local.convert_legacy_graph(given)
        self._order = local.order(graph).get
        # Use a new cache: the values of another computation must not be dropped.
        self._state = local.start_state_from_dask(graph, {}, self._order, self._wanted)
        for _, start_state, _, _, _ in self._callbacks:
            if start_state:
                start_state(given, self._state)
        self._begin()
        result: Mapping[Any, Any] = graph
        return result

    def submitted(self, key: Any, made: Any) -> None:
        """A node was submitted. `made` is its future, or a value if it needs no task."""
        if isinstance(made, Future):
            made.add_done_callback(lambda future: self._ended.put((key, future)))
        else:
            self._ended.put((key, made))
        while not self._ended.empty():
            self._end(*self._ended.get())

    def wait(self) -> None:
        """Wait until every task has ended. Raises the exception of a failed task."""
        state = self._state
        while state["running"] or state["waiting"]:
            self._end(*self._ended.get())

    def finish(self, failed: bool) -> None:
        """Call `finish`."""
        for _, _, _, _, finish in self._started:
            if finish:
                finish(self._given, self._state, failed)

    def _begin(self) -> None:
        """Start the tasks whose inputs are all available."""
        state = self._state
        while state["ready"]:
            key = state["ready"].pop()
            state["running"].add(key)
            for _, _, pretask, _, _ in self._callbacks:
                if pretask:
                    pretask(key, self._given, state)
            if key in self._early:
                self._ended.put((key, self._early.pop(key)))

    def _end(self, key: Any, made: Any) -> None:
        state = self._state
        if key not in state["running"]:
            # Nodes that only contain data are never started and never end.
            if key in state["waiting"]:
                self._early[key] = made
            return
        value, worker = made, None
        if isinstance(made, Future):
            value = made.result() if self.wants_values or made.has_failed() else None
            outcome = made.outcome
            worker = outcome.worker if outcome is not None else None
        state["cache"][key] = value
        self._local.finish_task(self._given, key, state, self._wanted, self._order)
        for _, _, _, posttask, _ in self._callbacks:
            if posttask:
                posttask(key, value, self._given, state, worker)
        self._begin()


@contextmanager
def observed(
    graph: Mapping[Any, Any], wanted: Iterable[Hashable], callbacks: Any
) -> Iterator[tuple[Mapping[Any, Any], Observer | None]]:
    """Yield the graph to compute, and an observer for the given or the active callbacks, if there are any."""
    if not are_active(callbacks):
        yield graph, None
        return
    dask = sys.modules["dask.callbacks"]
    with dask.local_callbacks(callbacks) as active:
        observer = Observer(graph, wanted, map(dask.normalize_callback, active))
        succeeded = False
        try:
            yield observer.start(), observer
            succeeded = True
        finally:
            observer.finish(not succeeded)


def are_active(callbacks: Any) -> bool:
    """Whether `observed` would yield an observer."""
    dask = sys.modules.get("dask.callbacks")
    return dask is not None and bool(dask.Callback.active if callbacks is None else callbacks)
