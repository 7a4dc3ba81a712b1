"""`python -m benchmarks.durability`: measure what a store costs, and how long recovery and failover take."""

from __future__ import annotations

import argparse
import logging
import shutil
import sys
import tempfile
import time
from pathlib import Path

from . import report
from .measurements import SECTIONS


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.durability", description=__doc__)
    parser.add_argument("--only", default=",".join(SECTIONS), help="some of: %(default)s")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the numbers of tasks and kills")
    parser.add_argument("--disk", default="/var/tmp", help="a folder on the disk to use; default %(default)s")
    options = parser.parse_args()
    wanted = options.only.split(",")
    if unknown := set(wanted) - SECTIONS.keys():
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    # The client warns after each kill of a leader.
    logging.getLogger("isthmus").setLevel(logging.ERROR)
    for name in wanted:
        folder, started = Path(tempfile.mkdtemp(prefix="isthmus-", dir=options.disk)), time.perf_counter()
        try:
            figures = SECTIONS[name](folder, options.scale)
        except Exception:
            print(f"{name} failed; its logs are in {folder}")
            raise
        shutil.rmtree(folder)
        print(f"{name} took {time.perf_counter() - started:.0f} s", file=sys.stderr)
        for row in report.SECTIONS[name](figures):
            row.report()


if __name__ == "__main__":
    main()
