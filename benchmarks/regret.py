"""`python -m benchmarks.regret`: judge how well Isthmus chooses between backends.

A cluster has its own workers and three engines. Each of them has something that the others lack, so none is
the best for all tasks. In the middle, something moves from one engine to another. Each class of tasks runs in
turn on each backend, and without the option `backend`, so that Isthmus chooses.

The *regret* of a class is how much longer its tasks take where Isthmus chooses than on the best backend. The
program fails if the regret of a class is more than 10 %, or if one backend is the best for more than half of
the classes, because such a workload would not show whether the choice is good.
"""

from __future__ import annotations

import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from .rows import Row
from .work import HELD, nothing, use, wait

NATIVE_SLOTS = 2
CELERY_SLOTS = 4
#: The engines, and their addresses as backends.
ENGINES = {"ray": "ray?slots=4", "dask": "dask?slots=8", "celery": "celery://benchmarks.celery_app:app"}
FIXED = ("native", *ENGINES)
CHOSEN = "chosen"
#: What the engines hold, before and after the change.
HOLDINGS = ({"ray": ["licence"], "dask": ["table"]}, {"ray": ["licence", "table"]})

REGRET_MAX = 0.1
#: The median of the turns counts. Short turns vary by a quarter, so there are more of them.
TURNS_MIN = 5
TURNS_SECONDS_MIN = 10
#: Turns in which Isthmus learns about a class, at the beginning and after the change. They do not count.
LEARNING_TURNS = 3
#: A backend that takes so many times as long as the best one in its first turn gets no other one.
HOPELESS = 3
START_SECONDS = 180


class Tasks(NamedTuple):
    """A class of tasks."""

    title: str
    size: int
    function: Callable[..., Any]
    arguments: tuple[Any, ...]
    are_sequential: bool = False
    """Whether each task is submitted after the previous one has ended."""

    def run(self, submit: Callable[..., Any]) -> float:
        """Run all tasks. Returns the time in seconds, or infinity if one of them failed."""
        began = time.perf_counter()
        if self.are_sequential:
            failures = [submit(self.function, *self.arguments).exception() for _ in range(self.size)]
        else:
            futures = [submit(self.function, *self.arguments) for _ in range(self.size)]
            failures = [future.exception() for future in futures]
        return float("inf") if any(failures) else time.perf_counter() - began


def classes() -> list[Tasks]:
    """The classes of tasks. Each comment says which backend should be the best.

    Here, all engines share the cores of one machine. The requests take long enough that this matters little:
    an engine needs up to 40 ms of processor time for each, and the choice does not know that they compete.
    """
    from .celery_app import request

    return [
        # The cluster's own workers add the least time to a call.
        Tasks("very short calls", 3_000, nothing, (1,)),
        Tasks("one request after the other", 40, wait, (0.01,), are_sequential=True),
        # Dask has the most slots.
        Tasks("many requests at once", 80, wait, (0.03,)),
        # Dask has the table, later Ray. Elsewhere, each task has to get it first.
        Tasks("requests with a table", 40, use, ("table", 0.2)),
        # Only Ray has the licence.
        Tasks("requests with a licence", 20, use, ("licence", 0.2)),
        # Only the workers of the Celery app know this task.
        Tasks("a task of the Celery app", 32, request, (0.1,)),
    ]


