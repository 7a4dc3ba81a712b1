"""`python -m benchmarks.graph_communities`: communities on one slot beside NetworKit on one thread.

The graphs have communities: an LFR graph, in which 40 % of the edges leave theirs, and a hyperbolic one. The
times of Isthmus include its task and the table of results. The peers take turns, each time with another seed.
Both have their default settings, so Leiden makes 2 iterations in Isthmus and 3 in NetworKit.
"""

from __future__ import annotations

import argparse
import os
import statistics
import time
from collections.abc import Callable
from typing import Any

import numpy as np

import isthmus
from isthmus.graph import Graph, from_edges

from .graph_kernels import cpu_seconds
from .rows import Row

MEAN_DEGREE = 20
#: The methods of `Graph`, with NetworKit's classes.
METHODS = {"leiden": "ParallelLeiden", "louvain": "PLM", "label_propagation": "PLP"}


def generated(kind: str, edges: int) -> Any:
    import networkit

    networkit.setSeed(1, False)
    nodes = 2 * edges // MEAN_DEGREE
    if kind == "hyperbolic":
        return networkit.generators.HyperbolicGenerator(nodes, MEAN_DEGREE, 2.5, 0.5).generate()
    generator = networkit.generators.LFRGenerator(nodes)
    generator.generatePowerlawDegreeSequence(MEAN_DEGREE, 200, -2)
    generator.generatePowerlawCommunitySizeSequence(20, 1000, -1)
    generator.setMu(0.4)
    return generator.generate()


def compare(method: str, case: str, graph: Graph, peer: Any, turns: int, clock: Callable[[], float]) -> None:
    import networkit

    def rated(labels: Any) -> float:
        partition = networkit.Partition(data=np.unique(labels, return_inverse=True)[1].tolist())
        return float(networkit.community.Modularity().getQuality(partition, peer))

    samples = []
    for seed in range(turns):
        networkit.setSeed(seed, False)
        start = clock()
        ours = getattr(graph, method)(seed=seed, progress=False)
        middle = clock()
        theirs = getattr(networkit.community, METHODS[method])(peer).run().getPartition()
        end = clock()
        qualities = rated(ours.to_arrow()["community"].to_numpy()), rated(theirs.getVector())
        samples.append((middle - start, end - middle, *qualities))
    our_time, their_time, our_quality, their_quality = map(statistics.median, zip(*samples, strict=True))
    Row(f"`{method}`, {case}", our_time, "s", "NetworKit", their_time).report()
    what = f"modularity of `{method}`, {case}"
    Row(what, our_quality, "", "NetworKit", their_quality, is_score=True).report()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.graph_communities", description=__doc__)
    parser.add_argument("--edges", type=int, nargs="+", default=[1_000_000, 10_000_000])
    parser.add_argument("--graphs", nargs="+", choices=["lfr", "hyperbolic"], default=["lfr", "hyperbolic"])
    parser.add_argument("--only", nargs="+", choices=METHODS, default=METHODS, help="only these algorithms")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--cpu", action="store_true", help="processor time, for a machine that is busy")
    options = parser.parse_args()
    # NetworKit reads this when it is imported.
    os.environ["OMP_NUM_THREADS"] = "1"
    clock: Callable[[], float] = cpu_seconds if options.cpu else time.perf_counter
    for count in options.edges:
        for kind in options.graphs:
            peer = generated(kind, count)
            edges = np.fromiter(peer.iterEdges(), np.dtype((np.int64, 2)), peer.numberOfEdges())
            with isthmus.Client(slots=1) as client:
                graph = from_edges(edges, directed=False, nodes=range(peer.numberOfNodes()), client=client)
                for method in options.only:
                    compare(method, f"{kind}, {count:,} edges", graph, peer, options.turns, clock)


if __name__ == "__main__":
    main()
