"""Pipelines whose workers change: one joins during a run, or keeps running a replaced build."""

import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from kit.cluster import RELEASE, eventually, temporary_cluster

import isthmus
from isthmus.ml import Pipeline


def test_the_value_of_a_replaced_build_is_not_stored(tmp_path, caplog):
    program = tmp_path / "functions"

    def build():
        os.replace(shutil.copy(RELEASE / "TestFunctions", tmp_path / "draft"), program)

    def status(client, version):
        pipeline = Pipeline(tmp_path / "pipeline")
        pipeline.step(isthmus.swift("odd"), inputs=["number"], version=version)
        run = pipeline.run(number=3, client=client)
        assert run["odd"] == 3
        return run.steps["odd"].status

    build()
    with isthmus.Client(slots=1, swift=program) as client:
        assert [status(client, 1), status(client, 1), caplog.text] == ["computed", "cached", ""]
        build()
        assert status(client, 2) == "computed"
        assert "still runs the earlier build" in caplog.text
    with isthmus.Client(slots=1, swift=program) as client:
        assert [status(client, 2), status(client, 2), status(client, 1)] == ["computed", "cached", "cached"]


@pytest.mark.parametrize(
    ("content", "readers"), [(None, ["new", "old"]), ("other", ["new", "old"]), ("right", ["new"])]
)
def test_a_worker_that_joins_during_a_run_needs_the_files_of_its_step(tmp_path, content, readers):
    held, log = str(tmp_path / "held"), str(tmp_path / "log")

    def join(name, text):
        (tmp_path / name).mkdir()
        if text:
            (tmp_path / name / "data.txt").write_text(text)
        arguments = "worker", "--connect", cluster.address, "--slots", "1", "--python", sys.executable
        cluster.start(name, *arguments, prefix=("env", "-C", str(tmp_path / name)))
        cluster.ready(name)

    pipeline = Pipeline(tmp_path / "pipeline")

    @pipeline.step(cache=False)
    def hold():
        Path(held).touch()
        while not os.path.exists(log):
            time.sleep(0.01)

    @pipeline.step(cache=False)
    def read(path):
        with open(log, "a") as file:
            print(Path.cwd().name, file=file)
        return path.read_text()

    @pipeline.step
    def later(path, read, hold):
        return read, path.read_text()

    with ThreadPoolExecutor(1) as threads, temporary_cluster() as cluster:
        cluster.scheduler()
        join("old", "right")
        run = threads.submit(pipeline.run, path=Path("data.txt"), client=cluster.client())
        eventually(lambda: os.path.exists(held), "the only slot is taken")
        join("new", content)
        assert run.result(120)["later"] == ("right", "right")
    assert Path(log).read_text().split() == readers
