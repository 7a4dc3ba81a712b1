"""A hypergraph in the object store, and the tasks that run on it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any, TypeVar, cast

from ...client import AnyClient
from ...future import Future
from .._ids import Ids
from .._tasks.progress import Bar
from .._tasks.stored import Job, Stored
from . import work
from .data import HypergraphData, Kind

T = TypeVar("T")


class _Ending:
    """Lets a bar wait for a task without fetching its value."""

    def __init__(self, future: Future[Any]) -> None:
        self.done, self.exception = future.done, future.exception

    def result(self, timeout: float | None = None) -> None:
        if (error := self.exception(timeout)) is not None:
            raise error


class StoredHypergraph(Stored):
    """The future of a `HypergraphData`. Its tasks run and stop like those of a graph."""

    def __init__(self, client: AnyClient, data: Future[HypergraphData]) -> None:
        self.view, self.client, self.data, self.labels = (
            client,
            client.client,
            cast("Future[Any]", data),
            None,
        )
        self._views = {}
        self._known: dict[Kind, Ids] = {}
        with self._stopping([data]):
            self.sizes = self.call("facts", work.facts)

    def call(self, title: str, function: Callable[..., T], *arguments: Any) -> T:
        """The result of `function(data, *arguments)` in one task."""
        return self.run(Job(title), function, *arguments)

    def submit(self, title: str, function: Callable[..., T], *arguments: Any) -> Future[T]:
        """Like `call`, for a value that stays in the cluster."""
        future: Future[T] = self._view(title).submit(function, self.data, *arguments)
        return future

    def ids_of(self, kind: Kind) -> Ids:
        """The ids of the edges or of the nodes, which are fetched once."""
        if kind not in self._known:
            self._known[kind] = self.call("ids", work.ids, kind)
        return self._known[kind]

    def line_graph(self, kind: Kind, s: int, weights: work.Weights | None, progress: bool | None) -> Stored:
        """Each range of rows is a task, and one more joins them."""
        labels = self.ids_of(kind).labels if kind in self.sizes.labelled else None
        options = kind, s, weights
        ranges = self.call("line_graph", work.ranges, *options)
        bar, futures = Bar("line_graph", kind, ranges[-1].stop, progress), list[Future[Any]]()
        with contextlib.closing(bar), self._stopping(futures):
            if len(ranges) == 1:
                futures.append(self.submit("line_graph", work.line_graph, *options, ranges[0]))
            else:
                futures.extend(self.submit("line_graph", work.line_rows, *options, rows) for rows in ranges)
                futures.append(self.submit("line_graph", work.joined, kind, *futures))
            for rows, future in zip(ranges, futures, strict=False):
                bar.result(cast("Future[None]", _Ending(future)))
                bar.done += len(rows)
            return Stored(self.view, futures[-1], labels)
