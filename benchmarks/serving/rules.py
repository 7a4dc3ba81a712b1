"""What each rule of a pool's queue gains: the same pool takes turns with and without it.

Both clients have the same rules. This uses the Python pool, whose rules can be replaced while it runs. It
serves HTTP in a process of its own, because two rules depend on how requests trickle in.
"""

from __future__ import annotations

import asyncio
import contextlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import isthmus
from isthmus._actors.queueing.batching import Batching
from isthmus._actors.queueing.core import CallQueue

from ..rows import Row
from . import models
from .load import Load
from .turns import Checker, Settings, callers_in_words

#: Each rule, with what stands in its place when it is off.
RULES: dict[str, tuple[type, str, Any]] = {
    "expected calls": (Batching, "expected_calls", lambda *_: 0),
    "spreading evenly": (CallQueue, "_share", lambda queue, _, expected: len(queue.waiting) + expected),
    "small batches alone": (Batching, "goes_alone", lambda *_: False),
    "the last actor first": (Batching, "prefers_last", False),
    "sending ahead": (CallQueue, "_send_ahead", lambda *_: []),
}
#: The cases for which the rules are meant, with their callers. None stands for a `map` without batching.
CASES: dict[type[models.Model], list[tuple[str, int | None]]] = {
    models.Layers: [
        ("expected calls", 32),
        ("spreading evenly", 32),
        ("small batches alone", 4),
        ("the last actor first", 1),
        ("sending ahead", None),
    ],
    models.Empty: [("sending ahead", None)],
    models.MiniLM: [("expected calls", 32), ("spreading evenly", 32), ("the last actor first", 1)],
}


def without(rule: str) -> contextlib.AbstractContextManager[Any]:
    return mock.patch.object(*RULES[rule]) if rule else contextlib.nullcontext()


async def serve(pool: isthmus.ActorPool) -> None:
    """Each line of the standard input names the rule that is off from then on."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError):
            while head := await reader.readuntil(b"\r\n\r\n"):
                answer = await pool.submit("many", await reader.readexactly(int(head.rpartition(b":")[2])))
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(answer) + answer)

    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    line = "\n"
    while line:
        with without(line.strip()):
            print(server.sockets[0].getsockname()[1], flush=True)
            line = await asyncio.to_thread(sys.stdin.readline)


def over_http(model: type[models.Model], stack: contextlib.ExitStack) -> Callable[[str, int, float], float]:
    command = [sys.executable, "-m", __name__, model.__name__]
    process: Any = stack.enter_context(
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    )
    load, checker = Load(int(process.stdout.readline()), model.bodies(), stack), Checker(model)

    def turn(rule: str, callers: int, seconds: float) -> float:
        print(rule, file=process.stdin, flush=True)
        process.stdout.readline()
        figures, answers = load.closed_loop(callers, seconds)
        checker.check(rule, answers)
        return figures.rate

    # The pool has to know how long a lone call takes.
    for callers in (2 * models.BATCH_SIZE, 1):
        turn("", callers, 0.3)
    return turn


def by_map(model: type[models.Model], stack: contextlib.ExitStack) -> Callable[[str, Any, float], float]:
    pool = stack.enter_context(isthmus.Client(slots=models.REPLICAS)).actor_pool(model, size=models.REPLICAS)
    pool.ready()
    body = model.bodies()[0]

    def turn(rule: str, _: None, seconds: float) -> float:
        start = time.perf_counter()
        with without(rule):
            inputs = iter(lambda: body if time.perf_counter() < start + seconds else None, None)
            return sum(1 for _ in pool.map("one", inputs)) / (time.perf_counter() - start)

    return turn


def measure(model: type[models.Model], settings: Settings) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        served = over_http(model, stack) if any(callers for _, callers in CASES[model]) else None
        for rule, callers in CASES[model]:
            turn: Any = served if callers else by_map(model, stack)
            turns = [
                [turn(off, callers, settings.seconds) for off in ("", rule)] for _ in range(settings.turns)
            ]
            ours, theirs = map(statistics.median, zip(*turns, strict=True))
            case = callers_in_words(callers) if callers else "a map"
            yield Row(f"{rule}: {model.title}, {case}", ours, "calls/s", "without the rule", theirs)


if __name__ == "__main__":
    with isthmus.Client(slots=models.REPLICAS) as client:
        serving = isthmus.Serving({"many": models.BATCH_SIZE})
        with client.actor_pool(getattr(models, sys.argv[1]), size=models.REPLICAS, serving=serving) as made:
            made.ready()
            asyncio.run(serve(made))
