"""`python -m benchmarks.actors`: actors, streams and coroutines beside Ray, on two slots.

The peers take turns, because the speed of a machine changes. Both engines stay up meanwhile, and are warm.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import resource
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

import isthmus
from isthmus_bridge.engines.ray import local as ray_local

from . import floor
from .rows import Row

ray_local.require_token()
ray_local.confine()

import ray  # noqa: E402 - it reads the environment when it is imported
from ray.dag import InputNode  # noqa: E402

TURNS = 5
COROUTINES = 10_000
#: The first calls of a new graph or process are slower, so they are not timed.
WARM_UP_CALLS = 200


class Counter:
    def __init__(self) -> None:
        self.count = 0

    def add(self, step: int = 1) -> int:
        self.count += step
        return self.count


class Sleeper:
    async def sleep(self, seconds: float) -> int:
        return await sleep(seconds)


async def sleep(seconds: float) -> int:
    """Returns the peak memory of its process, in KiB."""
    await asyncio.sleep(seconds)
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss


def numbers(count: int) -> Iterator[int]:
    for number in range(count):  # noqa: UP028 - Ray sends values into it, which a range does not take
        yield number


def compare(what: str, *peers: tuple[Callable[[int], object], int]) -> None:
    """Each peer is a function that does something so many times."""
    samples: list[list[float]] = [[] for _ in peers]
    for turn in range(TURNS + 1):
        for (run, count), found in zip(peers, samples, strict=True):
            start = time.perf_counter()
            run(count)
            if turn:
                found.append(1e6 * (time.perf_counter() - start) / count)
    ours, theirs = map(statistics.median, samples)
    Row(what, ours, "µs", "Ray", theirs).report()


@contextlib.contextmanager
def compiled_graph(actor: Any) -> Iterator[Callable[[], Any]]:
    """Its actor spins while it waits for a call, so a graph must not outlast its turn."""
    with InputNode() as step:
        graph = actor.add.bind(step).experimental_compile()
    try:
        yield lambda: graph.execute(1).get()
    finally:
        graph.teardown()


def microseconds(add: Callable[[], Any], count: int) -> float:
    """The time of one call of a counter."""
    before = max(add() for _ in range(WARM_UP_CALLS))
    start = time.perf_counter()
    answers = [add() for _ in range(count)]
    took = time.perf_counter() - start
    assert answers[-1] == before + count
    return 1e6 * took / count


def measure_lone_calls(ours: Any, theirs: Any) -> None:
    turns = []
    for _ in range(TURNS):
        turn = [
            microseconds(lambda: ours.add().result(), 2_000),
            microseconds(lambda: ray.get(theirs.add.remote()), 500),
        ]
        with compiled_graph(theirs) as add:
            turn.append(microseconds(add, 2_000))
        with floor.counter() as add:
            turn.append(microseconds(add, 10_000))
        turns.append(turn)
    own, *others = map(statistics.median, zip(*turns, strict=True))
    for peer, figure in zip(("Ray", "Ray's compiled graph", "the floor"), others, strict=True):
        Row("calls of an actor, one at a time", own, "µs", peer, figure).report()


def measure_calls(client: isthmus.Client) -> None:
    ours: Any = client.actor(Counter)
    theirs: Any = ray.remote(Counter).remote()
    compare(
        "calls of an actor, pipelined",
        (lambda count: client.gather([ours.add() for _ in range(count)]), 20_000),
        (lambda count: ray.get([theirs.add.remote() for _ in range(count)]), 3_000),
    )
    measure_lone_calls(ours, theirs)
    ray.kill(theirs)


def measure_streams(client: isthmus.Client) -> None:
    remote: Any = ray.remote(numbers)
    compare(
        "items of a stream",
        (lambda count: sum(client.stream(numbers, count)), 100_000),
        (lambda count: sum(map(ray.get, remote.remote(count))), 2_000),
    )


def measure_coroutines() -> None:
    def measure(run: Callable[[float, int], list[int]]) -> tuple[float, float]:
        run(0, 10)
        start = time.perf_counter()
        peak = max(run(1, COROUTINES))
        return time.perf_counter() - start, peak / 1024

    with isthmus.Client(slots=1) as client:
        view = client.options(mode="asyncio", concurrency=COROUTINES)
        ours = measure(lambda seconds, count: list(view.map(sleep, [seconds] * count)))
    actor: Any = ray.remote(Sleeper).options(max_concurrency=COROUTINES).remote()
    theirs = measure(lambda seconds, count: ray.get([actor.sleep.remote(seconds) for _ in range(count)]))
    Row(f"{COROUTINES:,} coroutines that sleep for 1 s", ours[0], "s", "Ray", theirs[0]).report()
    Row("the memory of their process", ours[1], "MiB", "Ray", theirs[1]).report()


def main() -> None:
    argparse.ArgumentParser(prog="python -m benchmarks.actors", description=__doc__).parse_args()
    ray.init(num_cpus=2, include_dashboard=False, log_to_driver=False, object_store_memory=512 << 20)
    try:
        with isthmus.Client(slots=2) as client:
            measure_calls(client)
            measure_streams(client)
        measure_coroutines()
    finally:
        ray.shutdown()


if __name__ == "__main__":
    main()
