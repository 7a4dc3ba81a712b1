"""A pytest plugin that measures the CPU time of each test, including the processes that it starts.

With ISTHMUS_TEST_TIMES=FILE, each test appends a line to that file: CPU seconds, elapsed seconds and its id.
A shared fixture counts for the tests during which it works. A process that outlives its parent is missed.
"""

from __future__ import annotations

import contextlib
import os
import time
from pathlib import Path

import pytest

from kit.cluster import descendants_of

_PATH = os.environ.get("ISTHMUS_TEST_TIMES")


def _tree_seconds() -> float:
    """The CPU time of this process, of its descendants, and of the children that they have waited for."""
    ticks = 0
    for pid in {os.getpid(), *descendants_of(os.getpid())}:
        with contextlib.suppress(OSError):
            ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    if not _PATH:
        return (yield)
    used, began = _tree_seconds(), time.monotonic()
    result = yield
    with open(_PATH, "a") as file:
        file.write(f"{max(0, _tree_seconds() - used):.2f} {time.monotonic() - began:.2f} {item.nodeid}\n")
    return result
