"""Runs the parallel tests of joblib and scikit-learn on Isthmus, and those that fail there on loky.

It fails if a test passes only on loky, unless it is in `OF_LOKY`.
scikit-learn skips the tests that fetch data.

Isthmus is registered under the name of loky. The argument `joblib` runs joblib's `test_parallel.py`, and
`sklearn` the tests of scikit-learn that name `n_jobs` or `Parallel`.
"""

from __future__ import annotations

import argparse
import ast
import importlib.util
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
#: joblib's tests of its other backends would not use Isthmus.
OF_JOBLIB = ["test/test_parallel.py"], ["-k", "not threading and not multiprocessing and not sequential"]
#: Tests of how loky works, with what they expect. docs/guides/machine-learning.md has the differences.
OF_LOKY = {
    "test_auto_memmap_on_arrays_from_generator": "an array arrives as np.memmap",
    "test_memmapping_leaks": "an array arrives as np.memmap, from a file in temp_folder",
    "test_error_capture": "the private pool of processes is replaced after an error",
    "test_initializer_not_reused": "another initializer gets new processes",
    "test_multiple_generator_call_separated_gc": "dropping one generator breaks another Parallel",
}
#: The slowest tests take a few seconds, so a test that takes this long hangs.
TEST_SECONDS = 60


def parallel_tests(root: Path) -> list[str]:
    """The test functions that name `n_jobs` or `Parallel`."""
    return [
        f"{path.relative_to(root)}::{node.name}"
        for path in sorted(root.rglob("test_*.py"))
        for node in ast.parse(path.read_text()).body
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
        if re.search(r"n_jobs|Parallel\(", ast.unparse(node))
    ]


def failures(root: Path, tests: list[str], options: list[str]) -> set[str]:
    """Run tests of the package at `root`, and return the names of those that have failed."""
    command = [sys.executable, "-m", "pytest", "-q", "--tb=line", "-rfE", "--disable-warnings"]
    command += ["-p", "no:cacheprovider", "-c", os.devnull, "--rootdir", str(root), "--confcutdir", str(root)]
    command += [f"--timeout={TEST_SECONDS}", *options, *(f"{root}/{test}" for test in tests)]
    with tempfile.TemporaryDirectory() as folder:
        environment = os.environ | {"PYTHONPATH": str(HERE)}
        done = subprocess.run(
            command, cwd=folder, env=environment, check=False, stdout=subprocess.PIPE, text=True
        )
    print(done.stdout, flush=True)
    if done.returncode not in (0, 1):
        sys.exit(f"pytest has ended with status {done.returncode}.")
    names = re.findall(r"^(?:FAILED|ERROR) (.+?)(?: - .*)?$", done.stdout, re.MULTILINE)
    return {name.rpartition(f"/{root.name}/")[2] for name in names}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", choices=["joblib", "sklearn"])
    package = parser.parse_args().package
    spec = importlib.util.find_spec(package)
    if spec is None or spec.origin is None:
        sys.exit(f"{package} is not installed: run make setup-tests")
    root = Path(spec.origin).parent
    tests, selection = OF_JOBLIB if package == "joblib" else (parallel_tests(root), [])
    own = failures(root, tests, [*selection, "-p", "on_a_cluster"])
    only = own - failures(root, sorted(own), []) if own else own
    reasons = {test: OF_LOKY.get(test.partition("[")[0].rpartition("::")[2]) for test in sorted(only)}
    print(f"{len(only)} tests pass only on loky.")
    for test, reason in reasons.items():
        print(f"{test}: {f'expects that {reason}' if reason else 'UNEXPECTED'}")
    sys.exit(not all(reasons.values()))


if __name__ == "__main__":
    main()
