"""`python -m benchmarks.graph_networkx`: the backend beside networkx, and betweenness on two slots and one.

The peers take turns, because the speed of a machine changes. Times include the tasks and their results.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np

import isthmus

from .rows import Row


def rmat(count: int) -> Any:
    """Sources and targets with the skewed degrees of the Graph 500 generator. Some are repeated."""
    chance, edges = np.random.default_rng(1), np.zeros((2, count), np.int64)
    for _ in range(max(count // 12, 2).bit_length()):
        draw = chance.random(count, np.float32)
        edges *= 2
        edges[0] += draw > 0.76
        edges[1] += ((draw > 0.57) & (draw <= 0.76)) | (draw > 0.95)
    return chance.permutation(edges.max() + 1)[edges]


def seconds(turns: int, *calls: Callable[[], object]) -> list[float]:
    """The median time of each call."""
    samples: list[list[float]] = [[] for _ in calls]
    for _ in range(turns):
        for call, found in zip(calls, samples, strict=True):
            start = time.perf_counter()
            call()
            found.append(time.perf_counter() - start)
    return [statistics.median(found) for found in samples]


def backend(edges: Any, turns: int) -> None:
    import networkx as nx

    nx.config.warnings_to_ignore.add("cache")

    def converting(graph: Any) -> None:
        graph.__networkx_cache__.clear()
        nx.pagerank(graph, backend="isthmus")

    with isthmus.Client(slots=1):
        # Both sides import what they need.
        for name in ("networkx", "isthmus"):
            nx.pagerank(nx.path_graph(3), backend=name)
        for title in ("integers", "texts with weights"):
            graph, pairs = nx.Graph(), zip(*edges.tolist(), strict=True)
            if title == "integers":
                graph.add_edges_from(pairs)
            else:
                graph.add_weighted_edges_from((f"n{a}", f"n{b}", 1.5 + (a + b) % 7) for a, b in pairs)
            theirs, ours, cached = seconds(
                turns,
                partial(nx.pagerank, graph, backend="networkx"),
                partial(converting, graph),
                partial(nx.pagerank, graph, backend="isthmus"),
            )
            what = f"`nx.pagerank`, {graph.number_of_edges():,} edges, {title}"
            Row(what, ours, "s", "networkx", theirs).report()
            Row(f"{what}, converted before", cached, "s", "networkx", theirs).report()


def slots(edges: Any, turns: int, samples: int) -> None:
    with isthmus.Client(slots=1) as one, isthmus.Client(slots=2) as two:
        graphs = [isthmus.graph.from_edges(edges.T, directed=False, client=client) for client in (one, two)]
        calls = [partial(graph.betweenness, samples=samples, seed=1, progress=False) for graph in graphs]
        first, second = (call().to_arrow() for call in calls)
        if not first.equals(second):
            raise SystemExit("the results differ")
        slow, fast = seconds(turns, *calls)
        what = f"`betweenness` on two slots, {graphs[0].edge_count:,} edges"
        Row(what, fast, "s", "one slot", slow).report()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--edges", type=int, default=1_100_000, help="before repeats are dropped")
    parser.add_argument("--samples", type=int, default=128, help="the sources of betweenness")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--only", choices=["backend", "slots"], help="networkx needs 0.4 GB for 1M edges")
    arguments = parser.parse_args()
    edges = rmat(arguments.edges)
    if arguments.only != "backend":
        slots(edges, arguments.turns, arguments.samples)
    if arguments.only != "slots":
        backend(edges, arguments.turns)


if __name__ == "__main__":
    main()
