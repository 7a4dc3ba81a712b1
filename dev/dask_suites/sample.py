"""A pytest plugin that selects a share of the tests and appends the result of each to a file."""

from __future__ import annotations

import json
import zlib
from collections import Counter
from pathlib import Path
from typing import Any

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", type=Path, help="the file of results; its tests do not run again")
    parser.addoption("--cases", type=int, help="the most parametrisations of one test function")
    parser.addoption("--failed-in", type=Path, help="run only the tests that have failed in this file")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Recorder(config.option.results))


def read(path: Path) -> dict[str, dict[str, Any]]:
    """The results in this file, by the names of their tests."""
    lines = path.read_text().splitlines() if path.exists() else []
    return {result["test"]: result for result in map(json.loads, lines)}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Run one case of every function, then a second one, and so on. Any first part spans all files."""
    option = config.option
    seen: Counter[str] = Counter()
    rounds = {}
    items.sort(key=lambda item: zlib.crc32(item.nodeid.encode()))
    for item in items:
        function = item.nodeid.partition("[")[0]
        seen[function] += 1
        rounds[item.nodeid] = seen[function]
    print(f"\nThere are {len(items)} tests of {len(seen)} functions.")
    wanted = {test for test, number in rounds.items() if option.cases is None or number <= option.cases}
    if option.failed_in:
        wanted = {test for test, result in read(option.failed_in).items() if result["outcome"] == "failed"}
    wanted -= read(option.results).keys()
    items[:] = sorted((item for item in items if item.nodeid in wanted), key=lambda item: rounds[item.nodeid])


class Recorder:
    """Writes one line for each test, so that an interrupted run can be continued."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._result: dict[str, Any] = {}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            print(report.longreprtext)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "setup":
            self._result = {"test": report.nodeid, "outcome": "passed", "seconds": 0}
        result = self._result
        result["seconds"] += report.duration
        if report.failed:
            crash = getattr(report.longrepr, "reprcrash", None)
            reason = crash.message if crash else report.longreprtext
            result.update(outcome="failed", reason=reason, traceback=report.longreprtext)
        elif report.skipped:
            result["outcome"] = "expected to fail" if hasattr(report, "wasxfail") else "skipped"
        if report.when == "teardown":
            result["graphs"] = dict(report.user_properties).get("graphs", 0)
            with self._path.open("a") as file:
                print(json.dumps(result), file=file)
