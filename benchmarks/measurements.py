"""The measurements. Each takes a started engine and returns figures, without knowing which engine it is."""

from __future__ import annotations

import contextlib
import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from . import accounting
from .engines.base import Engine
from .graphs import graphs
from .work import add_one, echo, nothing, report_speeds, spin

Figures = dict[str, float]

#: The intended duration of a throughput sample. The number of tasks depends on the speed of the engine.
SAMPLE_SECONDS = 1.0
ARRAY_BYTES = 10_000_000
#: Ray is several times slower until it has touched each page of its store, which takes 26 round trips.
#: Engines that would need long for so many get fewer.
ARRAY_WARM_UPS, ARRAY_WARM_UP_SECONDS = 60, 2.5
ARRAY_SAMPLES = 20
#: The task durations for measuring efficiency, from long to short, as in Task Bench.
GRANULARITIES = [0.1, 0.05, 0.02, 0.01, 0.005, 0.002, 0.001, 5e-4, 2e-4, 1e-4, 5e-5, 2e-5, 1e-5]
METG_SECONDS, BARE_SECONDS, METG_TURNS = 0.4, 0.1, 3
METG_TASKS_MIN, METG_TASKS_MAX = 16, 100_000


def rate(run: Callable[[int], Any], smallest: int, largest: int) -> tuple[float, float]:
    """Tasks per second and CPU microseconds per task, in a run that takes about `SAMPLE_SECONDS`.

    The first run only warms up. It may be so slow that the second is too short, and then a third follows.
    """

    def sample(count: int) -> tuple[float, float]:
        cpu, started = accounting.cpu_seconds(), time.perf_counter()
        run(count)
        return time.perf_counter() - started, accounting.cpu_seconds() - cpu

    count = smallest
    seconds, cpu = sample(count)
    for _ in range(2):
        count = max(smallest, min(largest, int(count / seconds * SAMPLE_SECONDS)))
        seconds, cpu = sample(count)
        if seconds > SAMPLE_SECONDS / 2 or count == largest:
            break
    return count / seconds, 1e6 * cpu / count


def submit_and_gather(engine: Engine) -> Figures:
    per_second, cpu = rate(lambda n: engine.submit_and_gather(nothing, range(n)), 500, 200_000)
    return {"submit_gather_per_s": per_second, "submit_gather_cpu_us": cpu}


def own_function(engine: Engine) -> Figures:
    """Submit a function of the main module with a constant and a helper, like typical user code.

    It takes turns with an importable function, because the speed of the machine changes.
    """
    if not getattr(engine, "runs_own_functions", True):
        return {}
    own: Callable[[int], int] = vars(sys.modules["__main__"])["own"]

    def per_second(function: Callable[[int], int]) -> float:
        return rate(lambda n: engine.submit_and_gather(function, range(n)), 500, 200_000)[0]

    turns = [(per_second(own), per_second(nothing)) for _ in range(3)]
    trips = [round_trip(engine, function)["round_trip_p50_us"] for function in (own, nothing)]
    return {
        "own_submit_ratio": statistics.median(mine / importable for mine, importable in turns),
        "own_round_trip_ratio": trips[0] / trips[1],
    }


def mapping(engine: Engine) -> Figures:
    per_second, cpu = rate(lambda n: engine.map(nothing, range(n)), 500, 1_000_000)
    return {"map_per_s": per_second, "map_cpu_us": cpu}


def swift_mapping(engine: Engine) -> Figures:
    """Compare `map` of a Swift function and of the same function in Python. Only isthmus supports this."""
    swift_map = getattr(engine, "swift_map", None)
    if swift_map is None:
        return {}
    # Take turns, because the speed of the machine changes. The first call starts a cluster. The first turn is
    # discarded, because the client learns during it how long the functions take.
    swift_map(range(500))
    turns = [
        (
            rate(lambda n: swift_map(range(n)), 100_000, 1_000_000)[0],
            rate(lambda n: engine.map(add_one, range(n)), 100_000, 1_000_000)[0],
        )
        for _ in range(4)
    ]
    swift, python = map(statistics.median, zip(*turns[1:], strict=True))
    return {"swift_map_ratio": swift / python}


def chain(engine: Engine) -> Figures:
    """Steps per second in a chain, in which each task takes the value of the previous one."""
    per_second, _ = rate(engine.chain, 100, 20_000)
    return {"chain_per_s": per_second}


