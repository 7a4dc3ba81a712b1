"""The tasks of an embedded cluster follow `os.chdir`, or are refused."""

from __future__ import annotations

import multiprocessing
import os
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest

import isthmus
from isthmus import Client


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    """A client, and the folder in which its cluster was started."""
    first = tmp_path_factory.mktemp("first")
    (first / "name.txt").write_text("first")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(first)
        client = Client(slots=2)
    with client:
        yield client, first


@pytest.fixture
def moved(started, tmp_path, monkeypatch):
    (tmp_path / "name.txt").write_text("second")
    monkeypatch.chdir(tmp_path)
    return started[0]


def test_a_relative_path_means_the_same_file_as_in_a_process_pool(moved):
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        expected = pool.submit(Path.read_text, Path("name.txt")).result(60)
    assert moved.submit(Path.read_text, Path("name.txt")).result(60) == expected == "second"


def test_each_task_of_a_frame_has_the_folder_of_its_submission(started, tmp_path, monkeypatch):
    client, first = started
    folders = [str(first), str(tmp_path), str(first)]
    futures = []
    with client._engine.ledger.link_lock:
        for folder in folders:
            monkeypatch.chdir(folder)
            futures.append(client.submit(os.getcwd))
    assert client.gather(futures, 60) == folders


def test_a_map_keeps_the_folder_of_its_call(moved, started, tmp_path, monkeypatch):
    results = moved.map(os.path.abspath, iter(["."] * 5), buffersize=1)
    monkeypatch.chdir(started[1])
    assert list(results) == [str(tmp_path)] * 5


def test_commands_jobs_actors_nested_and_detached_tasks_follow(moved):
    class Reader:
        def read(self):
            return Path("name.txt").read_text()

    def outer(inner):
        return isthmus.get_client().options(idempotent=False).submit(inner).result()

    assert moved.submit(isthmus.command("cat", "name.txt")).result(60).stdout == b"second"
    assert moved.submit(outer, Reader().read).result(60) == "second"
    assert moved.enqueue(Path.read_text, Path("name.txt")).result(60) == "second"
    with moved.detached() as batch:
        assert batch.submit(Reader().read).result(60) == "second"
    with moved.actor(Reader) as reader:
        assert reader.read().result(60) == "second"


def test_what_cannot_follow_is_refused(moved):
    with pytest.raises(RuntimeError, match=r"Create the client after os\.chdir"):
        moved.options(concurrency=2, mode="thread").submit(os.getcwd)
    with pytest.raises(RuntimeError, match=r"Create the client after os\.chdir"):
        moved.enqueue(isthmus.command("pwd"))


def test_a_client_with_an_address_has_the_folder_of_its_workers(moved, started):
    with Client(moved.address) as other:
        assert other.submit(os.getcwd).result(60) == str(started[1])
