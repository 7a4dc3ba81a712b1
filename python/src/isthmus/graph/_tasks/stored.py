"""A graph in the object store, and the tasks that run on it."""

from __future__ import annotations

import contextlib
import secrets
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import Any, NamedTuple, TypeVar

from ..._native.tasks import kernel_view, stopping
from ...client import AnyClient, TaskView
from ...future import Future
from .._data import GraphData
from .._ids import Ids
from .._kernels.library import EdgeError
from . import limits, work
from .progress import Bar, reported

T = TypeVar("T")


class Job(NamedTuple):
    """How the tasks of one call see the graph, and how they are shown."""

    title: str
    weighted: bool = True
    backwards: bool = False
    progress: bool | None = None
    #: What the bar counts.
    unit: str = "steps"


class Stored:
    """The future of a `GraphData`, with what is known about it here. Creating this waits for the graph.

    Whatever ends a wait, such as Ctrl-C, also stops the tasks that were waited for.
    """

    def __init__(
        self, client: AnyClient, data: Future[GraphData], labels: Sequence[Any] | None = None
    ) -> None:
        self.view, self.client, self.data, self.labels = client, client.client, data, labels
        #: What the weights were called where they came from. Whoever makes the graph sets it.
        self.weight_name: Any = "weight"
        #: The column `id` and the attributes of the nodes, and what the reader has said. It sets them.
        self.attributes: Any = None
        self.notes: tuple[str, ...] = ()
        self._views: dict[str, TaskView] = {}
        with stopping(data):
            self.facts: work.Facts = self.run(Job("facts", progress=False), work.facts)

    @cached_property
    def ids(self) -> Ids:
        """The ids of the nodes, which are fetched once."""
        ascending = self.run(Job("ids", progress=False), work.ids) if self.facts.has_ids else None
        return Ids(self.facts.nodes, ascending, self.labels)

    def _view(self, title: str) -> TaskView:
        if not self.client.is_open:
            raise RuntimeError(
                "the client of this graph has ended, and the graph with it: use it inside the "
                "`with isthmus.Client():` in which it was made, or make it again"
            )
        if title not in self._views:
            self._views[title] = kernel_view(self.view, f"graph.{title}")
        return self._views[title]

    def _call(self, job: Job, function: Callable[..., Any]) -> tuple[Any, ...]:
        return work.on_view, function, self.data, (job.weighted, job.backwards)

    @contextlib.contextmanager
    def _running(self, job: Job, bar: Bar) -> Iterator[deque[Future[Any]]]:
        try:
            with contextlib.closing(bar), stopping() as futures:
                yield futures
        except EdgeError as error:
            ends = [end if self.labels is None else self.labels[end] for end in (error.source, error.target)]
            source, target = reversed(ends) if job.backwards and self.facts.directed else ends
            raise type(error)(source, target, error.problem) from None

    def derived(self, title: str, function: Callable[..., GraphData], *arguments: Any) -> Stored:
        """The graph that a function makes from this one. It stays in the cluster."""
        made = Stored(self.view, self._view(title).submit(function, self.data, *arguments), self.labels)
        made.weight_name = self.weight_name
        made.attributes = self.attributes
        return made

    def run(self, job: Job, function: Callable[..., T], /, *arguments: Any, **options: Any) -> T:
        """The result of `function(graph, *arguments, **options)` in one task."""
        bar, call = Bar(job.title, job.unit, None, job.progress), self._call(job, function)
        if bar.is_wanted:
            topic = f"isthmus.graph.{secrets.token_hex(8)}"
            bar.follow(self.client, topic)
            call = reported, topic, *call
        with self._running(job, bar) as futures:
            futures.append(self._view(job.title).submit(*call, *arguments, **options))
            found = bar.result(futures[0])
            if bar.is_wanted:
                found, bar.done = found
        result: T = found
        return result

    def run_chunks(
        self,
        job: Job,
        function: Callable[..., T],
        chunks: Sequence[Any],
        arguments: tuple[Any, ...],
        take: Callable[[T], object],
    ) -> None:
        """Call `take` with `function(graph, chunk, *arguments)` for each chunk, in their order.

        Only so many tasks run ahead that their results stay bounded, if each has a number for each node.
        """
        ahead = limits.AHEAD_BYTES // (8 * max(self.facts.nodes, 1))
        ahead = min(max(ahead, limits.AHEAD_MIN), limits.AHEAD_MAX)
        bar, call = Bar(job.title, job.unit, sum(map(len, chunks)), job.progress), self._call(job, function)
        with self._running(job, bar) as futures:
            for place, chunk in enumerate(chunks):
                for later in chunks[place + len(futures) : place + ahead]:
                    futures.append(self._view(job.title).submit(*call, later, *arguments))
                take(bar.result(futures[0]))
                futures.popleft()
                bar.done += len(chunk)
