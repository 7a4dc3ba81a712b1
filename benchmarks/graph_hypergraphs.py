"""`python -m benchmarks.graph_hypergraphs`: `Hypergraph` on one slot beside XGI.

The hypergraph resembles papers and their authors: an edge has 5 nodes on average, and some nodes are in far
more edges than others. The times of Isthmus include its tasks. The peers take turns, and their answers are
compared.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

import isthmus
from isthmus.graph import from_incidences, read_hif

from .graph_kernels import cpu_seconds
from .rows import Row

MEAN_SIZE = 5
#: What is measured: the call of Isthmus, that of XGI, and whether their answers agree.
Contest = tuple[Callable[[], Any], Callable[[], Any], Callable[[Any, Any], bool]]


def contests(incidences: int, folder: Path) -> dict[str, Contest]:
    import networkx as nx
    import pandas as pd
    import xgi

    chance, count = np.random.default_rng(1), incidences // MEAN_SIZE
    activity = chance.lognormal(sigma=1, size=count)
    nodes = chance.choice(count, incidences, p=activity / activity.sum())
    frame = pd.DataFrame({"node": nodes, "edge": chance.integers(count, size=incidences)})
    ours, theirs, file = from_incidences(frame), xgi.from_bipartite_pandas_dataframe(frame), folder / "h.json"
    ours.to_hif(file)

    def alike(first: Any, second: Any) -> bool:
        return bool(first.incidence_count == second.edges.size.sum())

    def line_graph(s: int) -> Contest:
        return (
            partial(ours.line_graph, s, progress=False),
            partial(xgi.to_line_graph, theirs, s),
            lambda first, second: first.edge_count == second.number_of_edges(),
        )

    return {
        "line_graph": line_graph(1),
        "2-line_graph": line_graph(2),
        "2-components": (
            partial(ours.components, 2),
            lambda: list(nx.connected_components(xgi.to_line_graph(theirs, 2))),
            lambda first, second: set(map(frozenset, first.groups())) == set(map(frozenset, second)),
        ),
        "table": (
            partial(from_incidences, frame),
            partial(xgi.from_bipartite_pandas_dataframe, frame),
            alike,
        ),
        "hif": (partial(read_hif, file), partial(xgi.read_hif, file), alike),
    }


def compare(name: str, count: int, contest: Contest, turns: int, clock: Callable[[], float]) -> None:
    def turn() -> tuple[float, float]:
        start = clock()
        ours = contest[0]()
        middle = clock()
        theirs = contest[1]()
        end = clock()
        assert contest[2](ours, theirs), f"the answers of {name} differ"
        return middle - start, end - middle

    ours, theirs = map(statistics.median, zip(*(turn() for _ in range(turns)), strict=True))
    Row(f"`{name}`, {count:,} incidences", ours, "s", "XGI", theirs).report()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.graph_hypergraphs", description=__doc__)
    parser.add_argument("--incidences", type=int, nargs="+", default=[100_000, 1_000_000])
    parser.add_argument("--only", nargs="+", metavar="NAME", help="only these rows")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--cpu", action="store_true", help="processor time, for a machine that is busy")
    options = parser.parse_args()
    clock: Callable[[], float] = cpu_seconds if options.cpu else time.perf_counter
    for count in options.incidences:
        with tempfile.TemporaryDirectory(prefix="isthmus-") as folder, isthmus.Client(slots=1):
            found = contests(count, Path(folder))
            for name, contest in found.items():
                if not options.only or name in options.only:
                    compare(name, count, contest, options.turns, clock)


if __name__ == "__main__":
    main()
