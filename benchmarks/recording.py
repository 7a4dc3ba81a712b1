"""The cpu time of recording a metric in Python, beside prometheus_client: `python -m benchmarks.recording`.

A client is open, so the time includes aggregating and sending.
"""

from __future__ import annotations

import importlib
import statistics
import time
import timeit

from isthmus import Client, metrics

from .rows import Row

CALLS = 100_000
ROUNDS = 9
#: The statement for Isthmus, and the one for prometheus_client.
CASES = {
    "counter": ("counter.add()", "their_counter.inc()"),
    "gauge": ("gauge.set(7)", "their_gauge.set(7)"),
    "histogram of random values": ("rows.record(random())", "their_rows.observe(random())"),
    "histogram, looked up by name": ("metrics.histogram('rows').record(random())", ""),
    "counter, looked up with a label": (
        "metrics.counter('files_total', {'table': 'users'}).add()",
        "their_files.labels('users').inc()",
    ),
    "timer around a block": ("with timer: pass", "with their_rows.time(): pass"),
}


def main() -> None:
    """Print the median of rounds that are measured in turns."""
    theirs = importlib.import_module("prometheus_client")
    names = {
        "metrics": metrics,
        "counter": metrics.counter("calls_total"),
        "gauge": metrics.gauge("level"),
        "rows": metrics.histogram("rows"),
        "timer": metrics.timer("block_seconds"),
        "their_counter": theirs.Counter("calls", ""),
        "their_gauge": theirs.Gauge("level", ""),
        "their_rows": theirs.Histogram("rows", ""),
        "their_files": theirs.Counter("files", "", ["table"]),
    }
    with Client(slots=1):
        for case, statements in CASES.items():
            setup = "from random import random"
            timers = [timeit.Timer(one, setup, time.process_time, names) for one in statements if one]
            rounds = [[timer.timeit(CALLS) / CALLS * 1e9 for timer in timers] for _ in range(ROUNDS)]
            ours, *peer = map(statistics.median, zip(*rounds, strict=True))
            row = Row(case, ours, "ns", "`prometheus_client`", peer[0]) if peer else Row(case, ours, "ns")
            row.report()


if __name__ == "__main__":
    main()
