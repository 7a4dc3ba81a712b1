"""`python -m benchmarks.cached_tasks`: cached tasks beside an empty task, and beside diskcache.

The cases take turns, because the speed of the machine changes. A repeated call is answered in the client; a
call that this client has not seen before, like every call with a directory, is a task that looks it up.
"""

from __future__ import annotations

import argparse
import gc
import itertools
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

from isthmus import Client, TaskView

from .rows import Row
from .work import nothing

KEYS = 2_000
NEW_KEYS = 300
PASSES = ("miss", "first hit", "second hit")


def one_by_one(view: Client | TaskView, arguments: Sequence[Any]) -> None:
    for argument in arguments:
        view.submit(nothing, argument).result()


def all_at_once(view: Client | TaskView, arguments: Sequence[Any]) -> None:
    for future in [view.submit(nothing, argument) for argument in arguments]:
        future.result()


def square(number: int) -> dict[str, int]:
    return {"number": number, "square": number * number}


def beside_diskcache(cached: TaskView, folder: str, rounds: int) -> None:
    """Each round calls a function of the script with new arguments, and then twice with the same ones."""
    import diskcache

    times: dict[tuple[str, str], list[float]] = {}
    with diskcache.Cache(folder) as store:
        calls = {
            "Isthmus": lambda number: cached.submit(square, number).result(),
            "diskcache": store.memoize()(square),
        }
        for start in range(0, rounds * NEW_KEYS, NEW_KEYS):
            for (name, call), what in itertools.product(calls.items(), PASSES):
                started = time.perf_counter()
                for number in range(start, start + NEW_KEYS):
                    call(number)
                times.setdefault((name, what), []).append((time.perf_counter() - started) / NEW_KEYS)
    for what in PASSES:
        ours, theirs = (1e6 * statistics.median(times[name, what]) for name in calls)
        Row(f"{what} with a dict, one by one", ours, "µs", "diskcache", theirs).report()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    rounds = parser.parse_args().rounds
    with Client(slots=2) as client, tempfile.TemporaryDirectory() as folder:
        cached = client.options(cache=True)
        cases: dict[str, Client | TaskView] = {
            "empty task": client,
            "hit, repeated": cached,
            "hit, first in this client": cached,
            "hit in a directory": client.options(cache=folder),
        }
        for view in [*cases.values(), cached]:
            all_at_once(view, range(KEYS))
        ways: list[Callable[[Client | TaskView, Sequence[Any]], None]] = [one_by_one, all_at_once]
        times: dict[tuple[str, object], list[float]] = {}
        for _ in range(rounds):
            for way in ways:
                for name, view in cases.items():
                    with Client(client.address) as new:
                        used = new.options(cache=True) if name == "hit, first in this client" else view
                        one_by_one(used, [-1, -1, -1])
                        gc.collect()
                        started = time.perf_counter()
                        way(used, range(KEYS))
                        times.setdefault((name, way), []).append((time.perf_counter() - started) / KEYS)
        beside_diskcache(cached, f"{folder}/diskcache", rounds)
    for way, manner in zip(ways, ("one by one", f"{KEYS:,} at once"), strict=True):
        empty, *hits = (1e6 * statistics.median(times[name, way]) for name in cases)
        for name, hit in zip(list(cases)[1:], hits, strict=True):
            Row(f"{name}, {manner}", hit, "µs", "an empty task", empty).report()


if __name__ == "__main__":
    main()
