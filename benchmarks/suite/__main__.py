"""Run the benchmarks, record their results, and write them to the performance pages and the README.

The files are written after each part. A part that fails does not stop the others: the rows that it has
reported are recorded as incomplete, and without any it keeps its earlier ones.
"""

from __future__ import annotations

import argparse
import datetime as dt
import os
import signal
import sys
import time
from pathlib import Path

from . import pages, record
from .parts import PARTS, Part
from .running import run

ROOT = Path(__file__).resolve().parents[2]


def measure(parts: list[Part], root: Path, *, is_long: bool = False, is_dry: bool = False) -> list[str]:
    """Run the parts one after the other. Returns what has failed."""
    # A missing mark should not show only after minutes of measuring.
    pages.contents(root, record.read(root))
    load, began, failed = round(os.getloadavg()[0], 1), time.monotonic(), []
    for position, part in enumerate(parts, 1):
        print(f"\n== {part.name} ({position} of {len(parts)})", flush=True)
        commands, seconds = part.chosen(is_long=is_long)
        started = time.monotonic()
        rows, failures = run(commands, seconds, root)
        failed += [f"{part.name}: {failure}" for failure in failures]
        if rows and not is_dry:
            day = dt.datetime.now(tz=dt.timezone.utc).date().isoformat()
            result = record.Result(commands, day, record.machine(), load, not failures, rows)
            results = record.read(root) | {part.name: result}
            record.write(root, results)
            pages.write(root, results)
        took = f"{time.monotonic() - started:.0f} s; {(time.monotonic() - began) / 60:.1f} minutes so far"
        print(f"== {part.name} {'FAILED after' if failures else 'took'} {took}", flush=True)
    return failed


def show_parts() -> None:
    for part in PARTS:
        rare = " (only by name)" if part.needs_hardware else " (only by name, or with --long)"
        note = "" if part.is_usual else rare
        print(f"{part.name:16}{part.seconds:4} s  {part.title}{note}")
    print(f"A usual run takes about {sum(part.seconds for part in PARTS if part.is_usual) / 60:.0f} minutes.")


def main() -> None:
    parser = argparse.ArgumentParser(prog="dev/bench.sh", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help="measure and update only these")
    parser.add_argument("--long", action="store_true", help="all parts, with more rounds and larger sizes")
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--dry", action="store_true", help="print the figures, and change no file")
    only.add_argument("--rewrite", action="store_true", help="write the pages from the record, and end")
    only.add_argument("--list", action="store_true", help="list the parts with their durations, and end")
    options = parser.parse_args()
    known = {part.name: part for part in PARTS}
    if unknown := [name for name in options.parts if name not in known]:
        parser.error(f"unknown: {', '.join(unknown)}; the parts are {', '.join(known)}")
    if options.list:
        show_parts()
    elif options.rewrite:
        pages.write(ROOT, record.read(ROOT))
    else:
        # A part has a session of its own, so it ends with this program only if that unwinds.
        for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if (ending, signal.getsignal(ending)) != (signal.SIGHUP, signal.SIG_IGN):  # as under `nohup`
                signal.signal(ending, lambda *_: sys.exit("Stopped. The parts that have ended are recorded."))
        usual = [part for part in PARTS if part.is_usual or (options.long and not part.needs_hardware)]
        parts = [known[name] for name in options.parts] or usual
        if failed := measure(parts, ROOT, is_long=options.long, is_dry=options.dry):
            sys.exit("\n".join(["", "These failed:", *failed]))


if __name__ == "__main__":
    main()
