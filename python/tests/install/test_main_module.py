"""`python -m isthmus` is the command `isthmus`."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from isthmus import Client
from isthmus._client.embedded import find_binary

MODULE = (sys.executable, "-m", "isthmus")


def run(*command: str) -> tuple[int, str, str]:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize(("argument", "code"), [("--version", 0), ("no such verb", 2)])
def test_output_and_exit_code_are_those_of_the_command(argument: str, code: int) -> None:
    found = run(*MODULE, argument)
    assert found == run(find_binary(), argument)
    assert found[0] == code


def test_tasks_run_in_the_python_that_started_it(tmp_path: Path) -> None:
    environment = {name: os.environ[name] for name in os.environ.keys() - {"VIRTUAL_ENV", "ISTHMUS_PYTHON"}}
    with subprocess.Popen(
        [*MODULE, "up", "--embedded", "--slots", "1", "--directory", tmp_path / "up"],
        env=environment | {"PATH": "/nowhere"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as cluster:
        assert cluster.stdout is not None
        ready = json.loads(cluster.stdout.readline())
        assert ready["pid"] == cluster.pid
        with Client(ready["address"]) as client:
            assert client.submit(lambda: sys.prefix).result(60) == sys.prefix


def test_a_missing_executable_is_reported_in_one_line(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ISTHMUS_BINARY", "/nowhere/isthmus")
    message = "isthmus: ISTHMUS_BINARY names /nowhere/isthmus, which is not an executable file\n"
    assert run(*MODULE, "status") == (1, "", message)
