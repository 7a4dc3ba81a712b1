"""A Hummingbird service with batching beside mosec: with a number of callers, and under overload."""

from __future__ import annotations

import contextlib
import itertools
import math
import statistics
from collections.abc import Callable, Iterator
from functools import partial

from ..rows import Row
from . import servers
from .models import BATCH_SIZE, REPLICAS, Model
from .turns import Checker, Contender, Figures, Settings, callers_in_words, compare, warm_up

PROGRAM = "ServingBenchmark"
#: Equal servers differ by up to a tenth for as long as they run, so each side has several.
SERVERS_IN_ROTATION = 3
OVERLOAD = 10
#: Each replica has a full batch, and another one waits for it.
CALLERS_AT_BEST = 2 * REPLICAS * BATCH_SIZE
#: About twice as many as the requests that run or wait, so the others are free for those that are refused.
OVERLOAD_CONNECTIONS = 512
#: Batches are full under overload, so mosec's wait does not matter there.
OVERLOAD_WAIT_MILLISECONDS = 1


def in_rotation(start: Callable[[], servers.Server], seconds: float) -> Contender:
    """Each turn goes to the next of several servers of one kind."""
    loops = [start().load.closed_loop for _ in range(SERVERS_IN_ROTATION)]
    warm_up(loops, seconds)
    rotation = itertools.cycle(loops)
    return lambda callers, turn: next(rotation)(callers, turn)


def measure_callers(model: type[Model], settings: Settings) -> Iterator[Row]:
    checker, absent = Checker(model), Figures.of([], 0)
    with contextlib.ExitStack() as stack:
        contenders, waits = {}, settings.waits if "peer" in settings.sides else []
        if "swift" in settings.sides:
            start = partial(servers.hummingbird, settings.programs / PROGRAM, model, stack)
            contenders["Isthmus"] = in_rotation(start, settings.seconds)
        candidates = {wait: servers.mosec(wait, model, stack).load.closed_loop for wait in waits}
        chosen: dict[int, Contender] = {}
        for callers in settings.callers:
            what = f"{model.title}, {callers_in_words(callers)}"
            if candidates:
                trials = compare(candidates, checker, callers, 3, settings.seconds / 2)
                _, wait = max((figures.rate, wait) for wait, figures in trials.items())
                # The winner of the trial may only have had the fastest memory, so it is not measured itself.
                if wait not in chosen:
                    chosen[wait] = in_rotation(partial(servers.mosec, wait, model, stack), settings.seconds)
                contenders["mosec"] = chosen[wait]
                yield Row(f"{what}: the best `max_wait_time`, in ms", None, "", "mosec", wait)
            found = compare(contenders, checker, callers, settings.turns, settings.seconds)
            ours, theirs = found.get("Isthmus", absent), found.get("mosec", absent)
            yield Row(f"{what}: rate", ours.rate, "calls/s", "mosec", theirs.rate)
            yield Row(f"{what}: p99", ours.p99 * 1e3, "ms", "mosec", theirs.p99 * 1e3)
            if callers == 1:
                yield Row(f"{model.title}, a lone request", ours.p50 * 1e3, "ms", "mosec", theirs.p50 * 1e3)


def overload_turn(
    name: str, server: servers.Server, checker: Checker, seconds: float
) -> dict[tuple[str, str], float]:
    """The figures by their titles and units. The best rate is measured just before the overload."""
    best, answers = server.load.closed_loop(CALLERS_AT_BEST, seconds)
    checker.check(name, answers)
    if not best.rate:
        raise SystemExit(f"{name} has answered nothing within a turn of {seconds} s: raise --seconds")
    overload, answers = server.load.open_loop(OVERLOAD * best.rate, OVERLOAD_CONNECTIONS, 2 * seconds)
    checker.check(name, answers)
    served, refused = overload.served, overload.refused
    return {
        ("best rate", "calls/s"): best.rate,
        ("load, relative to the best rate", ""): (served.rate + refused.rate) / best.rate,
        ("served, relative to the best rate", ""): served.rate / best.rate,
        ("a served request, p99", "ms"): served.p99 * 1e3,
        ("a refusal, p50", "ms"): refused.p50 * 1e3,
        ("a refusal, p99", "ms"): refused.p99 * 1e3,
    }


def measure_overload(model: type[Model], settings: Settings) -> Iterator[Row]:
    checker = Checker(model)
    with contextlib.ExitStack() as stack:
        sides = {}
        if "swift" in settings.sides:
            sides["Isthmus"] = servers.hummingbird(settings.programs / PROGRAM, model, stack)
        if "peer" in settings.sides:
            sides["mosec"] = servers.mosec(OVERLOAD_WAIT_MILLISECONDS, model, stack)
        # Buffers fill in the first turn, so it is not counted.
        for name, server in sides.items():
            overload_turn(name, server, checker, settings.seconds)
        before = {name: server.memory() for name, server in sides.items()}
        figures: dict[tuple[str, str], dict[str, list[float]]] = {}
        for _ in range(settings.turns):
            for name, server in sides.items():
                for key, figure in overload_turn(name, server, checker, settings.seconds).items():
                    figures.setdefault(key, {}).setdefault(name, []).append(figure)
        # Growth may be negative, so it has no unit that would give it a ratio.
        figures["growth of memory, in MiB", ""] = {
            name: [(server.memory() - before[name]) / 2**20] for name, server in sides.items()
        }
    for (title, unit), found in figures.items():
        ours, theirs = (statistics.median(found.get(name, [math.nan])) for name in ("Isthmus", "mosec"))
        yield Row(f"overload of {model.title}: {title}", ours, unit, "mosec", theirs)
