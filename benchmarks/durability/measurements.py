"""The sections of the benchmark. Each gets an empty folder on a disk and a factor for its sizes."""

from __future__ import annotations

import contextlib
import os
import random
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from isthmus import Client

from ..engines.base import Engine
from ..engines.celery_engine import CeleryEngine
from ..engines.isthmus_engine import IsthmusEngine
from ..measurements import Figures, round_trip
from ..soak.checker import LEASE_SECONDS, availability, percentile
from ..soak.cluster import COMMAND, Processes, free_ports, wait_for
from ..work import nothing

SLOTS = os.cpu_count() or 2
STORES = ["none", "journal", "redis"]
TURNS = 3
#: The tasks of one sample, for Isthmus and for Celery. Each takes about a second.
SAMPLE_TASKS = {"submit": (50_000, 300), "map": (1_000_000, 10_000)}
#: Few enough that no snapshot replaces their entries.
SIZE_TASKS = 20_000
RECOVERY_TASKS = 1_000_000
#: A session has credit for 250,000 unfinished tasks.
RECOVERY_SESSIONS = 5
KILLS = 50


@contextlib.contextmanager
def _up(processes: Processes, name: str, state: str | None) -> Iterator[IsthmusEngine]:
    place = processes.folder / name
    arguments = ["--directory", str(place), "--slots", str(SLOTS), "--python", sys.executable]
    processes.start(name, COMMAND, "up", *arguments, *(["--state", state] if state else ["--no-state"]))
    processes.wait_until_ready(name)
    engine = IsthmusEngine(SLOTS)
    with Client(f"ipc://{place}/scheduler.ipc") as engine.client:
        yield engine


@contextlib.contextmanager
def _engines(folder: Path, names: list[str]) -> Iterator[dict[str, Engine]]:
    """The clusters with these names, which all run at once."""
    with contextlib.ExitStack() as stack:
        processes = Processes(folder)
        stack.enter_context(processes)
        states = {"journal": str(folder / "state"), "redis": processes.start_redis(free_ports(1)[0])}
        engines: dict[str, Engine] = {}
        for name in names:
            if name in STORES:
                engines[name] = stack.enter_context(_up(processes, f"up-{name}", states.get(name)))
            else:
                engines[name] = CeleryEngine(SLOTS, durable_in=folder)
                stack.callback(engines[name].stop)
                engines[name].start()
        yield engines


def _seconds(function: Callable[..., Any], *arguments: Any) -> float:
    started = time.perf_counter()
    function(*arguments)
    return time.perf_counter() - started


def speed(folder: Path, scale: float) -> Figures:
    """Throughput in turns, because the speed of the machine changes. The first turn only warms up."""
    samples: dict[str, list[float]] = {}
    with _engines(folder, [*STORES, "celery"]) as engines:
        for _ in range(1 + TURNS):
            for way, counts in SAMPLE_TASKS.items():
                for name, engine in engines.items():
                    count = max(10, int(scale * counts[name == "celery"]))
                    run = engine.map if way == "map" else engine.submit_and_gather
                    per_second = count / _seconds(run, nothing, range(count))
                    samples.setdefault(f"{name} {way}", []).append(per_second)
        figures = {key: statistics.median(values[1:]) for key, values in samples.items()}
        for name, engine in engines.items():
            figures |= {f"{name} {key}": value for key, value in round_trip(engine).items()}
    return figures | {"fdatasync_us": 1e6 * _fdatasync_seconds(folder / "probe")}


def _fdatasync_seconds(path: Path) -> float:
    """The median time of a small write to blocks that exist already, as the journal does it."""
    count, size = 500, 200
    with path.open("wb", buffering=0) as file:
        file.write(bytes(count * size))
        os.fsync(file.fileno())

        def commit(number: int) -> None:
            os.pwrite(file.fileno(), b"x" * size, number * size)
            os.fdatasync(file.fileno())

        return statistics.median(_seconds(commit, number) for number in range(count))


def _journal_bytes(state: Path) -> int:
    """The size of a journal without the zeros that are written ahead."""
    return sum(len(path.read_bytes().rstrip(b"\0")) for path in state.iterdir())


def size(folder: Path, scale: float) -> Figures:
    """What the journal grows by for a task that is submitted, runs and is released."""
    count = max(10, int(min(scale, 1) * SIZE_TASKS))
    with _engines(folder, ["journal"]) as engines:
        before = _journal_bytes(folder / "state")
        engines["journal"].submit_and_gather(nothing, range(count))
        engines["journal"].call(nothing, 0)
        return {"bytes_per_task": (_journal_bytes(folder / "state") - before) / count}


def recovery(folder: Path, scale: float) -> Figures:
    """From the start of a killed scheduler with many waiting tasks until it has accepted a new one."""
    processes, address = Processes(folder), f"ipc://{folder}/scheduler.ipc"
    each = max(1, int(scale * RECOVERY_TASKS / RECOVERY_SESSIONS))
    with processes:
        processes.start(
            "scheduler", COMMAND, "scheduler", "--directory", str(folder), "--state", str(folder / "state"),
            "--unservable-grace", "never",
        )  # fmt: skip
        processes.wait_until_ready("scheduler")
        with Client(address) as client:
            for _ in range(RECOVERY_SESSIONS):
                with client.detached("waiting") as batch:
                    for number in range(each):
                        batch.submit(nothing, number)
        processes.kill("scheduler")
        journal_bytes, started = _journal_bytes(folder / "state"), time.perf_counter()
        processes.start("scheduler")
        wait_for(lambda: "scheduler leads" in processes.log("scheduler"), "the scheduler has recovered")
        with Client(address) as client:
            with client.detached("new") as batch:
                batch.submit(nothing, 0)
            seconds, tasks = time.perf_counter() - started, client.batches()[0].unfinished
    if tasks != each * RECOVERY_SESSIONS:
        raise RuntimeError(f"{tasks} of {each * RECOVERY_SESSIONS} tasks were recovered")
    return {"recovery_s": seconds, "recovery_tasks": tasks, "bytes_per_waiting_task": journal_bytes / tasks}


def failover(folder: Path, scale: float) -> Figures:
    """From `kill -9` of the leader to the result of a task that is submitted just after it."""
    processes, gaps = Processes(folder), []
    with processes:
        addresses = processes.start_cluster(["worker-1", "worker-2"], LEASE_SECONDS)
        with Client(addresses, keys=folder / "keys" / "client.key") as client:
            for _ in range(max(2, round(scale * KILLS))):
                # The kill may come at any time between two renewals of the lease.
                until = time.perf_counter() + random.uniform(0.1, 0.1 + LEASE_SECONDS / 5)
                while time.perf_counter() < until:
                    client.submit(nothing, 0).result(60)
                leader = wait_for(processes.leader, "a scheduler leads")
                started = time.perf_counter()
                processes.kill(leader)
                client.submit(nothing, 0).result(60)
                gaps.append(time.perf_counter() - started)
                processes.start(leader)
                processes.wait_until_ready(leader)
    return {
        "kills": len(gaps),
        "gap_min_s": min(gaps),
        "gap_p50_s": statistics.median(gaps),
        "gap_p90_s": percentile(gaps, 0.9),
        "gap_p99_s": percentile(gaps, 0.99),
        "availability": availability(gaps),
    }


SECTIONS = {"speed": speed, "size": size, "recovery": recovery, "failover": failover}
