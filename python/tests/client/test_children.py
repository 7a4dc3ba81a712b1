"""Tasks that use `multiprocessing`."""

from __future__ import annotations

import multiprocessing
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from client_support import HERE, ROOT
from kit.cluster import eventually
from kit.interpreters import PYTHONS

from isthmus import Client
from isthmus_bridge.pickles import sources


def run(python: str | Path, *arguments: str) -> None:
    done = subprocess.run(
        [python, HERE / "children_program.py", *arguments],
        env=os.environ | {"PYTHONPATH": f"{ROOT}/python/src:{ROOT}/bridge/src"},
        capture_output=True,
        text=True,
        timeout=250,
        check=False,
    )
    assert done.returncode == 0, done.stderr


def test_children_get_the_functions_and_classes_of_the_script() -> None:
    run(sys.executable, "everywhere")


@pytest.mark.needs("python3.14")
def test_the_same_on_the_newest_python() -> None:
    run([*PYTHONS.values()][-1])


def test_children_get_the_functions_of_a_source_text(cluster: Client) -> None:
    def use() -> list[int]:
        module = sources.load("def double(n): return 2 * n", "double")
        with multiprocessing.get_context("spawn").Pool(1) as pool:
            return pool.map(module.double, [1, 2])

    assert cluster.submit(use).result(200) == [2, 4]


def test_a_stopped_task_ends_its_own_children_of_an_older_fork_server(tmp_path: Path) -> None:
    def start(seconds: float) -> None:
        child = multiprocessing.get_context("forkserver").Process(target=time.sleep, args=[1000], daemon=True)
        child.start()
        (tmp_path / str(seconds)).symlink_to(f"/proc/{child.pid}")
        time.sleep(seconds)

    with Client(slots=1) as client:
        client.submit(start, 0).result(200)
        future = client.options(grace=200).submit(start, 1000)
        eventually((tmp_path / "1000").exists, "the child starts")
        future.cancel(running=True)
        eventually(lambda: not (tmp_path / "1000").exists(), "the child ends")
        assert (tmp_path / "0").exists()
