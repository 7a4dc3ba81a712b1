"""If a process lacks memory for a message, only the task that it belongs to fails."""

from __future__ import annotations

import resource
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import cluster_tasks as tasks
import numpy as np
import pytest
from kit.cluster import SUPPORT
from kit.ports import free_port
from scarce_memory import leave_room

import isthmus

if TYPE_CHECKING:
    from kit.cluster import Cluster

#: More than the room that `leave_room` leaves and a whole arena of malloc together.
LARGE = 130 << 20


@dataclass
class Network:
    """A cluster whose workers and clients connect over one kind of transport."""

    cluster: Cluster
    address: str
    #: The folder of the keys; None for a Unix socket.
    keys: Path | None

    def scheduler(self) -> subprocess.Popen[bytes]:
        if self.keys is None:
            return self.cluster.scheduler()
        return self.cluster.scheduler("--listen", self.address, "--keys", str(self.keys))

    def worker(self, *arguments: str, name: str = "worker") -> subprocess.Popen[bytes]:
        key = () if self.keys is None else ("--keys", str(self.keys / "worker.key"))
        return self.cluster.worker(*key, *arguments, name=name, address=self.address)

    def client(self) -> isthmus.Client:
        client = isthmus.Client(self.address, keys=self.client_key)
        self.cluster.clients.append(client)
        return client

    @property
    def client_key(self) -> str | None:
        return None if self.keys is None else str(self.keys / "client.key")


@pytest.fixture(params=["unix", "tcp"])
def network(request: pytest.FixtureRequest, cluster: Cluster) -> Network:
    if request.param == "unix":
        return Network(cluster, cluster.address, None)
    keys = cluster.make_keys()
    return Network(cluster, f"tcp://127.0.0.1:{free_port()}", keys)


def lift_limit(pid: int) -> None:
    """Undo `leave_room`."""
    _, most = resource.prlimit(pid, resource.RLIMIT_AS)
    resource.prlimit(pid, resource.RLIMIT_AS, (most, most))


def test_a_worker_without_memory_for_an_argument_fails_that_task_only(network: Network) -> None:
    network.scheduler()
    worker = network.worker()
    client = network.client()
    assert client.submit(len, b"1234").result(60) == 4
    leave_room(worker.pid)
    large = client.submit(len, bytes(LARGE))
    with pytest.raises(isthmus.TaskLost, match="no memory for 13"):
        large.result(60)
    assert [client.submit(len, bytes(n)).result(60) for n in range(20)] == list(range(20))
    lift_limit(worker.pid)
    assert client.submit(len, bytes(LARGE)).result(60) == LARGE
    assert network.cluster.log("worker").count("joined") == 1
    assert "connection to the scheduler is gone" not in network.cluster.log("worker")


def test_a_worker_without_memory_for_a_dependency_fails_that_task_only(network: Network) -> None:
    network.scheduler()
    maker = network.worker("--label", "is=maker", name="maker")
    other = network.worker("--label", "is=other", name="other")
    client = network.client()
    assert client.options(affinity={"is": "other"}).submit(len, b"1234").result(60) == 4
    leave_room(other.pid)
    made = client.options(affinity={"is": "maker"}).submit(tasks.repeated, "a", LARGE >> 20)
    there = client.options(affinity={"is": "other"})
    with pytest.raises(isthmus.TaskLost, match="no memory for 13"):
        there.submit(len, made).result(60)
    assert there.submit(len, b"1234").result(60) == 4
    assert client.options(affinity={"is": "maker"}).submit(len, made).result(60) == LARGE
    assert maker.poll() is None


def test_a_scheduler_without_memory_for_a_value_fails_that_task_only(network: Network) -> None:
    scheduler = network.scheduler()
    # The client would otherwise fetch the result at the worker.
    network.worker("--transfer-listen", "none")
    client = network.client()
    assert client.submit(len, b"1234").result(60) == 4
    leave_room(scheduler.pid)
    with pytest.raises(isthmus.LimitExceeded, match="no memory for 13"):
        client.submit(len, bytes(LARGE)).result(60)
    with pytest.raises(isthmus.LimitExceeded, match="bytes of its result"):
        client.submit(np.zeros, LARGE, np.uint8).result(60)
    assert client.submit(len, b"1234").result(60) == 4


def test_a_client_without_memory_for_a_result_fails_that_future_only(network: Network) -> None:
    network.scheduler()
    network.worker()
    program = f"""
import os, sys
import cluster_tasks as tasks, isthmus
from scarce_memory import leave_room
with isthmus.Client({network.address!r}, keys={network.client_key!r}) as client:
    assert client.submit(len, b"1234").result() == 4
    leave_room(os.getpid())
    large = client.submit(tasks.repeated, "a", {LARGE >> 20})
    try:
        large.result(60)
    except MemoryError as error:
        assert "no memory for" in str(error), str(error)
    else:
        raise AssertionError("the value came though there is no memory for it")
    assert client.submit(len, b"1234").result(60) == 4
    assert client.submit(len, large).result(60) == {LARGE}
"""
    done = subprocess.run(
        [sys.executable, "-c", program],
        cwd=SUPPORT,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.long
def test_a_value_may_exceed_the_credit_of_its_session(network: Network) -> None:
    network.scheduler()
    network.worker()
    client = network.client()
    array = np.zeros(600 << 20, np.uint8)
    array[-1] = 7
    assert client.put(array).result(120)[-1] == 7
