"""CPython's own tests of `concurrent.futures`, for each available interpreter that includes them."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from client_support import HERE, ROOT

CACHE = Path(tempfile.gettempdir()) / f"isthmus-tests-{os.getuid()}"


def has_the_tests(python: Path) -> bool:
    libraries = python.parent.parent.glob("lib/python3.1[0-9]/test")
    return any(list(library.glob("test_concurrent_futures*")) for library in libraries)


def interpreters() -> list[Path]:
    """All interpreters from 3.10 on with a complete `test` package, which many distributions omit."""
    named = os.environ.get("ISTHMUS_PYTHONS")
    if named:
        candidates = [Path(name) for name in named.split(os.pathsep)]
    else:
        root = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
        candidates = [Path(sys.base_prefix, "bin", "python3"), *sorted(root.glob("versions/3.1*/bin/python"))]
    return [python for python in candidates if python.exists() and has_the_tests(python)]


FOUND = interpreters()


def environment_of(python: Path) -> Path:
    """The interpreter of a virtual environment with the dependencies of the client.

    It is created only once.
    """
    folder = CACHE / python.parent.parent.name
    made = folder / "bin" / "python"
    stamp = folder / "complete"
    if not stamp.exists():
        subprocess.run([str(python), "-m", "venv", "--clear", str(folder)], check=True)
        pip = [str(made), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, "pyzmq", "cloudpickle"], check=True)
        stamp.touch()
    return made


def test_there_is_an_interpreter_with_these_tests() -> None:
    if not FOUND and os.environ.get("CI"):
        pytest.fail("no Python from 3.10 on has its own tests: install one with pyenv")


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
            [str(environment_of(python)), str(HERE / "cpython_suite.py"), str(report)],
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


@pytest.mark.parametrize("python", FOUND, ids=lambda python: python.parent.parent.name)
@pytest.mark.timeout(600)
def test_suite(python: Path, suites: dict[Path, Suite]) -> None:
    suite = suites[python]
    suite.process.wait()
    assert suite.report.exists(), suite.output.read_text(errors="replace")
    outcomes: dict[str, str] = json.loads(suite.report.read_text())
    failed = {name: text for name, text in outcomes.items() if text.startswith("failed")}
    assert not failed, "\n\n".join(f"{name} {text}" for name, text in failed.items())
    assert sum(text == "passed" for text in outcomes.values()) >= 40
