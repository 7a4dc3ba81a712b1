"""The results of a run as Markdown tables with ratios, and their place on the performance page."""

from __future__ import annotations

import datetime as dt
import math
import os
import platform
import statistics
from dataclasses import dataclass
from pathlib import Path
from typing import Any

BRACKETS = "In brackets: how many times better Isthmus is; below 1, it is worse."
TITLES = {"processpool": "ProcessPoolExecutor"}

#: Key, title, unit, and whether larger values are better. None: a ratio between engines would mean nothing,
#: because the figure is relative already. `graph_deep_per_s` has no row, because it is a chain too.
ROWS: list[tuple[str, str, str, bool | None]] = [
    ("submit_gather_per_s", "submit each, gather all", "tasks/s", True),
    ("submit_gather_cpu_us", "the same, CPU of all processes", "µs/task", False),
    ("own_submit_ratio", "the same, rate of a script's function relative to an importable one", "", None),
    ("map_per_s", "`map`", "calls/s", True),
    ("map_cpu_us", "the same, CPU of all processes", "µs/call", False),
    ("swift_map_ratio", "the same, rate of `x + 1` in Swift relative to Python", "", None),
    ("chain_per_s", "chain", "steps/s", True),
    ("graph_wide_per_s", "graph: one to all, all to one", "tasks/s", True),
    ("graph_random_per_s", "graph: random edges", "tasks/s", True),
    ("graph_map_reduce_per_s", "graph: map-reduce by tens", "tasks/s", True),
    ("round_trip_p50_us", "round trip of a task, p50", "µs", False),
    ("round_trip_p99_us", "the same, p99", "µs", False),
    ("own_round_trip_ratio", "the same, p50 of a script's function relative to an importable one", "", None),
    ("array_10mb_ms", "round trip of a 10 MB array", "ms", False),
    ("metg50_us", "METG(50 %)", "µs", False),
    ("metg95_us", "METG(95 %)", "µs", False),
    ("overhead_10ms_percent", "overhead at tasks of 10 ms", "%", None),
    ("chunks_s", "Dask array of 400 chunks of 8 MB", "s", False),
    ("chunks_mb", "the same, peak memory", "MB", False),
    ("moved_chunks_s", "the same array, with chunks passed between tasks", "s", False),
    ("moved_chunks_mb", "the same, peak memory", "MB", False),
    ("regret_percent", "choice of a backend, worst regret", "%", None),
    ("start_s", "start to first result", "s", False),
    ("idle_mb", "memory of the idle cluster", "MB", False),
]

#: Figures that are quotients of two measured ones, so that the table has one rate of `map` and one median
#: of the round trip.
QUOTIENTS = {
    "swift_map_ratio": ("swift_map_per_s", "python_map_per_s"),
    "own_round_trip_ratio": ("own_round_trip_p50_us", "round_trip_p50_us"),
}


@dataclass
class Run:
    """The medians of each engine, and the circumstances of the run."""

    medians: dict[str, dict[str, float]]
    machine: dict[str, Any]
    slots: int
    rounds: int

    def of(self, engine: str, key: str) -> float:
        """The median of a figure, or NaN if it was not measured."""
        if key in QUOTIENTS:
            above, below = QUOTIENTS[key]
            return self.of(engine, above) / self.of(engine, below)
        return self.medians.get(engine, {}).get(key, math.nan)


def combine(runs: list[dict[str, float]]) -> dict[str, float]:
    keys = {key for run in runs for key in run}
    return {key: median([run[key] for run in runs if key in run]) for key in sorted(keys)}


def median(values: list[float]) -> float:
    known = [value for value in values if not math.isnan(value)]
    return statistics.median(known) if known else float("nan")


def table(run: Run) -> str:
    """The figures of all engines side by side, with the circumstances of the run."""
    names = list(run.medians)
    lines = [
        f"{circumstances(run.machine)} Medians of {run.rounds} rounds, with {run.slots} slots. {BRACKETS}",
        "",
        *heading("", "unit", *map(title_of, names)),
    ]
    for key, title, unit, more_is_better in ROWS:
        values = {name: run.of(name, key) for name in names}
        if all(map(math.isnan, values.values())):
            continue
        ours, cells = run.of("isthmus", key), []
        for name, value in values.items():
            cell = number(value)
            if more_is_better is not None and name != "isthmus" and value > 0 and ours > 0:
                cell += f" ({times(ours / value if more_is_better else value / ours)})"
            cells.append(cell)
        lines.append(row(title, unit, *cells))
    return "\n".join(lines)


def backends(run: Run) -> str:
    """A table that compares the engines' own clients with Isthmus in front of the same engines.

    Empty if this was not measured.
    """
    lines = heading("engine", "tasks of 10 ms", "calls that do nothing")
    names = [name for name in run.medians if "through_small_ratio" in run.medians[name]]
    for name in names:
        cells = [
            f"{number(run.of(name, f'through_{kind}_per_s'))}/s "
            f"({times(run.of(name, f'through_{kind}_ratio'))})"
            for kind in ("10ms", "small")
        ]
        lines.append(row(title_of(name), *cells))
    return "\n".join(lines) if names else ""


def write(page: Path, run: Run) -> None:
    """Write the tables of a run to a page. One that was not measured stays as it is."""
    replace(page, "bench", table(run))
    if compared := backends(run):
        replace(page, "backends", compared)


def replace(page: Path, name: str, text: str) -> None:
    """Put a text between the two marks of this name, and leave the rest of the page alone."""
    begin, end = f"<!-- {name}: begin -->", f"<!-- {name}: end -->"
    before, _, rest = page.read_text().partition(begin)
    _, found, after = rest.partition(end)
    if not found:
        raise SystemExit(f"{page} has no place for this table: add the lines {begin} and {end}")
    # Without the empty lines, Markdown would take the marks for rows of the table.
    page.write_text(f"{before}{begin}\n\n{text}\n\n{end}{after}")


def heading(*titles: str) -> list[str]:
    return [row(*titles), "|---" * len(titles) + "|"]


def row(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


def title_of(engine: str) -> str:
    return TITLES.get(engine, engine.capitalize())


def number(value: float) -> str:
    if math.isnan(value):
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def times(ratio: float) -> str:
    """A ratio with two significant digits, which is all that the noise allows, and without an exponent."""
    rounded = float(f"{ratio:.2g}")
    return f"{rounded:,.{0 if rounded >= 10 else 1 if rounded >= 1 else 2}f}x"


def circumstances(facts: dict[str, Any]) -> str:
    """When and where a run took place, from what `machine` has returned."""
    return (
        f"Measured on {facts['day']}: {facts['processor']}, {facts['cores']} cores, Linux {facts['kernel']}, "
        f"Python {facts['python']}, load {facts['load']:.1f} before the run."
    )


def machine() -> dict[str, Any]:
    """The machine as it is now. Call this before a run, whose own load would count otherwise."""
    processor = next(
        (
            line.partition(":")[2].strip()
            for line in Path("/proc/cpuinfo").read_text().splitlines()
            if line.startswith("model name")
        ),
        platform.machine(),
    )
    return {
        "processor": processor,
        "cores": os.cpu_count(),
        "kernel": platform.release(),
        "python": platform.python_version(),
        "day": dt.datetime.now(tz=dt.timezone.utc).date().isoformat(),
        "load": os.getloadavg()[0],
    }