def round_trip(engine: Engine, function: Callable[[int], int] = nothing) -> Figures:
    samples: list[float] = []
    deadline = time.perf_counter() + 2 * SAMPLE_SECONDS
    while len(samples) < 5_000 and time.perf_counter() < deadline:
        started = time.perf_counter()
        engine.call(function, 1)
        samples.append(time.perf_counter() - started)
    samples = sorted(samples[len(samples) // 10 :])
    return {
        "round_trip_p50_us": 1e6 * statistics.median(samples),
        "round_trip_p99_us": 1e6 * samples[int(0.99 * (len(samples) - 1))],
    }


def array(engine: Engine) -> Figures:
    import numpy as np

    data = np.arange(ARRAY_BYTES // 8, dtype=np.float64)

    def times(count: int, seconds: float) -> list[float]:
        samples: list[float] = []
        while len(samples) < count and sum(samples) < seconds:
            started = time.perf_counter()
            back = engine.call(echo, data)
            samples.append(time.perf_counter() - started)
            assert back[-1] == data[-1]
        return samples

    times(ARRAY_WARM_UPS, ARRAY_WARM_UP_SECONDS)
    return {"array_10mb_ms": 1e3 * statistics.median(times(ARRAY_SAMPLES, SAMPLE_SECONDS))}


def speed_of_tasks(engine: Engine, seconds_per_task: float, speed: float) -> float:
    """Iterations per second and slot, in tasks that take so long at this `speed`."""
    count = min(max(METG_TASKS_MIN, int(METG_SECONDS * engine.slots / seconds_per_task)), METG_TASKS_MAX)
    iterations = max(1, int(seconds_per_task * speed))
    started = time.perf_counter()
    engine.submit_and_gather(spin, [iterations] * count)
    return count * iterations / ((time.perf_counter() - started) * engine.slots)


def efficiency(engine: Engine, seconds_per_task: float, bare_speed: Callable[[], float]) -> float:
    """The work of tasks, as a share of what bare processes do directly before and after them."""
    shares, before = [], bare_speed()
    for _ in range(METG_TURNS):
        speed, after = speed_of_tasks(engine, seconds_per_task, before), bare_speed()
        shares.append(2 * speed / (before + after))
        before = after
    return statistics.median(shares)


def granularity(engine: Engine) -> Figures:
    """METG(50 %) and METG(95 %) as defined by Task Bench (Slaughter et al., SC'20), without dependencies.

    The peak is the speed of the same loop with a bare process on each slot. It is measured in turns with the
    tasks, because the speed of the machine changes by more than the overhead of a good engine.
    """
    curve: list[tuple[float, float]] = []
    with bare_processes(engine.slots) as bare_speed:
        for seconds in GRANULARITIES:
            curve.append((seconds, efficiency(engine, seconds, bare_speed)))
            if curve[-1][1] < 0.25:
                break
    return {
        "metg50_us": 1e6 * smallest(curve, 0.50),
        "metg95_us": 1e6 * smallest(curve, 0.95),
    }


@contextlib.contextmanager
def bare_processes(slots: int) -> Iterator[Callable[[], float]]:
    """Yields a function that measures the iterations per second of a process while one runs on every slot."""
    import multiprocessing

    context = multiprocessing.get_context("spawn")
    together, speeds = context.Barrier(slots + 1), context.SimpleQueue()
    arguments = together, speeds, BARE_SECONDS
    processes = [context.Process(target=report_speeds, args=arguments) for _ in range(slots)]

    def measure() -> float:
        together.wait()
        return statistics.mean(float(speeds.get()) for _ in processes)

    with contextlib.ExitStack() as stack:
        for process in processes:
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
        yield measure


def smallest(curve: list[tuple[float, float]], wanted: float) -> float:
    """The task duration at which efficiency drops below the wanted value, by interpolation."""
    import math

    previous: tuple[float, float] | None = None
    for seconds, value in curve:
        if value < wanted:
            if previous is None:
                return float("nan")
            share = (previous[1] - wanted) / (previous[1] - value)
            low, high = math.log(seconds), math.log(previous[0])
            return math.exp(high - share * (high - low))
        previous = (seconds, value)
    return curve[-1][0]


def start(make: Callable[[], Engine]) -> tuple[Engine, Figures]:
    """Start an engine, and measure the time to the first result and the memory of the idle cluster."""
    started = time.perf_counter()
    engine = make()
    engine.start()
    engine.call(nothing, 1)
    seconds = time.perf_counter() - started
    return engine, {
        "start_s": seconds,
        "idle_mb": accounting.proportional_bytes(leave_out=os.getpid()) / 1e6,
    }


ALL: dict[str, Callable[[Engine], Figures]] = {
    "submit": submit_and_gather,
    "own": own_function,
    "map": mapping,
    "swift": swift_mapping,
    "chain": chain,
    "roundtrip": round_trip,
    "array": array,
    "metg": granularity,
    "graphs": graphs,
}
