"""`python -m benchmarks`: run all measurements with every engine, and print the ratios.

Each engine runs in a separate process. The engines take turns in each round, so that changes in the speed of
the machine affect all of them. The figures are the medians of all rounds.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

from . import accounting, backends, chunks, engines, measurements, report
from .children import result_of
from .rows import report_failure

#: These measurements run as separate programs. The memory of the first one is measured from outside.
CHUNKS, BACKENDS = "chunks", "backends"
#: The time to the first result, and the memory of the idle cluster.
START = "start"
IN_ONE_PROCESS = {START, *measurements.ALL}

#: `own` represents typical user code: a function of the main module that uses a helper and a constant.
STEP = 1


def moved(value: int) -> int:
    """A helper function of `own`."""
    return value + STEP


def own(value: int) -> int:
    """A function of the main module."""
    return moved(value) - STEP


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("--engines", default=",".join(engines.NAMES))
    everything = ",".join([START, *measurements.ALL, CHUNKS, BACKENDS])
    parser.add_argument("--only", default=everything, help="measurements, by name")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--slots", type=int, default=os.cpu_count() or 2)
    parser.add_argument("--json", type=Path, help="keep all rounds in this file")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    options = parser.parse_args()
    wanted = options.only.split(",")
    if unknown := set(wanted) - set(everything.split(",")):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; the measurements are {everything}")
    if options.child:
        print("RESULT " + json.dumps(measure(options.child, options.slots, wanted)))
        return
    names = options.engines.split(",")
    results: dict[str, list[dict[str, float]]] = {name: [] for name in names}
    for turn in range(options.rounds):
        for name in names:
            print(f"round {turn + 1}/{options.rounds}: {name}", file=sys.stderr)
            figures = in_a_process(name, options) if IN_ONE_PROCESS & set(wanted) else {}
            if CHUNKS in wanted and name in chunks.ENGINES:
                figures |= over_chunks(name, options.slots)
            if BACKENDS in wanted and name in backends.ADDRESSES and turn == 0:
                # Once is enough, because the two clients take turns in the program itself.
                figures |= as_a_backend(name, options.slots)
            results[name].append(figures)
    for row in report.rows({name: report.combine(runs) for name, runs in results.items()}):
        row.report()
    if options.json:
        options.json.write_text(json.dumps(results, indent=1) + "\n")


def measure(name: str, slots: int, wanted: list[str]) -> dict[str, float]:
    engine, at_start = measurements.start(lambda: engines.load(name, slots))
    figures: dict[str, float] = {}
    try:
        for measurement in wanted:
            figures |= at_start if measurement == START else measurements.ALL[measurement](engine)
    finally:
        engine.stop()
    return figures


def in_a_process(name: str, options: argparse.Namespace) -> dict[str, float]:
    command = ["benchmarks", "--child", name, "--slots", str(options.slots)]
    command += ["--only", ",".join(key for key in options.only.split(",") if key in IN_ONE_PROCESS)]
    return result_of(command)


def as_a_backend(name: str, slots: int) -> dict[str, float]:
    """Compare an engine's own client with Isthmus in front of the engine."""
    return result_of(["benchmarks.backends", name, str(slots)])


def over_chunks(name: str, slots: int) -> dict[str, float]:
    """Time and memory of a Dask program with large chunks, with and without Dask's fusion of steps."""
    figures = {}
    for flags, key in (([], "chunks"), (["--as-written"], "moved_chunks")):
        command = [sys.executable, "-m", "benchmarks.chunks", name, str(slots), *flags]
        try:
            output, most = accounting.watched(command, timeout=300)
        except subprocess.CalledProcessError as error:
            report_failure(f"{name}: {error}")
            continue
        figures[f"{key}_s"] = float(output.split("RESULT ")[1].split()[0])
        figures[f"{key}_mb"] = most / 1e6
    return figures


if __name__ == "__main__":
    main()
