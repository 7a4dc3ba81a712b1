"""Run short Swift programs that create, use, cancel, drop and close handles in the order of a seed.

Each program has to exit with 0, and to leave no process. Tests/Support/RandomPrograms is their source.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import re
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

COMMAND = "python -m benchmarks.soak.programs"
BUILD = Path(__file__).resolve().parents[2] / ".build/release"
#: A program takes a few seconds, so one that takes this long hangs.
PROGRAM_SECONDS_MAX = 120
#: The cluster of a program that exits without closing its client notices that, and then ends.
CLUSTER_END_SECONDS_MAX = 45


class ProgramError(Exception):
    """A program has crashed, hung, got a wrong answer, or left a process."""


def _processes_with(variable: str) -> list[int]:
    """The processes that have inherited this variable, whoever their parent is now."""
    found = []
    for file in Path("/proc").glob("[0-9]*/environ"):
        # The process may end meanwhile, or belong to another user.
        with contextlib.suppress(OSError):
            if variable.encode() in file.read_bytes().split(b"\0"):
                found.append(int(file.parent.name))
    return found


def _end_survivors(variable: str) -> list[int]:
    """Waits for the processes of a program, and then kills and returns those that are left."""
    deadline = time.monotonic() + CLUSTER_END_SECONDS_MAX
    while (left := _processes_with(variable)) and time.monotonic() < deadline:
        time.sleep(0.05)
    for process in left:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGKILL)
    return left


def play(seed: int, program: Path, binary: Path) -> Counter[str]:
    """Returns how often each kind of step has succeeded, such as `use pool`."""
    mark = secrets.token_hex(8)
    variables = {"ISTHMUS_BINARY": str(binary), "ISTHMUS_PYTHON": sys.executable, "RANDOM_PROGRAM": mark}
    # A process that is left would keep a pipe open.
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        try:
            status = subprocess.run(
                [program, str(seed)], env=os.environ | variables, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, timeout=PROGRAM_SECONDS_MAX, check=False,
            ).returncode  # fmt: skip
            problem = f"has exited with {status}" if status != 0 else None
        except subprocess.TimeoutExpired:
            problem = f"has not ended within {PROGRAM_SECONDS_MAX} s"
        left = _end_survivors(f"RANDOM_PROGRAM={mark}")
        log.seek(0)
        output = log.read()
    if not problem and left:
        problem = f"has left the processes {left}"
    if not problem and ("ended" not in output.splitlines() or "CONTINUATION MISUSE" in output):
        problem = "has not reached its end, or has lost a continuation"
    if problem:
        raise ProgramError(
            f"{output}\nThe program with the seed {seed} {problem}.\n"
            f"This repeats its steps, but not their timing: {COMMAND} --seed {seed} --repeat 20"
        )
    return Counter(re.findall(r"^\d+ done: (.*)", output, re.MULTILINE))


def main() -> None:
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    parser.add_argument(
        "--seed", type=int, default=secrets.randbelow(1_000_000), help="that of the first one"
    )
    parser.add_argument("--seconds", type=float, default=300, help="the time in which further programs begin")
    parser.add_argument("--repeat", type=int, metavar="N", help="run only the program of the seed, N times")
    parser.add_argument("--program", type=Path, default=BUILD / "RandomPrograms", help="another build of it")
    options = parser.parse_args()
    binary = Path(os.environ.get("ISTHMUS_BINARY", BUILD / "isthmus"))
    end = time.monotonic() + options.seconds
    seeds = itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(options.seed))
    programs = 0
    steps = 0
    for seed in seeds if options.repeat is None else [options.seed] * options.repeat:
        try:
            steps += play(seed, options.program, binary).total()
        except ProgramError as error:
            sys.exit(str(error))
        programs += 1
    print(f"{programs} programs from the seed {options.seed} on have ended rightly, after {steps} steps.")


if __name__ == "__main__":
    main()
