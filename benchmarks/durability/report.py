"""The figures of a run as Markdown tables with ratios."""

from __future__ import annotations

from typing import Any

from ..measurements import Figures
from ..report import circumstances, heading, number, row, times
from ..soak.checker import LEASE_SECONDS

#: Key, title, and whether larger values are better.
SPEED_ROWS = [
    ("submit", "submit each, gather all, tasks/s", True),
    ("map", "`map`, calls/s", True),
    ("round_trip_p50_us", "round trip p50, µs", False),
    ("round_trip_p99_us", "round trip p99, µs", False),
]


def _speed(figures: Figures) -> list[str]:
    """The cluster without a store appears only in ratios, because the main table has its figures."""
    lines = [
        "In brackets: relative to a cluster without a store in the same run.",
        "",
        *heading("", "journal", "Redis", "Celery", "Isthmus with Redis is better than Celery by"),
    ]
    for key, title, more_is_better in SPEED_ROWS:
        none, journal, redis, celery = (
            figures[f"{name} {key}"] for name in ("none", "journal", "redis", "celery")
        )
        cells = [f"{number(value)} ({times(value / none)})" for value in (journal, redis)]
        better = redis / celery if more_is_better else celery / redis
        lines.append(row(title, *cells, number(celery), times(better)))
    return [*lines, ""]


def _others(figures: Figures) -> list[str]:
    rows = []
    if "fdatasync_us" in figures:
        rows.append(("a small write with `fdatasync` on this disk", f"{number(figures['fdatasync_us'])} µs"))
    if "bytes_per_task" in figures:
        rows.append(("journal, for a task with its outcome", f"{figures['bytes_per_task']:.0f} bytes"))
    if "recovery_s" in figures:
        title = f"recovery of {figures['recovery_tasks']:,.0f} waiting tasks from a cached journal"
        rows.append(("journal, for a waiting task", f"{figures['bytes_per_waiting_task']:.0f} bytes"))
        rows.append((title, f"{figures['recovery_s']:.2f} s"))
    if "kills" in figures:
        title = f"gap after {figures['kills']:.0f} kills of the leader, lease {LEASE_SECONDS:g} s"
        for part in ("min", "p50", "p90", "p99"):
            gap = figures[f"gap_{part}_s"]
            rows.append((f"{title if part == 'min' else 'the same'}, {part}", f"{gap:.2f} s"))
        rows.append(("availability of submit with one such kill an hour", f"{figures['availability']:.3%}"))
    return heading("", "measured") + [row(*cells) for cells in rows] if rows else []


def table(figures: Figures, scale: float, machine: dict[str, Any]) -> str:
    """The figures of the sections that ran, with the circumstances of the run."""
    head = circumstances(machine) + ("" if scale == 1 else f" **All sizes were multiplied by {scale:g}.**")
    speed = _speed(figures) if "fdatasync_us" in figures else []
    return "\n".join([head, "", *speed, *_others(figures)]).rstrip()
