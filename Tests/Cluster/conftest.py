"""The fixtures for the tests of this folder."""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster import Cluster
from kit.hosts import second_host  # noqa: F401
from kit.lab import lab  # noqa: F401
from kit.redis_server import RedisServer

#: With a shorter lease, a busy machine can make a healthy process look dead.
SAFE_LEASE_SECONDS = 3


def has_short_lease(cluster: Cluster) -> bool:
    """Whether a running process was started with one."""
    commands = [" ".join(map(str, one.args)) for one in cluster.processes.values() if one.poll() is None]
    return any(
        float(lease) < SAFE_LEASE_SECONDS for lease in re.findall(r"-lease ([\d.]+)\b", " ".join(commands))
    )


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A cluster without processes. If the test fails, all logs are printed."""
    directory = Path(tempfile.mkdtemp(prefix="isthmus-test-"))
    made = Cluster(directory)
    failed_before = request.session.testsfailed
    try:
        yield made
        died = [
            name
            for name, process in made.processes.items()
            if process.poll() is not None and name not in made.expected_dead
        ]
        assert not died, f"died during the test: {died}"
        if not request.node.get_closest_marker("timing"):
            assert not has_short_lease(made), "load can end so short a lease: add `@pytest.mark.timing`"
    finally:
        made.stop_everything(drain=False)
        if request.session.testsfailed > failed_before:
            for log in sorted(directory.glob("*.log")):
                print(f"---- {log.name}\n{log.read_text(errors='replace')[-8000:]}")
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[str]:
    """The address of a new Redis server."""
    with RedisServer(tmp_path) as server:
        yield server.url
