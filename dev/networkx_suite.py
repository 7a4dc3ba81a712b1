#!/usr/bin/env python3
"""Runs networkx's own tests with the backend, and counts the calls that reach a worker.

    .venv/bin/python dev/networkx_suite.py               # the tests of the functions that are implemented
    .venv/bin/python dev/networkx_suite.py algorithms    # other folders or files of networkx, and options

The second form also tests the functions of networkx that call the implemented ones. It fails if a test fails,
or, in the first form, if a function has never run on a worker.
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import Any

import networkx as nx
import pytest

import isthmus
from isthmus.graph._networkx import backend
from isthmus.graph._tasks.progress import Bar
from isthmus_networkx import FUNCTIONS

TESTS = [
    "algorithms/centrality/tests/test_betweenness_centrality.py",
    "algorithms/centrality/tests/test_closeness_centrality.py",
    "algorithms/community/tests/test_leiden.py",
    "algorithms/community/tests/test_quality.py",
    "algorithms/components/tests",
    "algorithms/link_analysis/tests/test_pagerank.py",
    "algorithms/shortest_paths/tests/test_unweighted.py",
    "algorithms/shortest_paths/tests/test_weighted.py",
    "algorithms/tests/test_cluster.py",
    "algorithms/tests/test_core.py",
]


class Counts:
    """Notes what becomes of each call."""

    def __init__(self) -> None:
        self.calls: Counter[str] = Counter()
        self.on_workers: Counter[str] = Counter()
        self.declined: Counter[tuple[str, str]] = Counter()
        self.tasks = 0

    def watch(self) -> None:
        """Wrap the functions of the backend, and the wait for each task."""
        result, can_run = Bar.result, backend.can_run

        def counted_result(bar: Bar, future: isthmus.Future[Any]) -> Any:
            value = result(bar, future)
            self.tasks += future.outcome is not None and bool(future.outcome.worker)
            return value

        def counted_can_run(name: str, *arguments: Any) -> bool | str:
            answer = can_run(name, *arguments)
            if answer is not True:
                self.calls[name] += 1
                self.declined[name, str(answer)] += 1
            return answer

        Bar.result = counted_result  # type: ignore[method-assign,assignment]
        backend.can_run = counted_can_run  # type: ignore[assignment]
        for name in FUNCTIONS:
            setattr(backend, name, self._counted(name, getattr(backend, name)))

    def _counted(self, name: str, function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            self.calls[name] += 1
            before = self.tasks
            try:
                value = function(*args, **kwargs)
            except NotImplementedError as error:
                self.declined[name, str(error)] += 1
                raise
            self.on_workers[name] += self.tasks > before
            return value

        return call

    def report(self) -> None:
        """Print a row for each function, and the reasons for declining."""
        print(f"\n{'function':<40}{'calls':>8}{'answered by a worker':>22}{'declined':>10}")
        for name in FUNCTIONS:
            declined = sum(count for (other, _), count in self.declined.items() if other == name)
            print(f"{name:<40}{self.calls[name]:>8}{self.on_workers[name]:>22}{declined:>10}")
        print(f"{'all':<40}{self.calls.total():>8}{self.on_workers.total():>22}{self.declined.total():>10}\n")
        for (name, reason), count in sorted(self.declined.items()):
            print(f"{count:>5} {name}: {reason}")


def main() -> int:
    """Run the tests in the folder of networkx, so that the settings of this repository do not apply."""
    os.chdir(Path(nx.__file__).parent)
    os.environ.update(NETWORKX_TEST_BACKEND="isthmus", NETWORKX_FALLBACK_TO_NX="True")
    counts = Counts()
    counts.watch()
    with isthmus.Client(slots=2):
        settings = ["-q", "-c", os.devnull, "--rootdir", ".", "-p", "no:cacheprovider"]
        status = pytest.main([*settings, *(sys.argv[1:] or [test for test in TESTS if Path(test).exists()])])
    counts.report()
    unused = [] if sys.argv[1:] else [name for name in FUNCTIONS if not counts.on_workers[name]]
    if unused:
        print(f"never on a worker: {', '.join(unused)}")
    return int(status) or bool(unused)


if __name__ == "__main__":
    sys.exit(main())
