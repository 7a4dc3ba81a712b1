"""`python -m benchmarks.backends ENGINE SLOTS`: compare an engine's own client with Isthmus in front of it.

Both run the same functions on clusters of the same size, and take turns. The program prints its figures.
"""

from __future__ import annotations

import json
import statistics
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

from . import engines
from .work import nothing, spin

#: The engines, and their addresses as backends. Celery's workers serve both clients.
ADDRESSES = {"ray": "ray?slots={}", "dask": "dask?slots={}", "celery": "celery://benchmarks.celery_app:app"}

Run = Callable[[Callable[..., Any], Iterable[Any]], list[Any]]

TASK_SECONDS = 0.01
#: Tasks of `TASK_SECONDS` per slot and turn. The median of all turns counts.
TASKS_PER_SLOT = 100
TURNS = 3
SMALL_CALLS = 100_000
#: An engine's own client gets fewer small calls, because it needs minutes for all of them.
OWN_SMALL_CALLS = 1_000
START_SECONDS = 180


def rate(run: Run, function: Callable[..., Any], values: list[int]) -> float:
    """Calls per second."""
    started = time.perf_counter()
    results = run(function, values)
    seconds = time.perf_counter() - started
    assert len(results) == len(values)
    return len(values) / seconds


def iterations_of(seconds: float) -> int:
    """The argument with which `spin` takes this long in an idle process."""
    block = 200_000
    best = min(_seconds_of(block) for _ in range(20))
    return int(block * seconds / best)


def _seconds_of(iterations: int) -> float:
    started = time.perf_counter()
    spin(iterations)
    return time.perf_counter() - started


def compare(own: Run, through: Run, slots: int) -> dict[str, float]:
    """Measure both clients."""
    work = [iterations_of(TASK_SECONDS)] * (TASKS_PER_SLOT * slots)
    for run in (own, through):
        # The engines start their processes, and Isthmus learns how long the functions take.
        run(spin, work[: 10 * slots])
        run(nothing, range(1_000))
    turns = [(rate(own, spin, work), rate(through, spin, work)) for _ in range(TURNS)]
    own_small = rate(own, nothing, list(range(OWN_SMALL_CALLS)))
    through_small = rate(through, nothing, list(range(SMALL_CALLS)))
    return {
        "own_10ms_per_s": statistics.median(one for one, _ in turns),
        "through_10ms_per_s": statistics.median(other for _, other in turns),
        "own_small_per_s": own_small,
        "through_small_per_s": through_small,
    }


def main() -> None:
    # `python -m benchmarks` imports this module, and measures how long Isthmus takes to start.
    from isthmus import Client

    name, slots = sys.argv[1], int(sys.argv[2])
    if name == "dask":
        import dask.config

        from isthmus_bridge.engines.dask.local import CLUSTER_DEFAULTS

        # Both clusters get the same settings.
        dask.config.update_defaults(CLUSTER_DEFAULTS)
    engine = engines.load(name, slots)
    engine.start()
    with Client(slots=1, backends=[ADDRESSES[name].format(slots)]) as client:
        submit = client.options(backend=name).submit

        def through(function: Callable[..., Any], values: Iterable[Any]) -> list[Any]:
            futures = [submit(function, value) for value in values]
            return [future.result() for future in futures]

        submit(nothing, 1).result(START_SECONDS)
        print("RESULT " + json.dumps(compare(engine.submit_and_gather, through, slots)))
    engine.stop()


if __name__ == "__main__":
    main()
