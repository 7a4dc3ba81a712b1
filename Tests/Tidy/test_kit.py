"""The kit keeps tests apart: their clients, their ports and their processes."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import weakref
from pathlib import Path

import pytest
from kit.cluster import IMPORT_PATH, eventually, temporary_cluster
from kit.ctrl_c import interruptible
from kit.ports import PORTS_PER_PROCESS, free_port

TESTS = """
import isthmus, pytest

kept = []

@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1) as client:
        yield client

def test_asks(client):
    assert isthmus.get_client() is client

def test_leaks(client):
    kept.append(isthmus.Client(client.address))

def test_does_not_ask():
    with pytest.raises(isthmus.ClusterError, match="no client is current:"):
        isthmus.get_client()

def test_asks_again(client):
    assert isthmus.get_client() is client
"""


def python(*arguments: str, folder: Path | None = None) -> str:
    environment = os.environ | {"PYTHONPATH": IMPORT_PATH, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=False
    ).stdout


def test_only_the_test_that_leaves_a_client_open_fails(tmp_path: Path) -> None:
    (tmp_path / "test_some.py").write_text(TESTS)
    output = python("-m", "pytest", "-p", "kit.clients", "--color=no", folder=tmp_path)
    assert re.findall(r"(?m)^(?:ERROR|FAILED) \S+::(\w+)", output) == ["test_leaks"], output
    assert "has left clients open" in output
    assert "4 passed" in output


def test_another_process_gets_other_ports() -> None:
    own = {free_port() for _ in range(PORTS_PER_PROCESS)}
    assert int(python("-c", "from kit.ports import free_port; print(free_port())")) not in own


def test_a_process_is_not_taken_for_an_earlier_one_of_its_name() -> None:
    with temporary_cluster() as cluster:
        assert cluster.scheduler().pid == cluster.ready("scheduler")["pid"]
        cluster.kill("scheduler")
        with pytest.raises(AssertionError, match=r"(?s)before it was ready:.*--no-such-option"):
            cluster.scheduler("--no-such-option")


@pytest.mark.timeout(60)
def test_an_interrupt_that_python_drops_is_repeated() -> None:
    with interruptible(), pytest.raises(KeyboardInterrupt):  # noqa: PT012
        weakref.finalize(set(), signal.raise_signal, signal.SIGINT)
        eventually(lambda: False, "the interrupt comes again")
