"""The output of tasks that have not ended."""

import contextlib
import os
import re
import subprocess
import sys

import cluster_tasks as tasks
import pytest
from kit.cluster import BINARY, eventually
from kit.monitor import view

import isthmus


@pytest.fixture
def client(cluster, monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    cluster.scheduler()
    cluster.worker()
    return cluster.client()


@contextlib.contextmanager
def following(cluster, future):
    """Yields functions that read what has been printed. The command has to end by itself."""
    task, out, err = str(future.task_id), cluster.directory / "out", cluster.directory / "err"
    eventually(lambda: cluster.verb("output", task).returncode == 0, "the task is known")
    command = [BINARY, "output", task, "--follow", "--control", cluster.directory / "control.sock"]
    with (
        out.open("w") as stdout,
        err.open("w") as stderr,
        subprocess.Popen(command, stdout=stdout, stderr=stderr) as process,
    ):
        try:
            yield out.read_text, err.read_text
            assert process.wait(60) == 0, err.read_text()
        finally:
            process.kill()


def test_a_task_is_followed_from_before_its_start_to_its_end(cluster, client, tmp_path):
    def talk(folder, _):
        print("größe")
        os.write(2, b"careful")
        tasks.wait_for_file(str(folder / "end"))
        print("done", end="")

    client.submit(print, "of another task").result(60)
    future = client.submit(talk, tmp_path, client.submit(tasks.wait_for_file, str(tmp_path / "start")))
    with following(cluster, future) as (out, err):
        (tmp_path / "start").touch()
        eventually(lambda: out() and err(), "both streams appear")
        shown = cluster.verb("output", str(future.task_id))
        assert (shown.stdout, shown.stderr) == ("größe\n", "careful")
        assert view(cluster, "task", id=future.task_id)["output"][0]["text"] == "größe\n"
        (tmp_path / "end").touch()
    assert (out(), err()) == ("größe\ndone", "careful")
    assert isthmus.output(future).stdout == out()


def test_more_than_an_outcome_keeps_is_followed_across_a_crash_and_a_retry(cluster, client, tmp_path):
    def talk(folder):
        attempt = len(list(folder.glob("attempt*"))) + 1
        (folder / f"attempt{attempt}").touch()
        for letter in {1: "ab", 2: "", 3: "cef"}[attempt]:
            print(letter * 50_000)
            tasks.wait_for_file(str(folder / letter))
        print(attempt)
        if attempt == 1:
            os._exit(1)
        return 1 / (attempt - 2)

    with following(cluster, client.options(retries=1).submit(talk, tmp_path)) as (out, err):
        for letter in "abcef":
            eventually(lambda letter=letter: out().endswith(letter + "\n"), "the line appears")
            (tmp_path / letter).touch()
    assert [(line[0], len(line)) for line in out().splitlines()] == [
        (first, 1 if first.isdigit() else 50_000) for first in "ab12cef3"
    ]
    assert re.fullmatch(r"\[attempt 2]\n.*ZeroDivisionError.*\[attempt 3]\n", err(), re.DOTALL)


def test_what_is_missing_of_a_flood_is_counted(cluster, client, tmp_path):
    def flood(gate):
        sys.stdout.write("a" * 5_000_000)
        tasks.wait_for_file(gate)
        sys.stdout.write("b" * 5_000_000)

    with following(cluster, client.submit(flood, str(tmp_path / "gate"))) as (out, err):
        eventually(out, "output appears")
        (tmp_path / "gate").touch()
    assert re.fullmatch("a+b+", out())
    assert len(out()) + sum(map(int, re.findall(r"(\d+) bytes of stdout were not kept", err()))) == 10_000_000


def test_a_task_that_runs_inside_another_keeps_its_output(cluster, client, tmp_path):
    def inner():
        print("of the inner task")
        # Long enough for the worker to look several times.
        return tasks.sleep_then(1, os.getpid())

    def middle():
        print("before")
        future = isthmus.get_client().submit(inner)
        is_inside = future.result() == os.getpid()
        print("after")
        return tasks.wait_for_file(str(tmp_path / "gate"), (is_inside, future.outcome.cpu is not None))

    def outer():
        future = isthmus.get_client().submit(middle)
        (tmp_path / str(future.task_id)).touch()
        return future.result()

    # A task runs others inside itself once two tasks of its worker have released their slots.
    future = client.submit(lambda: isthmus.get_client().submit(outer).result())
    (task,) = eventually(lambda: list(tmp_path.iterdir()), "it is submitted")
    eventually(
        lambda: cluster.verb("output", task.name).stdout == "before\nafter\n", "its own output appears"
    )
    (tmp_path / "gate").touch()
    assert future.result(60) == (True, True)
