"""Runs Dask's own tests of arrays and data frames through `dask_get`, and those that fail on `distributed`.

It fails if a test passes only on `distributed`.

A whole run takes one to two hours. `--cases 1` runs one case of each test, a path chooses a file, and
`--results DIR` keeps the outcomes and continues from them. Tests marked `slow`, `network` or `gpu` are left
out, and some need `scipy` and `pytest-mock`. The tests of bags, `delayed` and diagnostics are in `make
test-long`.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import dask
import pytest
from sample import read

import isthmus

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
DASK = Path(dask.__file__).parent
#: With two processes, values have to pass from one to the other.
PROCESSES = 2
#: The slowest tests take a few seconds, so a test that takes this long hangs.
TEST_SECONDS = 120


def run_tests(paths: list[str], options: list[str], address: dict[str, str]) -> None:
    """Run pytest on these paths of Dask's package, with the cluster that `address` names."""
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "--tb=short",
        "--no-summary",
        "-W",
        "ignore::pytest.PytestUnknownMarkWarning",
    ]
    command += ["-p", "dask_on_a_cluster", "-p", "sample", "-p", "no:cacheprovider", "-c", os.devnull]
    command += ["--rootdir", str(DASK), "--confcutdir", str(DASK)]
    # Dask leaves out these marks by default. The files that are ignored start clusters of their own.
    command += ["-m", "not slow and not network and not gpu", "--ignore-glob", "*/test_distributed.py"]
    command += [f"--timeout={TEST_SECONDS}", *options, *(str(DASK / path) for path in paths)]
    plugins = [str(HERE), str(ROOT / "python/tests/support"), *filter(None, [os.environ.get("PYTHONPATH")])]
    # The names of some tests depend on the order of a set.
    environment = os.environ | address | {"PYTHONPATH": os.pathsep.join(plugins), "PYTHONHASHSEED": "0"}
    with tempfile.TemporaryDirectory() as folder:
        status = subprocess.run(command, cwd=folder, env=environment, check=False).returncode
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED):
        sys.exit(f"pytest has ended with status {status}.")


def failures(results: Path) -> list[str]:
    """The names of the tests that have failed."""
    return sorted(test for test, result in read(results).items() if result["outcome"] == "failed")


def report(own: Path, other: Path) -> bool:
    """Print the numbers and the failures. Returns whether `distributed` fails all of these too."""
    results, compared = read(own), read(other)
    counts = Counter(result["outcome"] for result in results.values())
    graphs = [result["graphs"] for result in results.values() if result["graphs"]]
    print(f"{len(results)} tests:", ", ".join(f"{count} {outcome}" for outcome, count in counts.items()))
    print(f"{len(graphs)} of them have computed {sum(graphs)} graphs on the cluster.")
    both = set(failures(other))
    for test in sorted(failures(own), key=lambda test: test not in both):
        there = compared[test]["outcome"] if test in compared else "not run"
        print(f"{test} (distributed: {there})\n    {results[test]['reason'].splitlines()[0][:200]}")
    return both.issuperset(failures(own))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("paths", nargs="*", default=["array", "dataframe"], help="in Dask's package")
    parser.add_argument("--cases", type=int, help="run at most so many parametrisations of each function")
    parser.add_argument("--results", type=Path, help="keep the results in this folder, and continue from it")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = (arguments.results or Path(temporary)).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        own, other = folder / "isthmus.jsonl", folder / "distributed.jsonl"
        share = [f"--cases={arguments.cases}"] if arguments.cases is not None else []
        with isthmus.Client(slots=PROCESSES) as client:
            run_tests(arguments.paths, [f"--results={own}", *share], {"ISTHMUS_TEST_ADDRESS": client.address})
        if files := sorted({test.partition("::")[0] for test in failures(own) if test not in read(other)}):
            from distributed import LocalCluster

            with LocalCluster(n_workers=PROCESSES, threads_per_worker=1, dashboard_address=None) as cluster:
                options = [f"--results={other}", f"--failed-in={own}"]
                run_tests(files, options, {"DASK_TEST_ADDRESS": cluster.scheduler_address})
        sys.exit(0 if report(own, other) else 1)


if __name__ == "__main__":
    main()
