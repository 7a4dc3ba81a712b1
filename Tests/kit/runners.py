"""A pytest plugin that divides the tests among the processes of pytest-xdist."""

from __future__ import annotations

import gc
import os

from xdist.scheduler import LoadGroupScheduling

from kit.cluster import BINARY


class ByGroupOrFile(LoadGroupScheduling):
    """The tests of a file share fixtures, so they stay together unless they name an `xdist_group`."""

    def _split_scope(self, nodeid: str) -> str:
        return super()._split_scope(nodeid).partition("::")[0]


def pytest_xdist_make_scheduler(config, log) -> ByGroupOrFile | None:
    return ByGroupOrFile(config, log) if config.option.dist == "loadgroup" else None


def pytest_configure() -> None:
    # Embedded clusters use the same executables as the others.
    if BINARY.exists():
        os.environ["ISTHMUS_BINARY"] = str(BINARY)


def pytest_collectstart() -> None:
    # While tests are collected, nearly all new objects stay.
    gc.disable()


def pytest_collection_finish() -> None:
    # A runner has imported the libraries of all tests. Each full collection would go through them, and
    # stop the threads that keep leases alive meanwhile.
    gc.freeze()
    gc.enable()
