"""`python -m benchmarks.graph_kernels`: `Graph` on one slot beside igraph and NetworKit on one thread.

The graph is an undirected R-MAT graph. The times of Isthmus include its tasks and the table of results. The
peers take turns, because the speed of a machine changes, and their answers are compared.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

import isthmus
from isthmus.graph import Graph, Result, from_edges

from .rows import Row

if TYPE_CHECKING:
    from numpy.typing import NDArray

#: The chances of the four quarters of the matrix, as in Graph500.
QUARTERS = (0.57, 0.19, 0.19, 0.05)
EDGES_PER_NODE = 13
SEED = 1


class Contest(NamedTuple):
    peer: str
    ours: Callable[[], Result]
    theirs: Callable[[], Any]
    #: Makes both answers comparable.
    common: Callable[[NDArray[Any]], Any] = np.asarray


def rmat(count: int) -> NDArray[np.int64]:
    """About `count` distinct edges without loops. The nodes are numbered at random, without gaps."""
    rng, draws = np.random.default_rng(SEED), int(count * 1.08)
    levels = max(count // EDGES_PER_NODE, 2).bit_length()
    table = np.repeat(np.arange(4, dtype=np.uint8), [round(100 * share) for share in QUARTERS])
    ends = np.zeros((2, draws), np.int32)
    for level in range(levels):
        quarter = table[rng.integers(0, 100, draws, dtype=np.uint8)].astype(np.int32)
        ends[0] |= (quarter >> 1) << level
        ends[1] |= (quarter & 1) << level
    keys = np.sort((ends.min(axis=0).astype(np.int64) << 32 | ends.max(axis=0))[ends[0] != ends[1]])
    keys = rng.permutation(keys[np.diff(keys, prepend=-1) != 0])
    edges = np.stack([keys >> 32, keys & 0xFFFFFFFF])
    used = np.flatnonzero(np.bincount(edges.ravel()))
    numbers = np.zeros(1 << levels, np.int64)
    numbers[used] = rng.permutation(len(used))
    return numbers[edges]


def cpu_seconds(process: int | None = None) -> float:
    """The processor time of this process and all below it."""
    process = process or os.getpid()
    seconds = 0.0
    with contextlib.suppress(OSError):  # a process or thread has just ended
        # This is what `clock_getcpuclockid` computes on Linux.
        seconds += time.clock_gettime(~process << 3 | 2)
        for children in Path(f"/proc/{process}/task").glob("*/children"):
            seconds += sum(cpu_seconds(int(child)) for child in children.read_text().split())
    return seconds


def contests(graph: Graph, edges: NDArray[np.int64], samples: int) -> dict[str, Contest]:
    import igraph
    import networkit

    count = graph.node_count
    ig = igraph.Graph(count, edges.T)
    kit = networkit.Graph(count)
    kit.addEdges((edges[0].astype(np.uint64), edges[1].astype(np.uint64)))
    sources = random.Random(SEED).sample(range(count), samples)
    others = np.setdiff1d(np.arange(count), sources)
    return {
        # igraph's tolerance is fixed at this value.
        "pagerank": Contest("igraph", lambda: graph.pagerank(tolerance=1e-10), ig.pagerank),
        "betweenness": Contest(
            "igraph",
            lambda: graph.betweenness(samples=samples, seed=SEED),
            lambda: ig.betweenness(sources=sources),
            lambda values: values[others] / values[others].sum(),
        ),
        "components": Contest(
            "NetworKit",
            graph.components,
            lambda: networkit.components.ConnectedComponents(kit).run().getPartition().getVector(),
            lambda labels: np.bincount(labels)[labels],
        ),
        "triangles": Contest(
            "NetworKit",
            graph.clustering,
            lambda: networkit.centrality.LocalClusteringCoefficient(kit, turbo=True).run().scores(),
        ),
        "cores": Contest("igraph", graph.core_numbers, ig.coreness),
        "closeness": Contest(
            "igraph",
            lambda: graph.closeness(sorted(sources), harmonic=True),
            lambda: ig.harmonic_centrality(sorted(sources), normalized=False),
        ),
    }


def compare(name: str, contest: Contest, turns: int, clock: Callable[[], float]) -> None:
    samples: tuple[list[float], list[float]] = [], []
    answers: list[Any] = [None, None]
    for _ in range(turns):
        for side, call in enumerate((contest.ours, contest.theirs)):
            start = clock()
            answers[side] = call()
            samples[side].append(clock() - start)
    found = answers[0].to_arrow().column(1).to_numpy()
    expected = contest.common(np.array(answers[1]))
    np.testing.assert_allclose(contest.common(found), expected, rtol=1e-5, atol=1e-10)
    ours, theirs = map(statistics.median, samples)
    Row(name, ours, "s", contest.peer, theirs).report()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.graph_kernels", description=__doc__)
    parser.add_argument("--edges", type=int, nargs="+", default=[1_000_000, 10_000_000])
    parser.add_argument("--samples", type=int, default=32, help="sources of betweenness and closeness")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--only", nargs="+", metavar="NAME", help="only these algorithms")
    parser.add_argument("--cpu", action="store_true", help="processor time, for a machine that is busy")
    options = parser.parse_args()
    # The peers read this when they are imported.
    os.environ["OMP_NUM_THREADS"] = "1"
    clock: Callable[[], float] = cpu_seconds if options.cpu else time.perf_counter
    for count in options.edges:
        edges = rmat(count)
        with isthmus.Client(slots=1) as client:
            graph = from_edges((edges[0], edges[1]), directed=False, client=client)
            for name, contest in contests(graph, edges, options.samples).items():
                if not options.only or name in options.only:
                    compare(f"`{name}`, {count:,} edges", contest, options.turns, clock)


if __name__ == "__main__":
    main()
