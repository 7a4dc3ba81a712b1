"""A Swift program outside the checkout starts a cluster, or hears why it cannot."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import cloudpickle
import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE

import isthmus
import isthmus_bridge

WORKS = "42\n0\n1\n"


def place(folder, *programs):
    for name in programs:
        try:
            os.link((RELEASE / name).resolve(), folder / name)
        except OSError:
            shutil.copy(RELEASE / name, folder)


def link(folder, *packages):
    folder.mkdir(exist_ok=True)
    for package in packages:
        (folder / package.__name__).symlink_to(Path(package.__file__).parent)


def environment(folder, *packages):
    venv.create(folder / "venv", symlinks=True)
    link(next(folder.glob("venv/lib/*/site-packages")), *packages)
    return "venv/bin/python"


def script(folder, text):
    (folder / "script").write_text(f"#!/bin/sh\n{text}\n")
    (folder / "script").chmod(0o700)
    return folder / "script"


def run(folder, python=sys.executable, mode="serves", **more):
    place(folder, "TestFunctions")
    hints = {"ISTHMUS_BINARY", "ISTHMUS_BRIDGE", "ISTHMUS_EXECUTOR", "VIRTUAL_ENV", "PYTHONPATH"}
    variables = {name: value for name, value in os.environ.items() if name not in hints}
    variables |= {"PATH": os.defpath, "OWN_CLUSTER": mode, "OWN_PYTHON": python, **more}
    return subprocess.run(
        [folder / "TestFunctions"], env=variables, cwd=folder, capture_output=True, text=True, check=False,
        timeout=2 * DEADLINE_SECONDS,
    ).stdout  # fmt: skip


def test_the_executables_are_found_through_python(tmp_path):
    (tmp_path / "isthmus").mkdir()
    assert run(tmp_path, environment(tmp_path, cloudpickle, isthmus, isthmus_bridge)) == WORKS


def test_a_stream_needs_only_cloudpickle(tmp_path):
    assert run(tmp_path, environment(tmp_path, cloudpickle), ISTHMUS_BINARY=RELEASE / "isthmus") == WORKS


def test_executables_beside_the_program_take_the_bridge_of_python(tmp_path):
    place(tmp_path, "isthmus", "isthmus-executor")
    assert run(tmp_path) == WORKS


def test_executables_and_packages_beside_the_program(tmp_path):
    place(tmp_path, "isthmus", "isthmus-executor")
    for package in (isthmus, isthmus_bridge):
        source = Path(package.__file__).parent
        shutil.copytree(source, tmp_path / "python" / source.name, ignore=shutil.ignore_patterns("bin"))
    assert run(tmp_path, environment(tmp_path, cloudpickle)) == WORKS


@pytest.mark.parametrize("is_wrapped", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_program_that_forgets_to_serve_starts_one_cluster(tmp_path, is_wrapped):
    more = {"OWN_EXECUTOR": script(tmp_path, f'exec "{tmp_path}/TestFunctions" "$@"')} if is_wrapped else {}
    said = run(tmp_path, mode="forgets", **more)
    assert "serveIfExecutor" in said
    assert "depth 3" not in said


def test_the_error_has_the_last_words_of_any_executable(tmp_path):
    said = run(tmp_path, ISTHMUS_BINARY=script(tmp_path, "echo libzmq is missing >&2; exit 127"))
    assert "libzmq is missing" in said
    assert "127" in said


def test_the_error_names_a_missing_package(tmp_path):
    assert "cloudpickle" in run(tmp_path, environment(tmp_path), ISTHMUS_BINARY=RELEASE / "isthmus")


def test_the_error_names_a_missing_python(tmp_path):
    assert 'no executable "no/python"' in run(tmp_path, "no/python", ISTHMUS_BINARY=RELEASE / "isthmus")
