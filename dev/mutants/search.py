"""Decides which mutant gets which seeds next.

A *lane* is one mutant under one workload of the simulator. The lane that has had the least time goes on. So a
short search reaches every mutant, and a workload with cheap seeds gets more of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

#: The workload of `isthmus simulate` without a flag.
TASKS = "tasks"
#: The workloads that run a file, by the first pattern that matches its path. The first one leads.
WORKLOADS = {
    r"Sources/Storage/(ObjectCore|ObjectStore)/": ["objects"],
    r"Sources/\w+/\w+/Objects/|.*/(Lineage|Recomputation|Uploads)\.swift": ["objects"],
    r"Sources/Storage/StateStore/Journal/": ["journal"],
    r"Sources/Storage/StateStore/|.*/AttachedTasks\.swift": ["failover"],
    r".*/SchedulerServer/\w+/(ChunkSender|ClientValues|Lineages|ObjectTables|Staging|StoreTraffic|Tickets)": [
        "objects"
    ],
    r".*/SchedulerCore/Facts/|.*/SchedulerServer/(State|Recovery)/|.*/SchedulerServer/\w+/"
    r"(Batch|JobTasks|Leadership|LeftSessions|Recorder|ReturningWorkers|Sessions|SnapshotOptions)": [
        "failover",
        TASKS,
        "objects",
    ],
    r".*/SchedulerLink\.swift": ["objects", "failover", TASKS],
    r".*/SchedulerCore/Sharing/|.*/(Direct\w+|Guests)\.swift": ["actors"],
    r"Sources/Worker/WorkerCore/|Sources/Transport/|.*/Backends/": [TASKS],
    r"": [TASKS, "failover", "objects", "actors"],
}
#: The time of a workload that does not lead counts so many times.
SIDE_WORKLOAD_WEIGHT = 5
#: How many seeds of a workload take about a second.
SEEDS_PER_TURN = {TASKS: 5, "failover": 10, "objects": 20, "actors": 10, "journal": 2_000}
SEEDS_MAX = 10_000
#: Nodes, faults, and the share of the seeds.
LEVELS = [(5, "heavy", 1.0), (8, "heavy", 0.5), (5, "none", 0.25), (8, "none", 0.25), (100, "heavy", 0.005)]


@dataclass
class Seeds:
    first: int
    count: int
    nodes: int
    faults: str


@dataclass
class Lane:
    mutant: str
    workload: str
    weight: int
    batches: Iterator[Seeds]
    seconds: float = 0
    is_busy: bool = False


def workloads(files: list[str]) -> list[str]:
    """The workloads that run any of these files."""
    lists = [next(some for path, some in WORKLOADS.items() if re.match(path, file)) for file in files]
    return [*dict.fromkeys(workload for some in lists for workload in some)]


def batches(workload: str) -> Iterator[Seeds]:
    size = SEEDS_PER_TURN[workload]
    for done in range(0, SEEDS_MAX, size):
        # The journal has neither nodes nor levels of faults.
        for nodes, faults, share in LEVELS[:1] if workload == "journal" else LEVELS:
            first, end = int(done * share), int((done + size) * share)
            if end > first:
                yield Seeds(first + 1, end - first, nodes, faults)


class Search:
    """The lanes of the mutants that are not found yet. It is not thread-safe."""

    def __init__(self, mutants: dict[str, list[str]]) -> None:
        self.lanes = [
            Lane(mutant, workload, SIDE_WORKLOAD_WEIGHT if place else 1, batches(workload))
            for mutant, some in mutants.items()
            for place, workload in enumerate(some)
        ]

    def take(self) -> tuple[Lane, Seeds] | None:
        """The next seeds to play; None if all lanes are busy or have ended."""
        free = [lane for lane in self.lanes if not lane.is_busy]
        # The turn that a lane is about to get counts too, so that the leading workloads begin.
        for lane in sorted(free, key=lambda lane: (lane.seconds + 1) * lane.weight):
            if seeds := next(lane.batches, None):
                lane.is_busy = True
                return lane, seeds
        return None

    def give_back(self, lane: Lane, seconds: float) -> None:
        lane.is_busy = False
        lane.seconds += seconds

    def stop(self, mutant: str) -> None:
        self.lanes = [lane for lane in self.lanes if lane.mutant != mutant]
