"""Workers that join by gossip, on the loopback interface."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, Cluster, eventually
from kit.gossip import Members, run
from kit.needs import require
from kit.ports import free_port

import isthmus

pytestmark = pytest.mark.timing

FUNCTIONS = str(RELEASE / "TestFunctions")


@pytest.fixture
def taken() -> Iterator[str]:
    """An address whose UDP port is taken by a socket that never answers, and whose TCP port is free."""
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        while not udp.getsockname()[1]:
            with contextlib.suppress(OSError):
                udp.bind(("127.0.0.1", free_port()))
        yield f"127.0.0.1:{udp.getsockname()[1]}"


def has_udp_socket(pid: int) -> bool:
    require("iproute2")
    return f"pid={pid}," in subprocess.check_output(["ss", "-Huanp"], text=True)


def test_a_worker_follows_a_failover_to_a_scheduler_it_was_never_told_of(
    redis: str, cluster: Cluster
) -> None:
    members = Members(cluster)
    members.worker("one", members.scheduler("first", "--state", redis)["addresses"][-1])
    members.worker("two", members.ready("one")["gossip"], "--label", "zone=a", "--swift", FUNCTIONS)
    members.worker("engine", members.ready("two")["gossip"], "--backend", "futures?slots=1")
    members.ready("engine")
    second = members.scheduler("second", "--state", redis, "--join", members.ready("one")["gossip"])
    members.expect("second", "role", first="leader", second="standby", one="worker", two="worker")
    assert members.seen_by("second")["two"]["offer"].endswith(",label.zone=a")
    members.stop("one")
    members.expect("second", one="left")

    def outer() -> int:
        return isthmus.get_client().submit(os.getppid).result()

    client = isthmus.Client([members.at("first").address, second["address"]])
    cluster.clients.append(client)
    # The executors get clients of their own, which have to follow too.
    assert client.submit(outer).result(DEADLINE_SECONDS) == cluster.processes["two"].pid
    assert client.submit(isthmus.swift("fib"), 2).result(DEADLINE_SECONDS) == 1
    cluster.kill("first")
    assert client.submit(outer).result(DEADLINE_SECONDS) == cluster.processes["two"].pid
    assert client.submit(isthmus.swift("fib"), 2).result(DEADLINE_SECONDS) == 1
    assert client.options(backend="futures").submit(abs, -1).result(DEADLINE_SECONDS) == 1
    members.expect("second", "role", first="scheduler", second="leader")
    members.expect("second", first="dead", two="alive")
    assert members.at("second").verb("members").stdout.splitlines()[1].split()[:2] == ["second", "leader"]
    for name in ("two", "engine"):
        members.stop(name)


def test_a_worker_waits_for_its_file_to_name_a_member(cluster: Cluster, taken: str, tmp_path: Path) -> None:
    members, path = Members(cluster), tmp_path / "hosts"
    path.write_text(taken)
    for name in ("patient", "stopped"):
        members.worker(name, path)
    eventually(lambda: "no member answers" in cluster.log("stopped"), "a warning")
    members.stop("stopped")
    head = members.scheduler("head")
    # Replaced at once, because half a line would name another port.
    new = tmp_path / "new"
    new.write_text(f"# hosts\r\n\r\n{taken}\r\n\t{head['gossip']}  # head\r\n", encoding="utf-8-sig")
    new.replace(path)
    assert members.ready("patient")["scheduler"] == head["addresses"][-1]


def test_a_scheduler_starts_although_its_udp_port_is_taken(cluster: Cluster, taken: str) -> None:
    members = Members(cluster)
    members.worker("one", members.scheduler("head", listen=taken)["gossip"])
    assert members.ready("one")["scheduler"] == f"tcp://{taken}"
    assert "the UDP port is taken" in cluster.log("head")
    assert has_udp_socket(cluster.processes["head"].pid)


@pytest.mark.parametrize("case", ["one machine", "old keys", "turned off"])
def test_no_port_is_opened_without_gossip(cluster: Cluster, case: str) -> None:
    members = Members(cluster)
    if case == "old keys":
        members.set_gossip_line("")
    if case == "one machine":
        cluster.scheduler()
        cluster.worker()
    else:
        off = ["--gossip-listen", "none"] if case == "turned off" else []
        cluster.scheduler("--listen", "tcp://127.0.0.1:0", "--keys", str(members.keys), *off)
        address = members.ready("scheduler")["addresses"][-1]
        cluster.worker("--keys", str(members.keys / "worker.key"), address=address)
    assert not any(has_udp_socket(process.pid) for process in cluster.processes.values())
    assert "does not gossip" in cluster.verb("members").stdout


def test_wrong_command_lines_are_explained(cluster: Cluster, taken: str, tmp_path: Path) -> None:
    worker = ("worker", "--keys", Members(cluster).keys / "worker.key")
    (tmp_path / "hosts").write_text(f"{taken}\n\n127.0.0.1:port\n")
    for message, arguments in {
        "--connect ADDRESS or --join HOST": worker,
        "not both": (*worker, "--join", taken, "--connect", f"tcp://{taken}"),
        "--join needs --keys": ("worker", "--join", taken),
        "a worker needs worker.key": ("worker", "--keys", worker[2].with_name("client.key"), "--join", taken),
        "give a free UDP": ("worker", "--keys", worker[2].parent, "--join", taken, "--gossip-listen", taken),
        "a port from 1 to 65535": (*worker, "--join", "127.0.0.1:65536"),
        "hosts, line 3": (*worker, "--join", taken, "--join", tmp_path / "hosts"),
        "No such file": (*worker, "--join", tmp_path / "missing"),
        "give a free UDP port": (*worker, "--join", taken, "--gossip-listen", taken),
        "gossip needs --listen": ("scheduler", "--directory", cluster.directory, "--join", taken),
    }.items():
        done = run(*arguments)
        assert done.returncode in (1, 2)
        assert message in done.stderr
