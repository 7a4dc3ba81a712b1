"""`python -m benchmarks.transfers`: measure large values with every engine, and print the ratios.

Each cluster runs under a separate process. The engines take turns for each layout of workers.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import time

from .. import work
from ..children import result_of
from ..measurements import Figures
from . import measurements, programs, report
from .clusters import ENGINES, LOCAL, NEAR, TCP, UNIX, Layout

MEASUREMENTS = {
    "gigabyte": measurements.gigabyte,
    "shared": measurements.shared,
    "frame": measurements.frame,
    "broadcast": measurements.broadcast,
    "shuffle": measurements.shuffle,
    "programs": programs.programs,
}
PLAN = [
    (Layout(LOCAL, os.cpu_count() or 2), ["gigabyte", "shared", "frame"]),
    (Layout(UNIX, 8), ["broadcast"]),
    (Layout(NEAR, 8), ["broadcast"]),
    (Layout(TCP, 8), ["broadcast"]),
    (Layout(UNIX, 4), ["shuffle", "programs"]),
    (Layout(NEAR, 4), ["shuffle"]),
    (Layout(TCP, 4), ["shuffle"]),
]
#: Further kinds of layouts for which the figures of an engine count, because it would run in the same way.
SAME = {("dask", UNIX): [NEAR, TCP], ("ray", TCP): [NEAR]}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.transfers", description=__doc__)
    parser.add_argument("--engines", default=",".join(ENGINES))
    parser.add_argument("--only", default=",".join(MEASUREMENTS), help="some of: %(default)s")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the sizes of all values")
    parser.add_argument("--child", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    wanted, engines = options.only.split(","), options.engines.split(",")
    if unknown := (set(wanted) - MEASUREMENTS.keys()) | (set(engines) - ENGINES.keys()):
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    if options.child:
        engine, kind, workers = options.child
        measure(engine, Layout(kind, int(workers)), wanted, options.scale)
        return
    for row in report.rows(run(engines, wanted, options.scale)):
        row.report()


def run(engines: list[str], wanted: list[str], scale: float) -> dict[str, Figures]:
    """The figures of each engine. Their keys begin with the kind of the layout."""
    results: dict[str, Figures] = {engine: {} for engine in engines}
    for layout, planned in PLAN:
        for engine in engines:
            names = [name for name in planned if name in wanted and (engine, name) != ("ray", "programs")]
            if engine == "dask_tls" and layout.kind != TCP:
                continue
            if not names or any(engine == key[0] and layout.kind in kinds for key, kinds in SAME.items()):
                continue
            started = time.perf_counter()
            command = ["benchmarks.transfers", "--child", engine, layout.kind, str(layout.workers)]
            figures = result_of([*command, "--only", ",".join(names), "--scale", str(scale)])
            what = f"{engine}, {layout.workers} workers, {layout.kind}: {', '.join(names)}"
            print(f"{what} took {time.perf_counter() - started:.0f} s", file=sys.stderr)
            for kind in [layout.kind, *SAME.get((engine, layout.kind), [])]:
                results[engine] |= {f"{kind} {key}": value for key, value in figures.items()}
    return results


def measure(engine: str, layout: Layout, names: list[str], scale: float) -> None:
    """Print the figures after each measurement, so that a failure does not lose the earlier ones."""
    figures: Figures = {}
    with ENGINES[engine](layout) as cluster:
        cluster.everywhere(work.warm_up)
        for name in names:
            figures |= MEASUREMENTS[name](cluster, scale)
            print("RESULT " + json.dumps(figures), flush=True)


if __name__ == "__main__":
    main()
