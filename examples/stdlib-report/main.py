"""Measure the running interpreter's standard library with one graph of Python and Swift tasks.

Python parses every source file, and Swift lexes it. A final task combines the results into a report. The
report is computed three times: by a graph submitted from Python, by the same graph submitted from Swift, and
without a cluster. All three reports must be equal.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import sysconfig
import time
from concurrent.futures import Future, as_completed
from pathlib import Path
from typing import Any

from rendering import page, progress_bar, table
from stdlib_measure import join, measure

from isthmus import Client, swift

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
Report = dict[str, Any]


def source_files(limit: int | None) -> list[str]:
    """The source files of the standard library in a fixed order, without its tests and installed packages."""
    library = Path(sysconfig.get_path("stdlib"))
    left_out = {"site-packages", "test"}
    files = sorted(
        str(path) for path in library.rglob("*.py") if left_out.isdisjoint(path.relative_to(library).parts)
    )
    return files[:limit]


def submit_graph(client: Client, files: list[str]) -> tuple[Future[Report], list[Future[Any]]]:
    """Submit two tasks per file and one that combines their results, which stay on the cluster."""
    measures = [client.submit(measure, path) for path in files]
    lexicals: list[Future[Any]] = [client.submit(swift("lexical"), path) for path in files]
    return client.submit(join, measures, lexicals), [*measures, *lexicals]


def from_python(client: Client, files: list[str]) -> tuple[Report, float]:
    started = time.perf_counter()
    report, parts = submit_graph(client, files)
    everything = [*parts, report]
    show = sys.stdout.isatty()
    for done, _ in enumerate(as_completed(everything), 1):
        if show and (done % 20 == 0 or done == len(everything)):
            elapsed = time.perf_counter() - started
            print("\r" + progress_bar(done, len(everything), elapsed), end="", flush=True)
    seconds = time.perf_counter() - started
    print(("\r" if show else "") + progress_bar(len(everything), len(everything), seconds))
    return report.result(), seconds


def from_swift(program: Path, address: str, files: list[str]) -> tuple[Report, float]:
    """The same graph, submitted by a Swift client to the same cluster."""
    started = time.perf_counter()
    return run_swift([str(program), "report", "--connect", address], files), time.perf_counter() - started


def without_a_cluster(program: Path, files: list[str]) -> tuple[Report, float]:
    """Compute the report locally: this process parses and joins, and a Swift process lexes."""
    started = time.perf_counter()
    lexicals = run_swift([str(program), "lexical"], files)
    report = join([measure(path) for path in files], lexicals)
    return report, time.perf_counter() - started


def run_swift(command: list[str], files: list[str]) -> Any:
    done = subprocess.run(
        command, input="\n".join(files), stdout=subprocess.PIPE, text=True, check=False, cwd=HERE
    )
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)} ended with {done.returncode}")
    return json.loads(done.stdout)


def plain(report: Report) -> Any:
    """The report after a round trip through JSON, which turns tuples into lists."""
    return json.loads(json.dumps(report))


def arguments() -> argparse.Namespace:
    optimised = ROOT / ".build/release/DemoFunctions"
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--slots", type=int, default=None, help="slots of the cluster (default: all cores)")
    parser.add_argument("--files", type=int, default=None, help="measure only the first N files")
    parser.add_argument("--html", type=Path, default=ROOT / ".build" / "stdlib-report.html")
    parser.add_argument(
        "--program",
        type=lambda text: Path(text).absolute(),
        default=optimised if optimised.exists() else ROOT / ".build/quick/debug/DemoFunctions",
        help="the Swift executable that registers `lexical`",
    )
    return parser.parse_args()


def main() -> None:
    options = arguments()
    files = source_files(options.files)
    with Client(slots=options.slots, swift=options.program) as client:
        print(f"A first task: pow(2, 10) = {client.submit(pow, 2, 10).result()}\n", flush=True)
        print(f"{len(files):,} files of Python {sys.version.split()[0]}'s standard library\n")
        print("submitted from Python, as one graph")
        report, python_seconds = from_python(client, files)
        print("submitted from Swift, the same graph on the same cluster")
        swift_report, swift_seconds = from_swift(options.program, client.address, files)
        print(f"  {swift_seconds:.1f} s")
    print("computed without a cluster")
    plain_report, plain_seconds = without_a_cluster(options.program, files)
    print(f"  {plain_seconds:.1f} s\n")
    for name, other in (("Swift", swift_report), ("the plain run", plain_report)):
        if plain(other) != plain(report):
            sys.exit(f"The report from {name} differs from Python's.")
    print(table(report))
    facts = {
        "submitted from Python": f"{python_seconds:.1f} s, {2 * len(files) + 1:,} tasks",
        "submitted from Swift": f"{swift_seconds:.1f} s",
        "without a cluster": f"{plain_seconds:.1f} s",
        "interpreter": sys.version.split()[0],
    }
    options.html.parent.mkdir(parents=True, exist_ok=True)
    options.html.write_text(page(report, facts))
    print(f"\nThe three reports are equal. With a chart: {options.html}")


if __name__ == "__main__":
    main()
