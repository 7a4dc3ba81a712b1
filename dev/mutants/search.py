"""Decides which mutant gets which seeds next.

A *lane* is one mutant in one simulated world. The lane that has had the least time goes on. So a short search
reaches every mutant, and a world with cheap seeds gets more of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

#: The world of `isthmus simulate` without a flag.
FIRST_WORLD = ""
#: The worlds that run a file, by the first pattern that matches its path. The one that is made for it leads.
WORLDS = {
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
        FIRST_WORLD,
        "objects",
    ],
    r".*/SchedulerLink\.swift": ["objects", "failover", FIRST_WORLD],
    r"Sources/Worker/WorkerCore/|.*/Backends/": [FIRST_WORLD],
    r"": [FIRST_WORLD, "failover", "objects"],
}
#: The time of a world that does not lead counts so many times.
SIDE_WORLD_WEIGHT = 5
#: How many seeds of a world take about a second.
SEEDS_PER_TURN = {FIRST_WORLD: 5, "failover": 40, "objects": 100, "journal": 2_000}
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
    world: str
    weight: int
    batches: Iterator[Seeds]
    seconds: float = 0
    is_busy: bool = False


def worlds(files: list[str]) -> list[str]:
    """The worlds that run any of these files."""
    lists = [next(some for path, some in WORLDS.items() if re.match(path, file)) for file in files]
    return [*dict.fromkeys(world for some in lists for world in some)]


def batches(world: str) -> Iterator[Seeds]:
    size = SEEDS_PER_TURN[world]
    for done in range(0, SEEDS_MAX, size):
        # The journal has neither nodes nor levels of faults.
        for nodes, faults, share in LEVELS[:1] if world == "journal" else LEVELS:
            first, end = int(done * share), int((done + size) * share)
            if end > first:
                yield Seeds(first + 1, end - first, nodes, faults)


class Search:
    """The lanes of the mutants that are not found yet. It is not thread-safe."""

    def __init__(self, mutants: dict[str, list[str]]) -> None:
        self.lanes = [
            Lane(mutant, world, SIDE_WORLD_WEIGHT if place else 1, batches(world))
            for mutant, some in mutants.items()
            for place, world in enumerate(some)
        ]

    def take(self) -> tuple[Lane, Seeds] | None:
        """The next seeds to play; None if all lanes are busy or have ended."""
        free = [lane for lane in self.lanes if not lane.is_busy]
        # The turn that a lane is about to get counts too, so that the leading worlds begin.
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
