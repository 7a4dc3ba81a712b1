"""Check that the simulator and the unit tests find the bugs in Tests/Mutants.

All mutants are built into one program. The simulator runs more and more seeds with those that are left, until
each has led to a broken guarantee, a trap or an endless loop, or the time is up. What it does not find is
left to the unit tests. A row for each mutant is written to docs/testing.md. The program fails if a bug is not
found at all, or if the simulator finds too few of them. Each mutant runs in the simulated worlds that have
its code; see `WORLDS`.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from build import ROOT, TESTS, build
from table import Row, commit, read_rows, write_rows

#: Each of these numbers of seeds is completed with all mutants before the next one.
STAGES = [20, 60, 200, 600, 2_000, 10_000]
#: Nodes, faults, and the share of the seeds.
LEVELS = [(5, "heavy", 1.0), (8, "heavy", 1.0), (5, "none", 0.5), (8, "none", 0.5), (100, "heavy", 0.005)]
#: Seeds usually take a few seconds. What takes longer is in an endless loop, which also reveals the mutant.
SEEDS_CPU_SECONDS_MAX = 60
TESTS_CPU_SECONDS_MAX = 300
BYTES_MAX = 4 << 30
SIMULATOR_SHARE = 0.85
NOBODY = "**nobody**"
#: The world of `isthmus simulate` without a flag.
FIRST_WORLD = ""
#: The worlds that run a file, by the first pattern that matches its path.
WORLDS = {
    r"Sources/(ObjectCore|ObjectStore|\w+/Objects)/|.*/(Lineage|Recomputation)\.swift": ["objects"],
    r"Sources/StateStore/Journal/": ["journal"],
    r"Sources/(StateStore|SchedulerServer/Batches)/|.*/(Adoption|AttachedTasks)\.swift": ["failover"],
    r"Sources/(SchedulerServer/State|SchedulerCore/Facts)/": ["failover", FIRST_WORLD],
    r"": [FIRST_WORLD],
}


@dataclass
class Seeds:
    first: int
    count: int
    nodes: int
    faults: str


def batches() -> Iterator[Seeds]:
    done = 0
    for stage in STAGES:
        for nodes, faults, share in LEVELS:
            size = max(1, 200 // nodes)
            for first in range(int(done * share), int(stage * share), size):
                yield Seeds(first + 1, min(size, int(stage * share) - first), nodes, faults)
        done = stage


@dataclass
class Found:
    by: str
    seen: str


class Programs:
    """The simulator and the unit tests, which contain all mutants."""

    def __init__(self, patches: list[Path]) -> None:
        self.patches = {patch.stem: patch for patch in patches}
        self.simulator, self.tests = build(patches)

    def _run(self, mutant: str, seconds: int, command: list[str]) -> subprocess.CompletedProcess[str]:
        limits = ["prlimit", f"--cpu={seconds}:", f"--as={BYTES_MAX}"]
        number = [*self.patches].index(mutant) + 1 if mutant else 0
        return subprocess.run(
            limits + command,
            env=os.environ | {"MUTANT": str(number)},
            check=False,
            capture_output=True,
            text=True,
            errors="replace",
        )

    def _files(self, mutant: str) -> list[str]:
        return re.findall(r"^\+\+\+ b/(.*)$", self.patches[mutant].read_text(), re.MULTILINE)

    def simulate(self, seeds: Seeds, mutant: str) -> Found | None:
        """Run the seeds in the worlds that have the changed code."""
        files = self._files(mutant)
        worlds = next(some for path, some in WORLDS.items() if any(re.match(path, file) for file in files))
        return next(filter(None, (self.play(seeds, mutant, world) for world in worlds)), None)

    def play(self, seeds: Seeds, mutant: str, world: str) -> Found | None:
        numbers = [str(seeds.first), str(seeds.count), str(seeds.nodes)]
        command = [str(self.simulator), *numbers, seeds.faults, "quiet", *([f"--{world}"] if world else [])]
        done = self._run(mutant, SEEDS_CPU_SECONDS_MAX, command)
        if done.returncode == 0:
            return None
        seed = re.findall(r"^seed (\d+)$", done.stdout, re.MULTILINE)[-1]
        run = f"seed {seed}, {seeds.nodes} nodes, {seeds.faults}" + (f", {world}" if world else "")
        # A seed that fails anyway would seem to find every mutant.
        if mutant and self.play(Seeds(int(seed), 1, seeds.nodes, seeds.faults), "", world):
            sys.exit(f"{run} fails without any mutant")
        return Found(run, what_was_seen(done))

    def test(self, mutant: str) -> Found | None:
        """Run the unit tests of the changed modules."""
        command = [str(self.tests), "--testing-library", "swift-testing", "--no-parallel"]
        if mutant:
            targets = {f"{Path(file).parts[1]}Tests" for file in self._files(mutant)}.intersection(TESTS)
            # A filter that matches no test makes the program fail, as if it had found the mutant.
            if not targets:
                return None
            command += ["--filter", "|".join(targets)]
        done = self._run(mutant, TESTS_CPU_SECONDS_MAX, command)
        if done.returncode == 0:
            return None
        failed = re.search(r"Test (.*?) recorded an issue", done.stdout + done.stderr)
        return Found("a unit test", failed[1].strip('"') if failed else what_was_seen(done))


def what_was_seen(done: subprocess.CompletedProcess[str]) -> str:
    output = done.stdout + done.stderr
    for mark, words in (("broken promise: ", ""), ("Fatal error: ", "a core traps: ")):
        if mark in output:
            line = output.split(mark, 1)[1].splitlines()[0].replace("|", "/")
            return words + re.sub(r" \(task \S+\)$|(:|, and says) StoreReport\(.*", "", line)
    return "runs in circles" if done.returncode == -signal.SIGXCPU else "a core traps"


class Hunt:
    """Looks for mutants, and writes down what found them."""

    def __init__(self, names: list[str], jobs: int) -> None:
        self.left = names
        self.jobs = jobs
        self.rows = read_rows()
        self.commit = commit()

    def look(self, attempt: Callable[[str], Found | None]) -> None:
        """Make this attempt with each mutant that is left."""
        names, self.left = self.left, []
        with ThreadPoolExecutor(self.jobs) as pool:
            for name, found in zip(names, pool.map(attempt, names), strict=True):
                if found:
                    self.note(name, found)
                else:
                    self.left.append(name)

    def note(self, name: str, found: Found) -> None:
        self.rows[name] = Row(name, found.by, found.seen, self.commit)
        print(self.rows[name], flush=True)
        write_rows(self.rows)

    def repeat(self, programs: Programs, name: str) -> Found | None:
        """Play the seed that found the mutant last time."""
        earlier = self.rows[name].found_by if name in self.rows else ""
        match = re.match(r"seed (\d+), (\d+) nodes, (\w+)", earlier)
        return programs.simulate(Seeds(int(match[1]), 1, int(match[2]), match[3]), name) if match else None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="mutants to test (default: all)")
    parser.add_argument("--minutes", type=float, default=30, help="time for the simulator")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="number of parallel processes")
    arguments = parser.parse_args()
    programs = Programs(sorted((ROOT / "Tests/Mutants").glob("*.patch")))
    error = (
        programs.play(Seeds(1, 40, 5, "heavy"), "", FIRST_WORLD)
        or programs.play(Seeds(1, 200, 5, "heavy"), "", "objects")
        or programs.play(Seeds(1, 200, 5, "heavy"), "", "failover")
        or programs.play(Seeds(1, 200, 5, "heavy"), "", "journal")
        or programs.test("")
    )
    if error:
        print(f"an error is found without any mutant: {error.by}: {error.seen}", file=sys.stderr)
        return 1
    hunt = Hunt(arguments.names or [*programs.patches], arguments.jobs)
    hunt.rows = {name: row for name, row in hunt.rows.items() if name in programs.patches}
    hunt.look(partial(hunt.repeat, programs))
    end = time.monotonic() + arguments.minutes * 60
    for seeds in batches():
        if hunt.left and time.monotonic() < end:
            hunt.look(partial(programs.simulate, seeds))
    hunt.look(programs.test)
    for name in hunt.left:
        hunt.note(name, Found(NOBODY, ""))
    simulated = sum(row.found_by.startswith("seed") for row in hunt.rows.values())
    print(
        f"{len(hunt.rows)} mutants: the simulator finds {simulated}; not found at all: {hunt.left or 'none'}"
    )
    return 1 if hunt.left or simulated < SIMULATOR_SHARE * len(hunt.rows) else 0


if __name__ == "__main__":
    sys.exit(main())
