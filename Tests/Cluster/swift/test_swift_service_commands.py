"""The commands of `isthmus` reach the cluster of a program with IsthmusEmbedded."""

from __future__ import annotations

import json
import os
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually
from kit.servers import Server, deploy, machine, runtime_folder

pytestmark = pytest.mark.xdist_group("service")


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return deploy(tmp_path_factory.mktemp("deployment"))


@pytest.fixture
def variables(tmp_path):
    """The commands find only the clusters of this test."""
    with runtime_folder() as own:
        yield machine(tmp_path, sys.executable) | own


@pytest.fixture
def server(program, tmp_path, variables):
    with Server(program, tmp_path, variables) as made:
        assert made.ask("count") == "ok 0"
        yield made


@pytest.fixture
def run(variables):
    def run(*words, status=0):
        done = subprocess.run(
            [RELEASE / "isthmus", *words], env=variables, capture_output=True, text=True, check=False,
            timeout=DEADLINE_SECONDS,
        )  # fmt: skip
        assert (done.returncode == 0) == (status == 0), done.stderr
        return json.loads(done.stdout) if "--json" in words else done.stdout + done.stderr

    return run


def sockets(variables):
    return sorted(Path(variables["XDG_RUNTIME_DIR"]).glob("isthmus/*/plain.sock"))


def exchange(path, request):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(DEADLINE_SECONDS)
        connection.connect(str(path))
        connection.sendall(json.dumps(request).encode() + b"\n")
        with connection.makefile() as lines:
            return json.loads(lines.readline())


def test_they_show_the_cluster_and_a_running_task(server, run, tmp_path):
    status = run("status", "--json")
    assert (status["pid"], status["slots"], status["clients"]) == (server.cluster, 2, 1)
    assert "isthmus_" in run("status", "--metrics")
    assert f" {server.process.pid} " in run("nodes")
    (actor,) = run("actors", "--json")["actors"]
    assert (actor["type"], actor["restarts"]) == ("count", 0)
    assert "notes" in run("queues")

    began = tmp_path / "began"
    body = f"print('brewing', flush=True); open('{began}', 'w'); time.sleep(600)"
    code = f"import time\ndef brew(): {body}\nbrew()"
    server.send(f"python exec({code!r}, {{}})")
    eventually(began.exists, "the task runs")

    def running():
        tasks = run("tasks", "--state", "running", "--json")["tasks"]
        return [one["task"] for one in tasks if one["task"] != actor["id"]]

    (task,) = eventually(running, "the task is listed")
    assert "in brew" in run("stack", task)
    assert task in run("explain", task)
    eventually(lambda: "brewing" in run("output", task), "its output is shown")
    assert run("tasks", "--limit", "1", "--json")["more"]
    run("cancel", task)
    assert "cancelled" in server.line()
    assert "no task 0000000000000001-1" in run("explain", "1-1", status=1)


def test_the_others_say_why_they_cannot_work(server, run):
    worker = run("actors", "--json")["actors"][0]["worker"]
    for words in (["top"], ["alerts"], ["drain", worker]):
        assert "the cluster of IsthmusEmbedded does not have this command" in run(*words, status=1)
    assert server.ask("python 1") == "ok 1"


def test_two_servers_are_told_apart_also_after_a_restart(server, run, program, tmp_path, variables):
    (first,) = sockets(variables)
    with Server(program, tmp_path, variables) as other:
        assert other.ask("python 1") == "ok 1"
        assert f"{first}  ({program}, pid {server.process.pid})" in run("status", status=1)
        before = server.cluster
        os.kill(before, signal.SIGKILL)
        eventually(lambda: server.ask("python 1") == "ok 1", "the cluster runs again")
        for path in (first, first.parent):
            assert run("status", "--json", "--control", path)["pid"] == server.cluster != before
    eventually(lambda: sockets(variables) == [first], "the other cluster has removed its socket")
    assert run("status", "--json")["pid"] == server.cluster


def test_a_cluster_with_the_whole_api_stays_the_default(server, run, variables):
    command = [RELEASE / "isthmus", "scheduler"]
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as scheduler:
        try:
            assert json.loads(scheduler.stdout.readline())["pid"] == run("status", "--json")["pid"]
            assert f"pid {server.process.pid})" in run("status")
        finally:
            scheduler.kill()


def test_the_socket_is_private_and_outlives_wrong_requests(server, variables):
    (path,) = sockets(variables)
    assert [stat.S_IMODE(one.stat().st_mode) for one in (path, path.parent)] == [0o600, 0o700]
    with socket.socket(socket.AF_UNIX) as silent:
        silent.connect(str(path))
        assert "is not one of the command" in str(exchange(path, "status")["error"])
        later = {"header": {"format": 99, "release": "9.0"}, "body": {"status": {}}}
        assert "the command speaks protocol 99 (Isthmus 9.0)" in str(exchange(path, later)["error"])
    assert server.ask("count") == "ok 1"
