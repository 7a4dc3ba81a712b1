"""Clients whose embedded cluster uses other engines."""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import backend_engines as engines
import pytest

import isthmus


def test_a_client_starts_the_backend_of_the_example(tmp_path: Path) -> None:
    engines.install_example(tmp_path)
    program = engines.EXAMPLE / "within_limits.py"
    told = subprocess.run(
        [sys.executable, program],
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
        timeout=engines.SECONDS,
    )
    assert told.returncode == 0, told.stderr
    assert "a call that needs 8 GB: MemoryError()\n" in told.stdout


def test_the_error_for_an_invalid_address_reaches_the_task() -> None:
    expected = pytest.raises(isthmus.ClusterError, match="there is no option 'sloths'")
    with expected, isthmus.Client(slots=1, backends=["futures?sloths=1"]) as client:
        client.options(backend="futures").submit(abs, -1).result(engines.SECONDS)


def test_a_backend_may_have_an_environment_of_its_own(tmp_path: Path) -> None:
    venv.create(tmp_path, symlinks=True)
    packages = next(tmp_path.glob("lib/*/site-packages"))
    (packages / "shared.pth").write_text(sysconfig.get_path("purelib"))
    (packages / "only_here.py").write_text("answer = 42")
    with isthmus.Client(slots=1, backends=[f"futures?slots=1&python={tmp_path}/bin/python"]) as client:
        future = client.options(backend="futures").submit(lambda: __import__("only_here").answer)
        assert future.result(engines.SECONDS) == 42
        driver = client.options(backend="futures").submit(os.getppid).result(engines.SECONDS)
        assert Path(f"/proc/{driver}/exe").resolve().name == "isthmus-executor"
