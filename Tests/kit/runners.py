"""A pytest plugin that divides the tests among the processes of pytest-xdist."""

from __future__ import annotations

import gc
import os

import pytest
from xdist.scheduler import LoadGroupScheduling

from kit.cluster import BINARY, BUILD, ROOT

_ENVIRONMENT = pytest.StashKey[dict[str, str]]()


class ByGroupOrFile(LoadGroupScheduling):
    """The tests of a file share fixtures, so they stay together unless they name an `xdist_group`."""

    def _split_scope(self, nodeid: str) -> str:
        return super()._split_scope(nodeid).partition("::")[0]


class SharingFolder(pytest.Package):
    """Ends the fixtures with `scope="package"`. Otherwise they last until the runner ends."""

    def setup(self) -> None:
        """There is no `__init__.py` to import."""


@pytest.hookimpl(tryfirst=True)
def pytest_collect_directory(path, parent) -> SharingFolder | None:
    # An idle engine takes processor time from all later tests.
    return SharingFolder.from_parent(parent, path=path) if path == ROOT / "bridge/tests" else None


def pytest_xdist_make_scheduler(config, log) -> ByGroupOrFile | None:
    return ByGroupOrFile(config, log) if config.option.dist == "loadgroup" else None


def pytest_report_header() -> str:
    return f"build: {BUILD}, {BINARY}"


def pytest_configure() -> None:
    # Other processes keep to this build, even if the other one appears meanwhile.
    os.environ["ISTHMUS_TEST_BUILD"] = BUILD
    # Embedded clusters use the same executables as the others.
    if BINARY.exists() or BUILD == "quick":
        os.environ["ISTHMUS_BINARY"] = str(BINARY)


def pytest_collectstart() -> None:
    # While tests are collected, nearly all new objects stay.
    gc.disable()


def pytest_collection_finish(session) -> None:
    session.stash[_ENVIRONMENT] = dict(os.environ)
    # A runner has imported the libraries of all tests. Each full collection would go through them, and
    # stop the threads that keep leases alive meanwhile.
    gc.freeze()
    gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    """Each file starts with the same variables. Dask, for one, sets OMP_NUM_THREADS and leaves it."""
    result = yield
    if nextitem is not None and nextitem.path != item.path:
        environment = item.session.stash[_ENVIRONMENT]
        for name in os.environ.keys() - environment.keys():
            del os.environ[name]
        os.environ.update({name: text for name, text in environment.items() if os.getenv(name) != text})
    return result
