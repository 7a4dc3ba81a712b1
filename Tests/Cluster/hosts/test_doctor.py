"""`isthmus doctor`, from a laptop that reaches only the scheduler's port."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
import sys
import tempfile

import pytest
from kit.cluster import BINARY
from kit.lab import ADDRESS, connect, pause

from isthmus._commands.doctor import judging
from isthmus._commands.doctor.asking import Peer
from isthmus._commands.doctor.findings import Finding

KEYS = ("--keys", "~/keys/client.key")


def doctor(machine, *arguments, seconds=20):
    """The exit status, and the text of the findings of each level and topic. It has no executable."""
    command = (sys.executable, "-m", "isthmus", "doctor", "--json", "--timeout", seconds, *arguments)
    process = machine.start(*command, env={"ISTHMUS_BINARY": "/missing"})
    status, found = process.wait(), {}
    for one in json.loads(process.log):
        assert one["cure"] or one["level"] != "problem"
        key = f"{one['level']} {one['topic']}"
        found[key] = "\n".join([found.get(key, ""), one["text"], *one["details"], one["cure"]])
    return status, found


def test_a_busy_cluster_that_is_well(lab):
    lab.cluster("w1", "w2")

    def program():
        import time

        with connect() as client:
            busy = [client.options(affinity={"host": host}).submit(time.sleep, 600) for host in ("w1", "w2")]
            while not all(future.running() for future in busy):
                time.sleep(0.01)
            pause("busy")
            for future in busy:
                future.cancel(running=True)
            # The doctor has started the nodes of the cache.
            cache = client.cache("after")
            cache["key"] = 7
            return cache["key"]

    user = lab["laptop"].call(program)
    with user.paused("busy"):
        report = lab["laptop"].start(BINARY, "doctor", ADDRESS, *KEYS, "--timeout", "20s")
        assert report.wait() == 0
    topics = ["scheduler", "keys", "versions", "clocks", "packages", "ports", "workers"]
    assert [line.split()[:2] for line in report.log.splitlines()] == [["ok", topic] for topic in topics]
    assert "(6 tried)" in report.log
    assert user.result() == 7


def test_packages_a_firewall_and_a_name_that_means_loopback(lab):
    lab.cluster("w1")
    lab["head"].hosts_file.write_text("127.0.1.1 head\n")
    (lab["w2"].disk / "site/numpy-0.1.dist-info").mkdir(parents=True)
    for worker in [lab["head"].worker(), lab["w2"].worker(env={"PYTHONPATH": "/tmp/site"})]:
        worker.ready()
    lab["w2"].cut("w1")
    lab["laptop"].give_keys("client.key")
    status, found = doctor(lab["laptop"], ADDRESS, *KEYS, seconds=6)
    assert status == 1
    assert "on this machine, head, w1; 0.1 on w2" in found["problem packages"]
    assert 'packages=["numpy==' in found["problem packages"]
    assert "head listens on 127." in found["problem names"]
    for port in ("chunk", "cache"):
        assert f"from w1 to the {port} port of w2 ({lab['w2'].address}:" in found["problem ports"]
    assert "head" not in found["problem ports"]


@pytest.mark.long
def test_the_way_to_the_scheduler_and_a_silent_worker(lab):
    lab.cluster("w1", "w2", scheduler=("--worker-lease", "120"))
    laptop = lab["laptop"]
    laptop.give_keys("client.key", "worker.key")
    assert laptop.start(BINARY, "keys", "--directory", "other").wait() == 0
    for arguments, status, topic, words in [
        (("tcp://haed:7077", *KEYS), 3, "scheduler", "unknown name"),
        (("tcp://head:7078", *KEYS), 3, "scheduler", "open port 7078"),
        (("tcp://localhost:7077", *KEYS), 3, "scheduler", "--listen tcp://0.0.0.0:7077"),
        (("ipc:///tmp/nothing",), 3, "scheduler", "/tmp/nothing"),
        ((f"tcp://standby:7077,{ADDRESS}", *KEYS), 1, "scheduler", "does not reach tcp://standby"),
        ((ADDRESS,), 1, "keys", "needs a key"),
        ((ADDRESS, "--keys", "keys/worker.key"), 1, "keys", "copy client.key"),
        ((ADDRESS, "--keys", "other/client.key"), 1, "keys", "another scheduler"),
    ]:
        code, found = doctor(laptop, *arguments, seconds=2)
        assert code == status, found
        assert words in found[f"problem {topic}"]
    lab["w1"].processes[0].signal(signal.SIGSTOP)
    _, found = doctor(laptop, ADDRESS, *KEYS, seconds=4)
    assert "w1: it did not answer in time" in found["problem workers"]
    assert "ok packages" in found


def test_clocks_and_versions():
    here = Peer("here", "", python="3.12", version="2", ahead=(0, 0))
    scheduler = Peer("head", "", version="2", ahead=(29.9, 30.1))
    workers = [Peer("slow", "", python="3.11", ahead=(25, 31)), Peer("old", "", version="1")]
    assert [one.details for one in judging.clocks(here, scheduler, workers)] == [["here is 30.0 s behind"]]
    assert [one.details for one in judging.versions(here, scheduler, workers)] == [
        ["2 on here, head", "1 on old"],
        ["3.12 on here", "3.11 on slow"],
    ]


def test_a_remedy_has_the_name_that_the_manual_uses():
    assert Finding("problem", "ports", "one is closed", "open it.").lines()[-1].strip() == "Remedy: open it."


def test_the_text_of_peers_stays_text():
    lines = Finding("note", "workers", "a\x1b[2J\nb", details=["\u202e\x9b" * 9999] * 99).lines()
    assert lines[0].endswith(r"a\x1b[2J\nb")
    assert "".join(lines).isprintable()
    assert len(lines) == 14


def test_ctrl_c_ends_a_doctor_that_the_executable_has_started():
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as silent:
        silent.bind(f"{folder}/s")
        silent.listen()
        silent.settimeout(60)
        command = [BINARY, "doctor", f"ipc://{folder}/s", "--timeout", "40", "--python", sys.executable]
        with subprocess.Popen(command) as process:
            try:
                with silent.accept()[0]:
                    process.send_signal(signal.SIGINT)
                    assert process.wait(20) == 130
            finally:
                process.kill()
