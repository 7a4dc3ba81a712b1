"""CPython's own tests of `concurrent.futures`, for each available interpreter that includes them."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from client_support import HERE, ROOT
from kit.interpreters import PYTHONS
from kit.needs import has

FOUND = [python for python in PYTHONS.values() if (python.parents[1] / ".has-tests").exists()]
NONE_FOUND = (
    [] if has("cpython-tests") else [pytest.param(None, id="any", marks=pytest.mark.needs("cpython-tests"))]
)


class Suite(NamedTuple):
    """The tests of one interpreter, which are running."""

    process: subprocess.Popen[bytes]
    output: Path
    report: Path


def start(python: Path, folder: Path) -> Suite:
    report, output = folder / "report.json", folder / "output.txt"
    sources = [ROOT / "python" / "src", ROOT / "bridge" / "src"]
    with output.open("wb") as file:
        process = subprocess.Popen(
            [str(python), str(HERE / "cpython_suite.py"), str(report)],
            env=os.environ | {"PYTHONPATH": os.pathsep.join(map(str, sources))},
            stdout=file,
            stderr=file,
        )
    return Suite(process, output, report)


@pytest.fixture(scope="module")
def suites(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[Path, Suite]]:
    """Starts the tests of all selected interpreters together, because they wait most of the time."""
    wanted = {
        item.callspec.params["python"]
        for item in request.session.items
        if isinstance(item, pytest.Function) and item.originalname == "test_suite"
    }
    started = {python: start(python, tmp_path_factory.mktemp("suite")) for python in sorted(wanted)}
    yield started
    for suite in started.values():
        suite.process.kill()
        suite.process.wait()


@pytest.mark.parametrize(
    "python",
    [*(pytest.param(older, marks=pytest.mark.long) for older in FOUND[:-1]), *FOUND[-1:]] or NONE_FOUND,
    ids=lambda python: python.parent.parent.name,
)
@pytest.mark.timeout(600)
def test_suite(python: Path, suites: dict[Path, Suite]) -> None:
    suite = suites[python]
    suite.process.wait()
    assert suite.report.exists(), suite.output.read_text(errors="replace")
    outcomes: dict[str, str] = json.loads(suite.report.read_text())
    failed = {name: text for name, text in outcomes.items() if text.startswith("failed")}
    assert not failed, "\n\n".join(f"{name} {text}" for name, text in failed.items())
    assert sum(text == "passed" for text in outcomes.values()) >= 40
