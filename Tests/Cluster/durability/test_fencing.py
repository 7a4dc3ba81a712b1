"""A leader that is paused beyond its lease commits nothing when it returns, and can lead again later."""

from __future__ import annotations

import signal
import socket
import sys
import threading
from typing import Any

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.ports import free_port
from kit.proxy import Proxy
from kit.state import lines
from redis import Redis

import isthmus

MARK = "sent to the former leader"
META, LOG = "isthmus:{default}:meta", "isthmus:{default}:log"


class HoldingProxy(Proxy):
    """Holds back the first write that contains `MARK`, like a packet that is late."""

    def __init__(self, target_port: int) -> None:
        self.is_holding, self.may_pass = threading.Event(), threading.Event()
        #: The connection to Redis of that write, and what Redis has answered there since it was passed on.
        self.late: socket.socket | None = None
        self.answer = b""
        super().__init__(target_port)

    def pump(self, source: socket.socket, sink: socket.socket) -> None:
        try:
            while data := source.recv(65_536):
                if MARK.encode() in data and not self.is_holding.is_set():
                    self.is_holding.set()
                    self.may_pass.wait()
                    self.late = sink
                if source is self.late:
                    self.answer += data
                sink.sendall(data)
        except OSError:
            return


@pytest.mark.timing
def test_a_paused_leader_is_fenced_and_leads_again(redis: str, cluster: Cluster) -> None:
    folder = cluster.directory
    keys, gate, log = folder / "keys", folder / "gate", folder / "log"
    cluster.make_keys()
    store: Any = Redis.from_url(redis)
    proxy = HoldingProxy(int(redis.rpartition(":")[2]))
    addresses = {name: f"tcp://127.0.0.1:{free_port()}" for name in "ab"}
    for name, state, sign in (("a", f"redis://127.0.0.1:{proxy.port}", "scheduler leads"), ("b", redis, "{")):
        cluster.start(
            name, "scheduler", "--directory", str(folder / name), "--listen", addresses[name],
            "--keys", str(keys), "--state", state,
        )  # fmt: skip
        eventually(lambda: sign in cluster.log(name), f"{name} is ready")  # noqa: B023 - called at once
    both = ",".join(addresses.values())
    cluster.start(
        "worker", "worker", "--connect", both, "--keys", str(keys / "worker.key"), "--slots", "2",
        "--python", sys.executable,
    )  # fmt: skip
    client, loyal = (isthmus.Client(address, keys=keys) for address in (both, addresses["a"]))
    cluster.clients += [client, loyal]
    running = client.submit(tasks.append_and_wait, str(log), str(gate))
    eventually(lambda: lines(log), "the task runs")
    position = b"last:" + store.hget(META, "term")

    # The leader is paused with a commit on its way, which reaches Redis after the other has taken over.
    stale = loyal.submit(len, MARK)
    assert proxy.is_holding.wait(DEADLINE_SECONDS)
    cluster.processes["a"].send_signal(signal.SIGSTOP)
    assert client.submit(tasks.double, 1).result(DEADLINE_SECONDS) == 2
    written = store.hget(META, position)
    proxy.may_pass.set()
    assert b"fenced" in eventually(lambda: proxy.answer, "Redis answers the late commit")
    cluster.processes["a"].send_signal(signal.SIGCONT)
    eventually(lambda: "deposed and becomes a standby" in cluster.log("a"), "it notices")
    assert client.submit(tasks.double, 2).result(DEADLINE_SECONDS) == 4
    assert store.hget(META, position) == written
    assert MARK.encode() not in b"".join(store.lrange(LOG, 0, -1))
    assert not stale.done()

    cluster.kill("b")
    assert stale.result(DEADLINE_SECONDS) == len(MARK)
    gate.touch()
    assert running.result(DEADLINE_SECONDS) == "done"
    assert lines(log) == ["run"]
    for each in (client, loyal):
        each.shutdown()
    assert "a peer was refused" not in cluster.log("a") + cluster.log("b")
    for name in ("a", "worker"):
        cluster.kill(name)
    proxy.close()
