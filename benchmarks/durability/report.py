"""The figures of a run as Markdown tables, with each goal marked as met or missed."""

from __future__ import annotations

import datetime as dt
import subprocess
from pathlib import Path

from ..measurements import Figures
from ..report import machine, number
from ..soak import checker
from ..soak.cluster import ROOT
from .measurements import STORES, TURNS

BEGIN, END = "<!-- durability: begin -->", "<!-- durability: end -->"
#: The least share of the throughput without a store.
SHARE_GOALS = {"journal": 0.6, "redis": 0.4}

SETTINGS = (
    f"Throughput is the median of {TURNS} turns, for a function that returns its argument. Isthmus runs as "
    "`isthmus up`. Celery has `acks_late`, and its `map` uses chunks of 100. Each has a process for each "
    "core, and a Redis with `appendfsync always` on the disk of the journal."
)


def _mark(is_met: bool) -> str:
    return "met" if is_met else "**MISSED**"


def _speed(figures: Figures) -> list[str]:
    names = [*STORES, "celery"]
    lines = ["| | none | journal | redis | Celery | goal |", "|---" * 6 + "|"]
    for way, title in (("submit", "submit all, then gather, tasks/s"), ("map", "`map`, calls/s")):
        shares = {name: figures[f"{name} {way}"] / figures[f"none {way}"] for name in SHARE_GOALS}
        cells = [
            number(figures[f"{name} {way}"]) + (f" ({shares[name]:.0%})" if name in shares else "")
            for name in names
        ]
        goals = [f"{name} {goal:.0%}: {_mark(shares[name] >= goal)}" for name, goal in SHARE_GOALS.items()]
        lines.append(f"| {title} | {' | '.join(cells)} | {', '.join(goals)} |")
    for part in ("p50", "p99"):
        cells = [number(figures[f"{name} round_trip_{part}_us"]) for name in names]
        lines.append(f"| round trip {part}, µs | {' | '.join(cells)} | |")
    raw = figures["fdatasync_us"]
    more = (figures["journal round_trip_p50_us"] - figures["none round_trip_p50_us"]) / raw
    disk = f"A small write with `fdatasync` takes {number(raw)} µs on this disk. "
    return [*lines, "", f"{disk}The journal adds {more:.1f} times that to a round trip. {SETTINGS}", ""]


def _others(figures: Figures) -> list[str]:
    rows = []
    if "bytes_per_task" in figures:
        rows.append(("journal, for a task with its outcome", f"{figures['bytes_per_task']:.0f} bytes", ""))
    if "recovery_s" in figures:
        title = f"recovery of {figures['recovery_tasks']:,.0f} waiting tasks from a cached journal"
        rows.append(("journal, for a waiting task", f"{figures['bytes_per_waiting_task']:.0f} bytes", ""))
        rows.append((title, f"{figures['recovery_s']:.2f} s", ""))
    if "kills" in figures:
        title = f"gap after {figures['kills']:.0f} kills of the leader, lease {checker.LEASE_SECONDS:g} s"
        goals = {"p50": checker.GAP_MEDIAN_GOAL_SECONDS, "p99": checker.GAP_P99_GOAL_SECONDS}
        for part in ("min", "p50", "p90", "p99"):
            gap = figures[f"gap_{part}_s"]
            goal = f"{goals[part]:g} s: {_mark(gap < goals[part])}" if part in goals else ""
            rows.append((f"{title if part == 'min' else 'the same'}, {part}", f"{gap:.2f} s", goal))
        share = figures["availability"]
        goal = f"{checker.AVAILABILITY_GOAL:.1%}: {_mark(share > checker.AVAILABILITY_GOAL)}"
        rows.append(("availability of submit with one such kill an hour", f"{share:.3%}", goal))
    head = ["| | measured | goal |", "|---|---|---|"]
    return head + [f"| {' | '.join(row)} |" for row in rows] if rows else []


def table(figures: Figures, scale: float, load: float) -> str:
    """The figures of the sections that ran, with the circumstances of the run."""
    facts = machine()
    describe = ["git", "describe", "--always", "--dirty", "--exclude=*"]
    commit = subprocess.run(describe, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
    head = (
        f"Commit {commit or 'unknown'}. {facts['processor']}, {facts['cores']} cores, "
        f"Linux {facts['kernel']}, Python {facts['python']}. Before the run, the load was {load:.1f}."
        + ("" if scale == 1 else f" **All sizes were multiplied by {scale:g}.**")
    )
    speed = _speed(figures) if "fdatasync_us" in figures else []
    return "\n".join([head, "", *speed, *_others(figures)]).rstrip()


def write(page: Path, text: str) -> None:
    """Write the tables between the two marks of a page."""
    before, rest = page.read_text().split(BEGIN)
    day = dt.datetime.now(tz=dt.timezone.utc).date().isoformat()
    origin = f"Written by `python -m benchmarks.durability` on {day}."
    page.write_text(f"{before}{BEGIN}\n{origin} {text}\n{END}{rest.split(END)[1]}")
