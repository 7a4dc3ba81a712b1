"""A pool without batching, called by Swift tasks and by Python coroutines, beside bare processes."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import isthmus

from ..rows import Row
from .bare import bare_pool
from .models import REPLICAS, Model
from .turns import Answers, Checker, Contender, Figures, Settings, callers_in_words, compare, warm_up

Submit = Callable[[str, bytes], Awaitable[bytes]]


def coroutines(submit: Submit, bodies: list[bytes], loop: asyncio.AbstractEventLoop) -> Contender:
    async def turn(callers: int, seconds: float) -> tuple[Figures, Answers]:
        latencies: list[float] = []
        answers: Answers = [set() for _ in bodies]
        start = time.perf_counter()

        async def caller(number: int) -> None:
            while (sent := time.perf_counter()) < start + seconds:
                number = (number + 1) % len(bodies)
                answers[number].add(await submit("one", bodies[number]))
                latencies.append(time.perf_counter() - sent)

        await asyncio.gather(*map(caller, range(callers)))
        return Figures.of(latencies, time.perf_counter() - start), answers

    return lambda callers, seconds: loop.run_until_complete(turn(callers, seconds))


@contextlib.contextmanager
def swift_tasks(program: Path, model: type[Model]) -> Iterator[Contender]:
    """The program stays up between turns; see `PoolCallers` in SwiftCallsBenchmark."""
    with subprocess.Popen([program, "pool"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def ask(message: object) -> Any:
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(json.dumps(message).encode() + b"\n")
            process.stdin.flush()
            if not (line := process.stdout.readline()):
                raise SystemExit(f"{program} ended with {process.wait()}")
            return json.loads(line)

        def turn(callers: int, seconds: float) -> tuple[Figures, Answers]:
            reply = ask({"callers": callers, "seconds": seconds})
            answers = [set(map(base64.b64decode, found)) for found in reply.pop("answers")]
            return Figures(**reply), answers

        name = f"{model.__module__}:{model.__name__}"
        bodies = [base64.b64encode(body).decode() for body in model.bodies()]
        ask({"python": sys.executable, "model": name, "replicas": REPLICAS, "bodies": bodies})
        yield turn


def start(model: type[Model], settings: Settings, stack: contextlib.ExitStack) -> dict[str, Contender]:
    loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
    contenders = {}
    if "swift" in settings.sides:
        program = settings.programs / "SwiftCallsBenchmark"
        contenders["Swift"] = stack.enter_context(swift_tasks(program, model))
    if "python" in settings.sides:
        pool = stack.enter_context(isthmus.Client(slots=REPLICAS)).actor_pool(model, size=REPLICAS)
        pool.ready()
        contenders["Python"] = coroutines(pool.submit, model.bodies(), loop)
    if "peer" in settings.sides:
        bare = stack.enter_context(bare_pool(model, loop))
        contenders["bare processes"] = coroutines(bare.submit, model.bodies(), loop)
    return contenders


def measure(model: type[Model], settings: Settings) -> Iterator[Row]:
    checker, absent = Checker(model), Figures.of([], 0)
    with contextlib.ExitStack() as stack:
        contenders = start(model, settings, stack)
        warm_up(contenders.values(), settings.seconds)
        for callers in settings.callers:
            found = compare(contenders, checker, callers, settings.turns, settings.seconds)
            theirs = found.pop("bare processes", absent)
            for client, ours in (found or {"no client": absent}).items():
                what = f"{model.title}, {client}, {callers_in_words(callers)}"
                yield Row(f"{what}: rate", ours.rate, "calls/s", "bare processes", theirs.rate)
                yield Row(f"{what}: p99", ours.p99 * 1e6, "µs", "bare processes", theirs.p99 * 1e6)
