"""The fixtures for the tests of this folder."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster import Cluster, eventually
from kit.hosts import second_host  # noqa: F401
from kit.ports import free_port
from kit.state import lines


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
    finally:
        made.stop_everything()
        if request.session.testsfailed > failed_before:
            for log in sorted(directory.glob("*.log")):
                print(f"---- {log.name}\n{log.read_text(errors='replace')[-8000:]}")
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[str]:
    """The address of a new Redis server."""
    port, log = free_port(), tmp_path / "redis.log"
    program = str(Path(sys.executable).with_name("redis-server"))
    arguments = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--logfile", str(log)]
    with subprocess.Popen([program, *arguments], cwd=tmp_path) as server:
        try:
            eventually(lambda: "Ready" in lines(log), "Redis is ready")
            yield f"redis://127.0.0.1:{port}"
        finally:
            server.kill()
