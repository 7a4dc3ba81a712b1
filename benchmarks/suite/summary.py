"""Where Isthmus is faster, equal and slower. The record decides which of these a case is."""

from __future__ import annotations

from .record import Record
from .tables import figures, markdown

#: Ratios differ by at least so much between runs.
EQUAL_MIN, EQUAL_MAX = 0.9, 1.1

_POOL = "ProcessPoolExecutor"
#: By part, row and peer: a title, and after its colon a reason that holds whichever side is ahead.
CASES = {
    ("tasks", "submit each, gather all", "Ray"): "empty tasks: they travel in bundles",
    ("swift_calls", "many calls at once", "FastAPI, bare socket"): "many calls from Swift: bundles, no HTTP",
    ("actors", "calls of an actor, one at a time", "Ray's compiled graph"): (
        "a single actor call: it goes straight to its process"
    ),
    ("swift_calls", "a call on a handle", "FastAPI, bare socket"): "a call on a handle: the same, from Swift",
    ("transfers", "shuffle of 2 GB over 4 workers, one machine", "Dask"): (
        "a shuffle on one machine: workers share memory"
    ),
    ("overhead", "tasks of 1 ms, `submit`: rate", _POOL): "tasks of 1 ms: each wake-up of a thread counts",
    ("overhead", "tasks of 10 ms, `submit`: rate", _POOL): "tasks of 10 ms: their own work takes the time",
    ("ml", "joblib, `GridSearchCV`, 18 fits", "loky"): "a grid search: the fits take the time",
    ("cache", "`put`, two replicas", "Redis"): "a replicated write to the cache: both wait for the replica",
    ("tasks", "start to first result", _POOL): "start to first result: a scheduler and a worker start too",
    (
        "transfers",
        "a 1 GB array as an argument",
        "Ray",
    ): "an argument of 1 GB: the array is copied once, into reused memory",
    ("steps", "a step", "DBOS on PostgreSQL"): "a step of a job: both write to the disk once",
    ("transfers", "shuffle of 2 GB over 4 workers, TCP", "Dask"): "a shuffle over TCP: only Isthmus encrypts",
    ("swift_calls", "one call at a time", "FastAPI, bare socket"): (
        "a single task from Swift: it passes the scheduler and the worker"
    ),
    ("ml", "six layers of 512, batches of 64 rows", "bare processes"): (
        "inference with a tiny model: each batch is a call, on the model's own cores"
    ),
    ("cached_tasks", "hit, first in this client, 2,000 at once", "an empty task"): (
        "first hits of a cached task: each is a task that waits for a lookup"
    ),
}


def verdict(ratio: float) -> str:
    """Whether a ratio counts as faster, equal or slower."""
    return "Faster" if ratio > EQUAL_MAX else "Slower" if ratio < EQUAL_MIN else "Equal"


def summary(record: Record) -> str:
    """One table of the cases that have been measured."""
    rows = {(part, row.what, row.peer): row for part, result in record.items() for row in result.rows}
    groups: dict[str, list[list[str]]] = {"Faster": [], "Equal": [], "Slower": []}
    for key, text in CASES.items():
        if (row := rows.get(key)) and row.ratio:
            (title, why), (ours, theirs) = text.split(": "), figures(row)
            cells = [title, ours, f"{row.peer}: {theirs}", why]
            groups[verdict(row.ratio)].append(cells)
    body = [line for name, lines in groups.items() if lines for line in [[f"**{name}**", "", "", ""], *lines]]
    return markdown(["", "Isthmus", "compared with", "why"], body)
