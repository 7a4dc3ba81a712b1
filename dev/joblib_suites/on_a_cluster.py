"""A plugin for pytest that puts Isthmus in the place of loky, by name and as joblib's default."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from typing import Any

import joblib
import pytest

import isthmus
from isthmus.ml._joblib.backend import IsthmusBackend

# Tests are made for each registered name, and pass it to processes that have not imported isthmus.
del joblib.parallel.BACKENDS["isthmus"]

#: The tests that have sent a batch to the cluster.
SENDERS: set[str] = set()


@pytest.fixture(scope="session", autouse=True)
def cluster() -> Iterator[None]:
    # Some tests wait until four processes run at once.
    client = isthmus.Client(slots=4)

    class LokyBackend(IsthmusBackend):
        """Tests compare the name of the class, and the class with what is registered."""

        def __init__(self, **settings: Any) -> None:
            super().__init__(client, joblib.cpu_count(), **settings)

        def submit(self, func: Any, callback: Any = None) -> None:
            SENDERS.add(os.environ.get("PYTEST_CURRENT_TEST", ""))
            super().submit(func, callback)

    joblib.register_parallel_backend("loky", LokyBackend)
    for name, module in list(sys.modules.items()):
        if name.startswith(("joblib.test.", "sklearn.")) and "LokyBackend" in vars(module):
            vars(module)["LokyBackend"] = LokyBackend
    yield
    client.close()


def pytest_terminal_summary(terminalreporter: Any) -> None:
    terminalreporter.write_line(f"{len(SENDERS)} tests have used the cluster.")
