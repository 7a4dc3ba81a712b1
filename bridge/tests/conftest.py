"""Fixtures: an executor for each available interpreter, which has its own virtual environment."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent / "src")]

import executor_driver as driver  # noqa: E402
from kit.interpreters import EACH_PYTHON, OWN_PYTHON, PYTHONS  # noqa: E402
from kit.suites import is_quick  # noqa: E402

if TYPE_CHECKING:
    from collections.abc import Iterator


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """Outside of the quick suite, the tests' own Python would add nothing to the others."""

    def has_own_python(item: pytest.Function) -> bool:
        return hasattr(item, "callspec") and item.callspec.params.get("python") is OWN_PYTHON

    items[:] = [item for item in items if not has_own_python(item) or is_quick(item)]


@pytest.fixture(scope="session", params=EACH_PYTHON)
def python(request: pytest.FixtureRequest) -> Path:
    """The `python` of a virtual environment, for each interpreter."""
    assert request.param.exists(), f"{request.param} is missing: run `make setup-tests`"
    return request.param


@pytest.fixture(scope="session")
def library(python: Path) -> str:
    return driver.library_of(python)


@pytest.fixture
def executor(python: Path, library: str) -> Iterator[driver.Executor]:
    """An executor that is ready to run tasks."""
    with driver.Executor(python, library) as executor:
        executor.ready()
        yield executor


@pytest.fixture
def one_python(request: pytest.FixtureRequest) -> Path:
    """The first available interpreter, for tests that do not depend on the version."""
    if is_quick(request.node):
        return OWN_PYTHON
    assert PYTHONS, "there is no environment for the executors: run `make setup-tests`"
    return next(iter(PYTHONS.values()))
