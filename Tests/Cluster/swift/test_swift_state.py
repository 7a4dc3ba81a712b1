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


def test_a_server_without_state_refuses_what_a_restart_would_lose(start):
    in_task = "python __import__('isthmus').get_client().enqueue(abs, 1)"
    with start() as server:
        for request in ["python-job 1", "schedule night", "note tea", "batch a", "blind-batch b", in_task]:
            assert re.match('error .*has no state folder.*":memory:"', server.ask(request)), request
        assert server.ask("count") == "ok 0"


@pytest.mark.parametrize("ending", ["SIGTERM", "exit"])
def test_a_server_in_memory_finishes_its_jobs(start, tmp_path, ending):
    with start(STATE=":memory:") as server:
        assert [server.ask("schedule night"), server.ask("batch a")] == ["ok night", "ok a"]
        for _ in range(5):
            enqueue(server, HOLD)
        await_starts(tmp_path, 2)
        if ending == "exit":
            server.send("exit now")
        else:
            server.process.terminate()
        (tmp_path / "gate").touch()
        assert server.status() == 0
    assert len((tmp_path / "began").read_text()) == 5


def test_a_server_with_a_folder_finishes_only_its_running_jobs(start, tmp_path):
    with start(STATE="orders") as server:
        enqueue(server, f"({HOLD}, open('finished', 'w'))")
        await_starts(tmp_path, 1)
        (address,) = (word for word in read_words(server.cluster) if "/embedded-" in word)
        with isthmus.Client(f"ipc://{address}/scheduler.ipc") as other:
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
def test_a_job_stays_in_the_folder_after_the_grace_or_a_cancellation(start, tmp_path, grace, stop):
    with start(GRACE=grace, STATE="orders") as server:
        job = enqueue(server, HOLD)
        await_starts(tmp_path, 1)
        server.process.send_signal(stop)
        server.status()
    with isthmus.Client(state=tmp_path / "orders", slots=0) as client:
        assert client.job(job).status().ended is None
