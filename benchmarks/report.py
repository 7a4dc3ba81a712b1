"""The figures of `python -m benchmarks` as rows."""

from __future__ import annotations

import math
import statistics
from collections.abc import Iterator

from .engines import title_of
from .rows import Row

#: Key, title and unit. `graph_deep_per_s` has no row, because it is a chain too.
ROWS = [
    ("submit_gather_per_s", "submit each, gather all", "tasks/s"),
    ("submit_gather_cpu_us", "the same, CPU of all processes", "µs/task"),
    ("map_per_s", "`map`", "calls/s"),
    ("map_cpu_us", "`map`, CPU of all processes", "µs/call"),
    ("chain_per_s", "chain", "steps/s"),
    ("round_trip_p50_us", "round trip of a task, p50", "µs"),
    ("round_trip_p99_us", "round trip of a task, p99", "µs"),
    ("array_10mb_ms", "round trip of a 10 MB array", "ms"),
    ("start_s", "start to first result", "s"),
    ("idle_mb", "memory of the idle cluster", "MB"),
    ("graph_wide_per_s", "graph: one to all, all to one", "tasks/s"),
    ("graph_random_per_s", "graph: random edges", "tasks/s"),
    ("graph_map_reduce_per_s", "graph: map-reduce by tens", "tasks/s"),
    ("own_submit_ratio", "a script's function, rate relative to an importable one", ""),
    ("own_round_trip_ratio", "a script's function, relative p50 of a round trip", ""),
    ("swift_map_ratio", "`map` of `x + 1` in Swift, rate relative to Python", ""),
    ("metg50_us", "METG(50 %)", "µs"),
    ("metg95_us", "METG(95 %)", "µs"),
    ("chunks_s", "Dask array of 400 chunks of 8 MB", "s"),
    ("chunks_mb", "the same, peak memory", "MB"),
    ("moved_chunks_s", "the array with chunks passed between tasks", "s"),
    ("moved_chunks_mb", "with passed chunks, peak memory", "MB"),
]

#: The kinds of tasks on a backend, with their titles.
THROUGH = {"10ms": "tasks of 10 ms", "small": "calls that do nothing"}


def combine(runs: list[dict[str, float]]) -> dict[str, float]:
    keys = {key for run in runs for key in run}
    return {key: median([run[key] for run in runs if key in run]) for key in sorted(keys)}


def median(values: list[float]) -> float:
    known = [value for value in values if not math.isnan(value)]
    return statistics.median(known) if known else float("nan")


def rows(medians: dict[str, dict[str, float]]) -> Iterator[Row]:
    """Each figure of Isthmus beside that of each engine that has one, and then the engines as backends."""
    for key, title, unit in ROWS:
        figures = {name: found[key] for name, found in medians.items() if key in found}
        ours = figures.pop("isthmus", None)
        for name, theirs in figures.items():
            yield Row(title, ours, unit, title_of(name), theirs)
        if ours is not None and not figures:
            yield Row(title, ours, unit)
    for kind, title in THROUGH.items():
        for name, found in medians.items():
            if ours := found.get(f"through_{kind}_per_s"):
                what = f"{title} on {title_of(name)}"
                yield Row(what, ours, "tasks/s", "its own client", found[f"own_{kind}_per_s"])
