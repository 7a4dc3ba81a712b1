"""`python -m benchmarks.soak`: run tasks on a durable cluster under random faults, and check the outcomes.

It fails if a task is lost, unexpected or committed twice, or if a process crashes or hangs. The logs are kept
then. Goals of speed are marked, but do not make it fail.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import secrets
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from . import checker, hosts
from .cluster import Processes
from .run import HOSTS, Soak


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.soak", description=__doc__)
    parser.add_argument("--seconds", type=float, default=300, help="the time in which faults begin")
    parser.add_argument("--tasks", type=int, default=100_000, help="they are spread over that time")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(1_000_000), help="selects the faults")
    parser.add_argument(
        "--fault-seconds", type=float, default=8, help="the longest fault; a worker's lease is 5 s"
    )
    parser.add_argument("--no-network", action="store_true", help="no namespaces, so no network faults")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a good run too")
    options = parser.parse_args()
    # Debian has nft there, and gives only root this folder.
    os.environ["PATH"] += ":/usr/sbin"
    # The processes have to be stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    folder = Path(tempfile.mkdtemp(prefix="isthmus-soak-"))
    print(f"seed {options.seed}, {options.seconds:g} s, logs in {folder}", flush=True)
    with contextlib.ExitStack() as stack:
        processes = Processes(folder, {} if options.no_network else stack.enter_context(hosts.network(HOSTS)))
        stack.enter_context(processes)
        Soak(processes, options.seed, options.seconds, options.tasks).run(options.fault_seconds)
    if not checker.judge(folder):
        sys.exit(f"A safety goal was missed. The logs stay in {folder}.")
    if not options.keep:
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
