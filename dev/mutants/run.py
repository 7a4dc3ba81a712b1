"""Check that the simulator and the unit tests find the bugs in Tests/Mutants.

All mutants are built into one program. The simulator first plays the seeds that found them before. Then those
that are left share the time, until each has led to a broken guarantee, a trap or an endless loop; see
`search.py`. What the simulator does not find is left to the unit tests. A row for each mutant is written to
Tests/Mutants/README.md. The program fails if a bug is not found at all, if the simulator finds too few of
them, or if a patch does not fit the sources.

Each mutant gets up to 10,000 seeds of the workloads that run its code, within 30 minutes for all
(`--minutes`). The simulator has to find 85 % of them, and a seed must not also fail without its mutant.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from build import ROOT, TESTS, build
from schemata import fitting
from search import TASKS, Search, Seeds, workloads
from table import Row, commit, read_rows, write_rows

#: Seeds usually take a few seconds. What takes longer is in an endless loop, which also reveals the mutant.
SEEDS_CPU_SECONDS_MAX = 60
TESTS_CPU_SECONDS_MAX = 300
BYTES_MAX = 4 << 30
SIMULATOR_SHARE = 0.85
NOBODY = "**nobody**"
#: The run that found a mutant, as `Programs.play` writes it.
RUN = re.compile(r"seed (\d+), (\d+) nodes, (\w+)(?:, (\w+))?")
#: For `--sample`: bugs in different modules that nearly every seed reveals, whatever else has changed.
SAMPLE = [
    "kept-not-sent-on-return",
    "new-process-knows",
    "next-commit-confirmed-too",
    "value-forgotten-early",
]
SAMPLE_SEEDS = Seeds(1, 20, 5, "heavy")


@dataclass
class Found:
    by: str
    seen: str


class Programs:
    """The simulator and the unit tests, which contain all mutants."""

    def __init__(self, patches: list[Path], *, is_sample: bool = False) -> None:
        self.patches = {patch.stem: patch for patch in patches}
        self.simulator, self.tests = build(patches, is_sample=is_sample)
        self._sound: set[str] = set()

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

    def files(self, mutant: str) -> list[str]:
        return re.findall(r"^\+\+\+ b/(.*)$", self.patches[mutant].read_text(), re.MULTILINE)

    def play(self, seeds: Seeds, mutant: str, workload: str) -> Found | None:
        numbers = [str(seeds.first), str(seeds.count), str(seeds.nodes)]
        command = [str(self.simulator), *numbers, seeds.faults, workload]
        done = self._run(mutant, SEEDS_CPU_SECONDS_MAX, command)
        if done.returncode == 0:
            return None
        seed = re.findall(r"^seed (\d+)$", done.stdout, re.MULTILINE)[-1]
        run = f"seed {seed}, {seeds.nodes} nodes, {seeds.faults}, {workload}"
        # A seed that fails anyway would seem to find every mutant.
        if mutant and run not in self._sound:
            if self.play(Seeds(int(seed), 1, seeds.nodes, seeds.faults), "", workload):
                sys.exit(f"{run} fails without any mutant")
            self._sound.add(run)
        return Found(run, what_was_seen(done))

    def test(self, mutant: str) -> Found | None:
        """Run the unit tests of the changed modules."""
        command = [str(self.tests), "--testing-library", "swift-testing", "--no-parallel"]
        if mutant:
            modules = {Path(file).parts[2] for file in self.files(mutant)}
            targets = [target for target, tested in TESTS.items() if tested & modules]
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
        self.left = [*names]
        self.jobs = jobs
        self.rows = read_rows()
        self.commit = commit()

    def look(self, attempt: Callable[[str], Found | None]) -> None:
        """Make this attempt with each mutant that is left."""
        names = [*self.left]
        with ThreadPoolExecutor(self.jobs) as pool:
            for name, found in zip(names, pool.map(attempt, names), strict=True):
                if found:
                    self.note(name, found)

    def search(self, programs: Programs, seconds: float) -> None:
        """Play new seeds with the mutants that are left."""
        search = Search({name: self.workloads(programs.files(name), name) for name in self.left})
        end, lock = time.monotonic() + seconds, threading.Lock()

        def work() -> None:
            while (begun := time.monotonic()) < end:
                with lock:
                    turn = search.take()
                if turn is None:
                    return
                lane, seeds = turn
                found = programs.play(seeds, lane.mutant, lane.workload)
                with lock:
                    search.give_back(lane, time.monotonic() - begun)
                    if found and lane.mutant in self.left:
                        search.stop(lane.mutant)
                        self.note(lane.mutant, found)

        with ThreadPoolExecutor(self.jobs) as pool:
            for job in [pool.submit(work) for _ in range(self.jobs)]:
                job.result()

    def workloads(self, files: list[str], name: str) -> list[str]:
        """The workloads of these files. The one that found the mutant last leads, and gets the most time."""
        run = self._earlier_run(name)
        earlier = [run[4] or TASKS] if run else []
        return [*dict.fromkeys(earlier + workloads(files))]

    def note(self, name: str, found: Found) -> None:
        self.left.remove(name)
        by = found.by
        # The seed may find it again, for example when the change that has altered its run is taken back.
        if not RUN.match(by) and (earlier := self._earlier_run(name)):
            by += f" (earlier: {earlier[0]})"
        self.rows[name] = Row(name, by, found.seen, self.commit)
        print(self.rows[name], flush=True)
        write_rows(self.rows)

    def repeat(self, programs: Programs, name: str) -> Found | None:
        """Play the seed that found the mutant last."""
        run = self._earlier_run(name)
        if run is None:
            return None
        return programs.play(Seeds(int(run[1]), 1, int(run[2]), run[3]), name, run[4] or TASKS)

    def _earlier_run(self, name: str) -> re.Match[str] | None:
        return RUN.search(self.rows[name].found_by) if name in self.rows else None


def check_sample(patches: list[Path]) -> int:
    """Play the first seeds with a few mutants. It does not change the table."""
    if not patches:
        return 0
    programs = Programs(patches, is_sample=True)
    missed = 0
    for name in programs.patches:
        found = programs.play(SAMPLE_SEEDS, name, workloads(programs.files(name))[0])
        print(f"{name}: {found.by}: {found.seen}" if found else f"{name}: not found", flush=True)
        missed += found is None
    return 1 if missed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="mutants to test (default: all)")
    parser.add_argument("--minutes", type=float, default=30, help="time for the simulator")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="number of parallel processes")
    parser.add_argument("--sample", action="store_true", help="the short run of `make test-samples`")
    arguments = parser.parse_args()
    every = {patch.stem: patch for patch in sorted((ROOT / "Tests/Mutants").glob("*.patch"))}
    if unknown := [name for name in arguments.names if name not in every]:
        parser.error(f"Tests/Mutants has no patch for: {', '.join(unknown)}")
    patches, stale = fitting(ROOT, [every[name] for name in (SAMPLE if arguments.sample else every)])
    for problem in stale:
        print(f"left out: {problem}", file=sys.stderr)
    if arguments.sample:
        return check_sample(patches)
    programs = Programs(patches)
    error = (
        programs.play(Seeds(1, 40, 5, "heavy"), "", TASKS)
        or programs.play(Seeds(1, 40, 5, "heavy"), "", "objects")
        or programs.play(Seeds(1, 40, 5, "heavy"), "", "failover")
        or programs.play(Seeds(1, 40, 5, "heavy"), "", "actors")
        or programs.play(Seeds(1, 200, 5, "heavy"), "", "journal")
        or programs.test("")
    )
    if error:
        print(f"an error is found without any mutant: {error.by}: {error.seen}", file=sys.stderr)
        return 1
    hunt = Hunt([name for name in arguments.names or every if name in programs.patches], arguments.jobs)
    hunt.rows = {name: row for name, row in hunt.rows.items() if name in every}
    hunt.look(partial(hunt.repeat, programs))
    hunt.search(programs, arguments.minutes * 60)
    hunt.look(programs.test)
    missed = [*hunt.left]
    for name in missed:
        hunt.note(name, Found(NOBODY, ""))
    simulated = sum(row.found_by.startswith("seed") for row in hunt.rows.values())
    print(f"{len(hunt.rows)} mutants: the simulator finds {simulated}; not found at all: {missed or 'none'}")
    if stale:
        print(f"{len(stale)} patches were left out. Update them:", *stale, sep="\n")
    return 1 if missed or stale or simulated < SIMULATOR_SHARE * len(hunt.rows) else 0


if __name__ == "__main__":
    sys.exit(main())
