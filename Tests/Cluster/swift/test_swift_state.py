"""The cluster of `IsthmusEmbedded` keeps the jobs of a Swift server, and lets running ones finish."""

from __future__ import annotations

import os
import re
import shutil
import signal
import sys

import pytest
from kit.cluster import eventually
from kit.servers import Server, deploy, machine

import isthmus

pytestmark = pytest.mark.xdist_group("service")

#: A Python expression that notes its start, and waits for the file `gate`.
HOLD = "exec({!r})".format(
    "import os, time\nprint(file=open('began', 'a'), flush=True)\n"
    "while not os.path.exists('gate'): time.sleep(0.01)"
)


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return deploy(tmp_path_factory.mktemp("deployment"))


@pytest.fixture
def start(program, tmp_path):
    return lambda path=program, **more: Server(path, tmp_path, machine(tmp_path, sys.executable) | more)


def enqueue(server, code, language="swift"):
    answer = server.ask(f"{language}-job {code}")
    assert answer.startswith("ok "), answer
    return answer.removeprefix("ok ")


def await_starts(folder, count):
    began = folder / "began"
    eventually(lambda: began.exists() and len(began.read_text()) >= count, "the jobs run")


def test_jobs_go_on_in_a_rebuilt_server_after_a_kill(start, program, tmp_path):
    rebuilt = shutil.copy(program, program.with_name("rebuilt"))
    with start(STATE="orders") as server:
        assert server.ask("count") == "ok 0"
        jobs = [enqueue(server, HOLD, language) for language in ("python", "python", "python", "swift")]
        await_starts(tmp_path, 2)
        with start(STATE="orders") as second:
            assert re.search("is in use by another program.* the strategy Recreate", second.line())
            assert second.status() == 1
    with start(rebuilt, STATE="orders") as server:
        # The server answers although the jobs that it has resumed want all slots.
        assert server.ask("reset") == "ok reset"
        (tmp_path / "gate").touch()
        assert [server.ask(f"result {job}") for job in jobs] == ["ok None"] * 4
        assert server.ask("count") == "ok 0"
        server.process.terminate()
        assert server.status() == 0
        assert "task lost" not in server.log
    with isthmus.Client(state=tmp_path / "orders", slots=1) as client:
        assert client.job(jobs[-1]).result() == "None"


def test_jobs_go_on_when_the_server_replaces_its_killed_cluster(start, tmp_path):
    with start(STATE="orders") as server:
        job = enqueue(server, HOLD)
        await_starts(tmp_path, 1)
        os.kill(server.cluster, signal.SIGKILL)
        await_starts(tmp_path, 2)
        (tmp_path / "gate").touch()
        eventually(lambda: server.ask(f"result {job}") == "ok None", "the job has ended")


def test_the_cluster_of_a_killed_server_says_which_jobs_it_loses(start, tmp_path):
    with start(GRACE="600") as server:
        enqueue(server, HOLD)
        await_starts(tmp_path, 1)
        server.process.kill()
        words = "unfinished jobs: 1 running, 0 waiting. What it does not finish now is lost"
        eventually(lambda: words in server.log, "the cluster warns")


@pytest.mark.parametrize("ending", ["SIGTERM", "exit"])
def test_a_running_job_finishes_when_the_server_ends(start, tmp_path, ending):
    with start(GRACE="600") as server:
        enqueue(server, f"({HOLD}, open('finished', 'w'))")
        await_starts(tmp_path, 1)
        (address,) = (word for word in read_words(server.cluster) if "/embedded-" in word)
        with isthmus.Client(f"ipc://{address}/scheduler.ipc") as other:
            if ending == "exit":
                server.send("exit now")
            else:
                server.process.terminate()
            eventually(lambda: is_held_back(other.enqueue(abs, 1)), "the cluster starts no further job")
        (tmp_path / "gate").touch()
        assert server.status() == 0
        assert (tmp_path / "finished").exists()


def read_words(process):
    with open(f"/proc/{process}/cmdline") as file:
        return file.read().split("\0")


def is_held_back(job):
    """Otherwise it has a task as soon as the cluster has stored it."""
    status = job.status()
    return status.state == "waiting" and status.task is None


@pytest.mark.parametrize(("grace", "stop"), [("1", signal.SIGTERM), ("600", signal.SIGINT)])
def test_the_log_says_what_is_left_after_the_grace_or_a_cancellation(start, tmp_path, grace, stop):
    with start(GRACE=grace, STATE="orders") as server:
        enqueue(server, HOLD)
        await_starts(tmp_path, 1)
        server.process.send_signal(stop)
        server.status()
        left = f"1 interrupted after the shutdown grace, 0 waiting. They are kept in {tmp_path}/orders"
        assert left in server.log
