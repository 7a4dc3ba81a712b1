"""The public class of streamed graphs."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from ..._native import checks
from ..._native.columns import column
from ..._native.tasks import kernel_view, stopping
from .. import _checks
from .._ids import Ids
from .._kernels import blocks
from .._kernels.library import EdgeError
from .._results import Result
from .._tasks.progress import Bar
from . import steps

if TYPE_CHECKING:
    from ...client import AnyClient, TaskView
    from ...future import Future
    from .._kernels.building import Direction


class StreamedGraph:
    """A graph from `scan`, whose edges stay on the disks of the object stores and are read in blocks.

    The methods have the same arguments and results as in `Graph`.
    """

    def __init__(
        self,
        client: AnyClient,
        ids: Ids,
        stripes: list[Future[steps.Stripe]],
        facts: list[steps.Facts],
        *,
        directed: bool,
        weighted: bool,
    ) -> None:
        entries, loops, nbytes = map(sum, zip(*facts, strict=True))
        #: The client whose cluster keeps the graph. The graph ends with it.
        self.client = client.client
        self._given = client
        #: The number of nodes.
        self.node_count = ids.count
        #: The number of edges. An undirected edge counts once.
        self.edge_count: int = entries if directed else (entries + loops) // 2
        #: Whether edges have a direction.
        self.directed = directed
        #: Whether edges have weights.
        self.weighted = weighted
        #: The size of the edges in the object stores.
        self.nbytes: int = nbytes
        #: Notes on input that was ignored or looked doubtful.
        self.notes: tuple[str, ...] = ()
        self._ids, self._stripes = ids, stripes

    def __repr__(self) -> str:
        kind = ("directed" if self.directed else "undirected") + ", weighted" * self.weighted
        return f"<StreamedGraph of {self.node_count:,} nodes and {self.edge_count:,} edges, {kind}>"

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because the graph belongs to a client."""
        raise TypeError(f"{self!r} cannot be pickled, because it belongs to a client")

    def _view(self, title: str) -> TaskView:
        if not self.client.is_open:
            raise RuntimeError("the client of this graph has ended, and the graph with it: scan it again")
        return kernel_view(self._given, f"graph.{title}")

    def _result(self, name: str, values: NDArray[Any]) -> Result:
        return Result(pa.Table.from_arrays([self._ids.take(), column(values)], ["id", name]))

    def _folded(self, title: str, step: Callable[..., Any], vector: Any, progress: bool | None) -> Any:
        """The vector after one task for each stripe has passed it on."""
        view, bar = self._view(title), Bar(title, "blocks", len(self._stripes), progress)
        with contextlib.closing(bar), stopping() as futures:
            for stripe in self._stripes:
                futures.append(vector := view.submit(step, vector, stripe))
                # Two tasks keep a slot busy, and the vectors of earlier ones can be freed.
                if len(futures) > 2:
                    bar.wait(futures[0])
                    del futures[0]
                bar.done += 1
            return bar.result(vector)

    def _gathered(
        self, title: str, bar: Bar, step: Callable[..., Any], *arguments: Any, order: int = 1
    ) -> Any:
        """The results for the nodes of each stripe, as one vector."""
        view = self._view(title)
        with stopping() as futures:
            futures.extend(view.submit(step, stripe, *arguments) for stripe in self._stripes[::order])
            return np.concatenate([bar.result(future) for future in futures][::order])

    def _sums(
        self, title: str, side: str, weighted: bool, progress: bool | None, *, loops_twice: bool
    ) -> Any:
        if side == "out" and self.directed:
            zeros = np.zeros(self.node_count, np.float64 if weighted else np.int64)
            return self._folded(title, steps.add_leaving, zeros, progress)
        with contextlib.closing(Bar(title, "passes", 1, progress)) as bar:
            sums = self._gathered(title, bar, steps.arriving, weighted, loops_twice)
            bar.done = 1
        return sums

    def degrees(
        self, direction: Direction = "all", *, weighted: bool = False, progress: bool | None = None
    ) -> Result:
        """Each node's `degree`: the number or total weight of its "out", "in" or "all" edges."""
        checks.choice("direction", direction, "out", "in", "all")
        sides = ["out", "in"] if direction == "all" and self.directed else [direction]
        weighted = checks.flag("weighted", weighted)
        sums = [
            self._sums("degrees", side, weighted, progress, loops_twice=not self.directed) for side in sides
        ]
        return self._result("degree", sum(sums[1:], sums[0]))

    def components(self, *, progress: bool | None = None) -> Result:
        """Each node's `component`, numbered from 0 for the largest. Directions are ignored."""
        forest = self._folded(
            "components", steps.add_joins, np.arange(self.node_count, dtype=np.int32), progress
        )
        return self._result(
            "component", self._view("components").submit(steps.component_numbers, forest).result()
        )

    def pagerank(
        self,
        *,
        damping: float = 0.85,
        personalization: Any = None,
        weighted: bool = True,
        tolerance: float = 1e-9,
        iterations: int = 1000,
        progress: bool | None = None,
    ) -> Result:
        """Each node's `pagerank`; the ranks add up to 1. Each iteration reads all edges once."""
        damping, tolerance = checks.number("damping", damping, 1), checks.number("tolerance", tolerance)
        iterations, weighted = checks.integer("iterations", iterations, 1), checks.flag("weighted", weighted)
        restarts: Any = None
        if personalization is not None:
            restarts = np.bincount(*_checks.restarts(self._ids, personalization), minlength=self.node_count)
            restarts = restarts / restarts.sum()
        leaving = self._sums(
            "pagerank", "out", weighted and self.weighted, progress and None, loops_twice=False
        )
        ranks = np.full(self.node_count, 1 / max(self.node_count, 1))
        with contextlib.closing(Bar("pagerank", "iterations", None, progress)) as bar:
            for bar.done in range(1, iterations + 1):
                shares = self.client.put(blocks.rank_shares(ranks, leaving))
                try:
                    # Turning round begins with the stripes that are still in memory.
                    got = self._gathered(
                        "pagerank", bar, steps.received, shares, weighted, order=(-1) ** bar.done
                    )
                except EdgeError as error:
                    raise EdgeError(
                        self._ids.at(error.source), self._ids.at(error.target), error.problem
                    ) from None
                ranks, change = blocks.next_ranks(
                    ranks, got, leaving, damping=damping, personalization=restarts
                )
                if change < tolerance:
                    break
        if tolerance and not change < tolerance:
            raise ArithmeticError(
                f"PageRank still changes by {change:.3g} after {iterations} iterations: allow more "
                "`iterations` or a larger `tolerance`, or lower `damping`"
            )
        return self._result("pagerank", ranks)
