"""`python -m benchmarks.overhead`: what tasks of 1 to 100 ms cost beyond their work, beside a process pool.

Each task spins for a fixed CPU time of its thread. The overhead is the wall time of all slots over the sum of
those times, minus one. That needs no run of bare processes, whose speed would differ from the tasks'.
"""

from __future__ import annotations

import argparse
import contextlib
import multiprocessing
import os
import statistics
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import Executor, ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

from isthmus import Client

from . import accounting
from .rows import Row
from .work import spin_for

PEER = "ProcessPoolExecutor"
MILLISECONDS = (100, 10, 1)
MANNERS = ("submit", "map")
#: Processes start, and Isthmus learns how long the tasks take.
WARM_UP_SECONDS = 0.3
#: A thread gets a core after each wake-up, and again after each time that another has displaced it.
CPU, WAKE_UPS, RUNS = COLUMNS = ("CPU µs", "wake-ups", "runs")

#: By the name of a process with that of a thread, and by column. Threads of one name are added up.
Usage = Counter[tuple[str, str]]


class Sample(NamedTuple):
    """One backlog, from its first submission to its last result."""

    tasks: int
    slots: int
    wall_seconds: float
    spun_seconds: float
    usage: Usage

    @property
    def overhead_percent(self) -> float:
        return 100 * (self.slots * self.wall_seconds / self.spun_seconds - 1)


def usage() -> Usage:
    """What the threads of this process and of both engines have used so far."""
    own, found = Path("/proc/self"), Usage()
    # Python does not tell the system the names of its threads.
    names = {str(thread.native_id): thread.name for thread in threading.enumerate()}
    for process in (own, *accounting.marked_processes()):
        with contextlib.suppress(OSError):  # it has just ended
            program = "client" if process == own else (process / "comm").read_text().strip()
            for thread in (process / "task").iterdir():
                name = f"{program} / {names.get(thread.name) or (thread / 'comm').read_text().strip()}"
                nanoseconds, _, runs = map(int, (thread / "schedstat").read_text().split())
                status = (thread / "status").read_text().split()
                found[name, CPU] += nanoseconds // 1000
                found[name, WAKE_UPS] += int(status[status.index("voluntary_ctxt_switches:") + 1])
                found[name, RUNS] += runs
    return found


def sample(executor: Executor, manner: str, durations: list[float], slots: int, *, by_thread: bool) -> Sample:
    before = usage() if by_thread else Usage()
    started, own_started = time.perf_counter(), time.thread_time()
    if manner == "map":
        spun = sum(executor.map(spin_for, durations))
    else:
        futures = [executor.submit(spin_for, seconds) for seconds in durations]
        spun = sum(future.result() for future in futures)
    wall, own = time.perf_counter() - started, time.thread_time() - own_started
    used = usage() - before if by_thread else Usage()
    # Reading /proc would otherwise count as the client's work.
    used["client / MainThread", CPU] = round(1e6 * own)
    return Sample(len(durations), slots, wall, spun, used)


def show_threads(title: str, samples: list[Sample]) -> None:
    """Print what each thread has used for a task, without the task's own time."""
    tasks, used = sum(one.tasks for one in samples), sum((one.usage for one in samples), Usage())
    names = [name for (name, column), _ in used.most_common() if column == CPU]
    # The busiest threads are those that run the tasks.
    used[names[0], CPU] -= round(1e6 * sum(one.spun_seconds for one in samples))
    lines = {name: [used[name, column] / tasks for column in COLUMNS] for name in names}
    lines["all"] = [sum(column) for column in zip(*lines.values(), strict=True)]
    print(f"  {title + ', for each task':46}", *(f"{column:>9}" for column in COLUMNS))
    for name, figures in lines.items():
        print(f"    {name:44}", *(f"{figure:9.2f}" for figure in figures))


def compare(
    executors: dict[str, Executor], manner: str, milliseconds: int, options: argparse.Namespace
) -> None:
    samples: dict[str, list[Sample]] = {name: [] for name in executors}
    for turn, seconds in enumerate([WARM_UP_SECONDS] + [options.seconds] * options.turns):
        # Equally many for each slot, so that none has to be idle in the end.
        durations = [milliseconds / 1000] * (options.slots * max(1, round(1000 * seconds / milliseconds)))
        for name, executor in executors.items():
            found = sample(executor, manner, durations, options.slots, by_thread=options.threads)
            if turn:
                samples[name].append(found)
    what = f"tasks of {milliseconds} ms, `{manner}`"
    ours, theirs = (statistics.median(one.overhead_percent for one in its) for its in samples.values())
    Row(f"{what}: overhead", ours, "%", PEER, theirs).report()
    ours, theirs = (
        statistics.median(one.tasks / one.wall_seconds for one in its) for its in samples.values()
    )
    Row(f"{what}: rate", ours, "tasks/s", PEER, theirs).report()
    if options.threads:
        for name, its in samples.items():
            show_threads(name, its)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.overhead", description=__doc__)
    parser.add_argument("--ms", type=int, nargs="+", default=MILLISECONDS, help="the durations of tasks")
    parser.add_argument("--only", nargs="+", choices=MANNERS, default=MANNERS)
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.5, help="the work of each slot in a turn")
    parser.add_argument("--slots", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--threads", action="store_true", help="print each thread's CPU time and wake-ups")
    options = parser.parse_args()
    if min(*options.ms, options.turns, options.seconds, options.slots) <= 0:
        parser.error("each number must be above 0")
    os.environ[accounting.MARK] = uuid.uuid4().hex
    spawn = multiprocessing.get_context("spawn")
    for milliseconds in options.ms:
        # A new cluster, because the last one would expect the function to take as long as before.
        with Client(slots=options.slots) as client, ProcessPoolExecutor(options.slots, spawn) as pool:
            for manner in options.only:
                compare({"Isthmus": client, PEER: pool}, manner, milliseconds, options)


if __name__ == "__main__":
    main()
