"""Make seeded calls on real clusters whose processes are paused, and audit their order, runs and outcomes.

Each round has a cluster of its own, and the seed after that of the last one. The first round that breaks a
promise ends the run, and its logs are kept. A run also fails if it cannot reach a path that it is to test.
"""

from __future__ import annotations

import argparse
import itertools
import secrets
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from ..records import read_all
from . import audit, paths, plan, run

COMMAND = "python -m benchmarks.soak.calls"
#: Enough for each kind of cluster.
ROUNDS_MIN = 3
#: Which paths a round reaches depends on timing. On a busy machine, it may take further rounds to reach all.
ROUNDS_FOR_PATHS_MAX = 12
#: For each promise. One bug may break it for hundreds of calls.
HISTORIES_SHOWN_MAX = 3


def play_round(seed: int) -> Counter[str]:
    """Returns the paths that it reached. Exits if it broke a promise."""
    drawn, began = plan.draw(seed), time.monotonic()
    folder = Path(tempfile.mkdtemp(prefix="isthmus-calls-"))
    print(drawn, end="", flush=True)
    run.play(drawn, folder)
    records = read_all(folder)
    calls = sum(record["event"] == "submitted" for record in records)
    print(f"; {calls:,} calls in {time.monotonic() - began:.1f} s", flush=True)
    counts: Counter[str] = Counter()
    for violation in audit.audit(records):
        counts[violation.promise] += 1
        if counts[violation.promise] <= HISTORIES_SHOWN_MAX:
            print(audit.describe(violation, records))
    if counts:
        summary = "".join(f"{count:5} x {promise.splitlines()[0]}\n" for promise, count in counts.items())
        sys.exit(
            f"{summary}The round with the seed {seed} failed, and its logs stay in {folder}.\n"
            f"This repeats its calls and pauses, but not their timing: {COMMAND} --seed {seed} --repeat 10"
        )
    shutil.rmtree(folder)
    return paths.reached(records)


def explore(first: int, seconds: float) -> None:
    end = time.monotonic() + seconds
    counts: Counter[str] = Counter()
    for rounds in itertools.count(1):
        counts += play_round(first + rounds - 1)
        missing = [path for path in paths.REQUIRED if not counts[path]]
        if time.monotonic() >= end and rounds >= (ROUNDS_FOR_PATHS_MAX if missing else ROUNDS_MIN):
            break
    for path, count in sorted(counts.items()):
        print(f"{count:9,}  {path}")
    if missing:
        sys.exit(f"`{COMMAND} --seed {first} --seconds {seconds:g}` did not reach: {'; '.join(missing)}")
    print(f"{rounds} rounds kept all promises, and reached all paths.")


def main() -> None:
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    parser.add_argument(
        "--seed", type=int, default=secrets.randbelow(1_000_000), help="that of the first round"
    )
    parser.add_argument("--seconds", type=float, default=300, help="the time in which further rounds begin")
    parser.add_argument("--repeat", type=int, metavar="N", help="play only the round of the seed, N times")
    options = parser.parse_args()
    # The processes have to be stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if options.repeat is None:
        explore(options.seed, options.seconds)
    else:
        for _ in range(options.repeat):
            play_round(options.seed)


if __name__ == "__main__":
    main()