class Cluster:
    """A cluster with all backends, and two clients.

    Isthmus learns about functions per client. What it learns from the tasks of `fixed`, whose backend is
    given, therefore does not help with those of `free`.
    """

    def __init__(self, stack: contextlib.ExitStack) -> None:
        from isthmus import Client

        from . import engines

        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="isthmus-regret-")))
        self.free = stack.enter_context(Client(slots=NATIVE_SLOTS))
        self.fixed = stack.enter_context(Client(self.free.address))
        for name in ENGINES:
            if name == "celery":
                celery = engines.load(name, CELERY_SLOTS)
                celery.start()
                stack.callback(celery.stop)
            # One after the other, because starting an engine takes much computation.
            self.join(name)

    def join(self, name: str) -> None:
        """Start a process that connects an engine, and the engine itself if its address says so."""
        from isthmus_bridge.backends import following

        (self.folder / name).mkdir()
        command = [sys.executable, "-m", "isthmus.backend_worker", ENGINES[name]]
        command += ["--scheduler", self.free.address]
        root = str(Path(__file__).resolve().parents[1])
        environment = os.environ | {HELD: str(self.folder / name), "PYTHONPATH": root}
        with (self.folder / f"{name}.log").open("wb") as log:
            process = following.start(command, env=environment, stdout=log, stderr=log)
        self.stack.callback(following.end, process)
        until = time.monotonic() + START_SECONDS
        while error := self.fixed.options(backend=name).submit(nothing, 1).exception(START_SECONDS):
            if time.monotonic() > until:
                text = (self.folder / f"{name}.log").read_text(errors="replace")
                raise RuntimeError(f"{name} has not joined: {error}\nIts log:\n{text}")
            time.sleep(0.2)

    def hold(self, holdings: dict[str, list[str]]) -> None:
        """Determine what each engine holds."""
        for name in ENGINES:
            for thing in (self.folder / name).iterdir():
                thing.unlink()
            for held in holdings.get(name, ()):
                (self.folder / name / held).touch()

    def run(self, tasks: Tasks, name: str) -> float:
        """Run a class of tasks on this backend, or where Isthmus chooses. Returns the time in seconds."""
        return tasks.run(self.free.submit if name == CHOSEN else self.fixed.options(backend=name).submit)

    def compare(self, tasks: Tasks) -> dict[str, float]:
        """The time of a class on each backend, and where Isthmus chooses."""
        first = {name: self.run(tasks, name) for name in FIXED}
        for _ in range(LEARNING_TURNS):
            self.run(tasks, CHOSEN)
        least = min(first.values())
        names = [*(name for name in FIXED if first[name] <= HOPELESS * least), CHOSEN]
        turns: list[dict[str, float]] = []
        until = time.monotonic() + TURNS_SECONDS_MIN
        while len(turns) < TURNS_MIN or time.monotonic() < until:
            turns.append({name: self.run(tasks, name) for name in names})
        return first | {name: statistics.median(turn[name] for turn in turns) for name in names}


def best(times: dict[str, float]) -> str:
    """The fastest of the fixed choices."""
    return min(FIXED, key=times.__getitem__)


def regret(times: dict[str, float]) -> float:
    """How much longer the tasks took where Isthmus chose; 0.1 is 10 %, and less than 0 is faster."""
    return times[CHOSEN] / times[best(times)] - 1


def show(title: str, times: dict[str, float]) -> None:
    """Print a row of the table."""
    cells = [
        f"{1e3 * times[name]:>7.0f} ms" if times[name] < float("inf") else f"{'-':>10}" for name in times
    ]
    print(f"{title:<44}" + "".join(cells) + f"  {best(times):<8}{regret(times):>+7.0%}", file=sys.stderr)


def problems(results: dict[str, dict[str, float]]) -> list[str]:
    """Why the run fails; empty if it does not."""
    found = [
        f"{title}: the choice takes {regret(times):.0%} longer than {best(times)}; at most {REGRET_MAX:.0%} "
        "are good"
        for title, times in results.items()
        if regret(times) > REGRET_MAX
    ]
    ((name, wins),) = Counter(map(best, results.values())).most_common(1)
    if 2 * wins > len(results):
        found.append(f"{name} is the best for {wins} of {len(results)} classes, so the workload shows little")
    return found


def main() -> None:
    results: dict[str, dict[str, float]] = {}
    with contextlib.ExitStack() as stack:
        cluster = Cluster(stack)
        print(
            f"{'':<44}" + "".join(f"{name:>10}" for name in (*FIXED, CHOSEN)) + "  best     regret",
            file=sys.stderr,
        )
        for when, holdings in zip(("", ", after the change"), HOLDINGS, strict=True):
            cluster.hold(holdings)
            for tasks in classes():
                times = cluster.compare(tasks)
                results[tasks.title + when] = times
                show(tasks.title + when, times)
    worst = max(map(regret, results.values()))
    Row("the worst regret of a class", 100 * worst, "%").report()
    if found := problems(results):
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
