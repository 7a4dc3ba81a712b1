"""`python -m benchmarks.viz_layout`: `Graph.layout` on one slot beside Graphviz's sfdp, on one thread.

The graphs are a mesh, which is the triangulation of random points, and a hyperbolic graph, which has hubs and
communities. A node's neighbourhood is the k nodes within two edges. The share that is kept is its Jaccard
similarity with the k nearest nodes in the layout, and the mean is taken over a sample of nodes. The time of
Isthmus includes its task and the table of results. That of sfdp includes reading and writing text; it
removes no overlaps and routes no edges. The peers take turns, each time with another seed.

sfdp is looked for on PATH. `make bench` installs that of conda-forge. A short run: `--nodes 1000`.
"""

from __future__ import annotations

import argparse
import shutil
import statistics
import subprocess
import sys
import time
from typing import Any

import numpy as np
from scipy import sparse, spatial

import isthmus
from isthmus.graph import from_edges

from .rows import Row

#: Enough for a standard error below 0.01.
SAMPLED_NODES = 1000
MEAN_DEGREE = 8


def mesh(nodes: int) -> Any:
    triangles = spatial.Delaunay(np.random.default_rng(1).random((nodes, 2))).simplices
    return np.concatenate([triangles[:, [0, 1]], triangles[:, [1, 2]], triangles[:, [0, 2]]])


def hyperbolic(nodes: int) -> Any:
    import networkit

    networkit.setNumberOfThreads(1)
    networkit.setSeed(1, False)
    graph = networkit.generators.HyperbolicGenerator(nodes, MEAN_DEGREE, 2.7, 0.3).generate()
    return np.array(list(graph.iterEdges()))


def largest_component(edges: Any) -> Any:
    """As a symmetric matrix. How components are packed is not compared."""
    count = edges.max() + 1
    matrix = sparse.csr_array((np.ones(len(edges)), tuple(edges.T)), (count, count))
    matrix = matrix + matrix.T
    labels = sparse.csgraph.connected_components(matrix)[1]
    kept = np.flatnonzero(labels == np.bincount(labels).argmax())
    return matrix[kept][:, kept]


def neighbourhoods_kept(matrix: Any, positions: Any) -> float:
    count = len(positions)
    sample = np.random.default_rng(1).choice(count, min(count, SAMPLED_NODES), replace=False)
    step = (matrix + sparse.eye_array(count)).tocsr()
    reached, tree, shares = step[sample] @ step, spatial.KDTree(positions), []
    for node, near in zip(sample, np.split(reached.indices, reached.indptr[1:-1]), strict=True):
        # Both sets have the node itself, which does not count.
        common = len(np.intersect1d(near, tree.query(positions[node], len(near))[1])) - 1
        shares.append(common / (2 * (len(near) - 1) - common))
    return statistics.fmean(shares)


def sfdp(program: str, edges: Any, count: int, seed: int) -> tuple[float, Any]:
    """The seconds, and the positions."""
    text = "graph {\n" + "".join(f"{source} -- {target}\n" for source, target in edges.tolist()) + "}\n"
    options = ["-Tplain", "-Goverlap=true", "-Gsplines=none", "-Nshape=point", "-Nlabel=", f"-Gstart={seed}"]
    start = time.perf_counter()
    done = subprocess.run([program, *options], input=text, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - start
    rows = [line.split()[1:4] for line in done.stdout.splitlines() if line.startswith("node ")]
    if done.returncode or len(rows) != count:
        sys.exit(f"{program} has failed; the build in conda-forge's graphviz works:\n{done.stderr}")
    table = np.array(rows, float)
    return seconds, table[np.argsort(table[:, 0]), 1:]


def compare(kind: str, matrix: Any, client: isthmus.Client, program: str, turns: int) -> None:
    edges, count = np.column_stack(sparse.triu(matrix).nonzero()), matrix.shape[0]
    graph, samples = from_edges(edges, directed=False, client=client), []
    for seed in range(1, turns + 1):
        start = time.perf_counter()
        table = graph.layout(seed=seed, progress=False).to_arrow()
        our_time = time.perf_counter() - start
        their_time, theirs = sfdp(program, edges, count, seed)
        ours = np.column_stack([table["x"].to_numpy(), table["y"].to_numpy()])
        samples.append((our_time, their_time, *(neighbourhoods_kept(matrix, one) for one in (ours, theirs))))
    our_time, their_time, our_share, their_share = map(statistics.median, zip(*samples, strict=True))
    Row(f"layout, {kind}, {count:,} nodes", our_time, "s", "sfdp", their_time).report()
    Row(
        f"neighbourhoods kept, {kind}, {count:,} nodes", our_share, "", "sfdp", their_share, is_score=True
    ).report()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.viz_layout", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[10_000])
    parser.add_argument("--turns", type=int, default=1)
    options = parser.parse_args()
    program = shutil.which("sfdp")
    if program is None:
        sys.exit("sfdp is not on PATH: install conda-forge's graphviz, as `make bench` does, and add its bin")
    with isthmus.Client(slots=1) as client:
        # The executor imports NumPy and loads the kernels before the clock starts.
        from_edges([(0, 1)], client=client).layout(progress=False)
        for nodes in options.nodes:
            for generate in (mesh, hyperbolic):
                compare(generate.__name__, largest_component(generate(nodes)), client, program, options.turns)


if __name__ == "__main__":
    main()
