"""The figures of each section as rows."""

from __future__ import annotations

from collections.abc import Iterator

from ..measurements import Figures
from ..rows import Row
from ..soak.checker import LEASE_SECONDS

#: Key, title and unit.
SPEED_ROWS = [
    ("submit", "submit each, gather all", "tasks/s"),
    ("map", "`map`", "calls/s"),
    ("round_trip_p50_us", "round trip p50", "µs"),
    ("round_trip_p99_us", "round trip p99", "µs"),
]
#: Each store with its title.
STORES = [("journal", "a journal"), ("redis", "Redis")]


def _speed(figures: Figures) -> Iterator[Row]:
    for key, title, unit in SPEED_ROWS:
        for store, name in STORES:
            what, ours = f"{title}, with {name}", figures[f"{store} {key}"]
            yield Row(what, ours, unit, "no store", figures[f"none {key}"])
            if store == "redis":
                yield Row(what, ours, unit, "Celery", figures[f"celery {key}"])
    yield Row("a small write with `fdatasync` on this disk", figures["fdatasync_us"], "µs")


def _size(figures: Figures) -> Iterator[Row]:
    yield Row("journal, for a task with its outcome", figures["bytes_per_task"], "bytes")


def _recovery(figures: Figures) -> Iterator[Row]:
    yield Row("journal, for a waiting task", figures["bytes_per_waiting_task"], "bytes")
    what = f"recovery of {figures['recovery_tasks']:,.0f} waiting tasks from a cached journal"
    yield Row(what, figures["recovery_s"], "s")


def _failover(figures: Figures) -> Iterator[Row]:
    title = f"gap after {figures['kills']:.0f} kills of the leader, lease {LEASE_SECONDS:g} s"
    for part in ("min", "p50", "p90", "p99"):
        yield Row(f"{title if part == 'min' else 'the same'}, {part}", figures[f"gap_{part}_s"], "s")
    yield Row("time without submit, at one such kill an hour", 100 * (1 - figures["availability"]), "%")


SECTIONS = {"speed": _speed, "size": _size, "recovery": _recovery, "failover": _failover}
