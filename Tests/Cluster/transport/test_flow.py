"""Large values cross the TCP link of a client in chunks, and its small tasks do not wait for them."""

from __future__ import annotations

import contextlib
import hashlib
import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import CancelledError
from dataclasses import dataclass
from typing import Any

import cluster_tasks as tasks
import numpy as np
import pytest
from kit.cluster import RELEASE, Cluster, eventually
from kit.ports import free_port
from kit.proxy import Proxy

import isthmus
from isthmus._session.link.transfers import Transfers

MIB = 1 << 20
#: At this speed, a value of `LARGE` MiB would take ten seconds. The tests open the proxy before that.
SLOW = 4 * MIB
LARGE = 40
FAST = float("inf")


@dataclass
class Remote:
    """A cluster with one slot, whose clients connect through a slow proxy."""

    cluster: Cluster
    proxy: Proxy
    #: Those of the scheduler.
    arguments: list[str]

    def client(self, port: int = 0) -> isthmus.Client:
        keys = self.cluster.directory / "keys" / "client.key"
        client = isthmus.Client(f"tcp://127.0.0.1:{port or self.proxy.port}", keys=keys)
        self.cluster.clients.append(client)
        return client

    def wait_for_chunks(self) -> None:
        """Wait until more has passed the proxy than small tasks and a first window could explain."""
        enough = self.proxy.forwarded + MIB
        eventually(lambda: self.proxy.forwarded > enough, "chunks are on their way")


@pytest.fixture
def remote(cluster: Cluster) -> Iterator[Remote]:
    keys = cluster.make_keys()
    port = free_port()
    arguments = ["--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys), "--object-memory", "64MiB"]
    # The chunks would pass by the proxy.
    arguments += ["--chunk-port", "none"]
    cluster.scheduler(*arguments)
    cluster.worker()
    proxy = Proxy(port, SLOW)
    yield Remote(cluster, proxy, arguments)
    proxy.bytes_per_second = FAST
    for client in cluster.clients:
        client.shutdown(cancel_futures=True)
    # A goodbye is not confirmed, so it may be cut off. A scheduler that stops would wait for that client.
    for name, process in cluster.processes.items():
        if process.poll() is None:
            cluster.kill(name)
    proxy.close()


def fetch(future: isthmus.Future[Any]) -> list[Any]:
    """Request the value without waiting. The list gets it when it has arrived."""
    arrived: list[Any] = []
    future.add_done_callback(lambda done: arrived.append(done.result()))
    return arrived


def run_small_tasks(client: isthmus.Client) -> None:
    """One after the other, so that each needs a round trip of its own."""
    assert [client.submit(tasks.double, n).result(60) for n in range(8)] == list(range(0, 16, 2))


def scheduler_bytes(client: isthmus.Client) -> int:
    return client.memory()[-1].memory_bytes


def test_small_tasks_overtake_a_fetched_value_which_survives_a_cut(remote: Remote) -> None:
    client = remote.client()
    large = client.submit(tasks.noise, LARGE)
    arrived = fetch(large)
    remote.wait_for_chunks()
    run_small_tasks(client)
    remote.proxy.cut()
    remote.wait_for_chunks()
    assert not arrived
    remote.proxy.bytes_per_second = FAST
    assert large.result(60) == tasks.noise(LARGE)
    eventually(lambda: scheduler_bytes(client) == 0, "the scheduler lets go of the value")


def test_a_durable_client_fetches_in_chunks_from_the_next_leader_too(remote: Remote) -> None:
    cluster = remote.cluster

    def restart() -> None:
        cluster.kill("scheduler")
        cluster.scheduler(*remote.arguments, "--state", str(cluster.directory / "state"))

    restart()
    client = remote.client()
    large = client.submit(tasks.noise, LARGE)
    arrived = fetch(large)
    remote.wait_for_chunks()
    run_small_tasks(client)
    restart()
    remote.wait_for_chunks()
    run_small_tasks(client)
    assert not arrived
    remote.proxy.bytes_per_second = FAST
    assert large.result(60) == tasks.noise(LARGE)


@pytest.mark.parametrize("is_put", [False, True], ids=["argument", "put"])
def test_small_tasks_overtake_a_sent_value_which_survives_a_cut(remote: Remote, is_put: bool) -> None:
    client = remote.client()
    value = tasks.noise(LARGE)
    argument: Any = client.put(value) if is_put else value
    large = client.submit(tasks.digest, argument)
    first = argument if is_put else large
    remote.wait_for_chunks()
    run_small_tasks(client)
    assert "still sending" in remote.cluster.verb("explain", first.task_id).stdout
    remote.proxy.cut()
    remote.wait_for_chunks()
    assert not first.done()
    remote.proxy.bytes_per_second = FAST
    assert large.result(60) == hashlib.sha256(value).digest()


def test_small_tasks_of_a_swift_client_overtake_values_which_survive_cuts(remote: Remote) -> None:
    keys = remote.cluster.directory / "keys" / "client.key"
    address = f"tcp://127.0.0.1:{remote.proxy.port}"
    command = [str(RELEASE / "TestFunctions"), "flow", address, str(keys), str(LARGE * MIB)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout is not None
        try:
            for name in ("argument", "put", "value"):
                remote.wait_for_chunks()
                print(file=program.stdin, flush=True)
                assert program.stdout.readline() == "small\n"
                remote.proxy.cut()
                remote.wait_for_chunks()
                remote.proxy.bytes_per_second = FAST
                assert program.stdout.readline() == f"{name}\n"
                remote.proxy.bytes_per_second = SLOW
                print(file=program.stdin, flush=True)
            assert program.wait(60) == 0
        finally:
            program.kill()


def test_an_upload_ends_with_its_task(remote: Remote) -> None:
    client = remote.client()
    cancelled = client.put(bytes(LARGE * MIB))
    dependent = client.submit(len, cancelled)
    late = client.options(deadline=0.2).submit(len, bytes(LARGE * MIB))
    refused = client.submit(len, bytes(65 * MIB))
    remote.wait_for_chunks()
    assert cancelled.cancel()
    with pytest.raises(CancelledError):
        dependent.result(60)
    with pytest.raises(TimeoutError, match="deadline"):
        late.result(60)
    with pytest.raises(isthmus.LimitExceeded, match="object store of the scheduler"):
        refused.result(60)
    # Uploads are read in order, so this one would come after the others.
    assert client.submit(len, bytes(2 * MIB)).result(60) == 2 * MIB
    assert remote.proxy.forwarded < LARGE * MIB
    assert not client._engine.ledger.uploads


def test_a_value_arrives_although_its_holder_is_killed(remote: Remote) -> None:
    client = remote.client()
    # The store has room for one of them, so the second is still only at the worker.
    values = [client.submit(tasks.repeated, letter, LARGE) for letter in "ab"]
    eventually(lambda: all(value.done() for value in values), "both tasks end")
    for value in values:
        fetch(value)
    remote.wait_for_chunks()
    remote.cluster.kill("worker")
    remote.cluster.worker(name="other")
    remote.proxy.bytes_per_second = FAST
    assert [value.result(60) for value in values] == [tasks.repeated(letter, LARGE) for letter in "ab"]


@pytest.mark.parametrize("is_lost", [False, True], ids=["goes on", "starts again"])
def test_a_stopped_client_gives_way_to_others(remote: Remote, is_lost: bool) -> None:
    stopped, other = remote.client(), remote.client(remote.proxy.target_port)
    large = stopped.submit(tasks.repeated_random_word, LARGE)
    arrived = fetch(large)
    remote.wait_for_chunks()
    # With this lock held, the client answers nothing.
    with stopped._engine.ledger.link_lock:
        assert len(other.submit(bytes, LARGE * MIB).result(60)) == LARGE * MIB
        eventually(lambda: other.memory()[-1].objects == 0, "only the worker has the value")
        if is_lost:
            remote.cluster.kill("worker")
            remote.cluster.worker(name="other")
    assert not arrived
    remote.proxy.bytes_per_second = FAST
    # The bytes differ each time that they are computed, and must not be mixed.
    assert large.result(60) == large.result()[:8] * (LARGE * MIB // 8)


@pytest.mark.parametrize("leaves", [False, True], ids=["released", "client leaves"])
def test_an_abandoned_value_is_not_sent_to_its_end(remote: Remote, leaves: bool) -> None:
    client, watcher = remote.client(), remote.cluster.client()
    large = client.submit(tasks.noise, LARGE)
    eventually(large.done, "the task ends")
    with pytest.raises(TimeoutError):
        large.result(0.01)
    remote.wait_for_chunks()
    assert scheduler_bytes(watcher) >= LARGE * MIB
    if leaves:
        client._engine.interrupt(wait=True)
    del large
    eventually(lambda: scheduler_bytes(watcher) == 0, "the scheduler lets go of the value")
    assert remote.proxy.forwarded < LARGE * MIB


def test_many_values_with_buffers_cross_in_both_directions(remote: Remote) -> None:
    client = remote.client(remote.proxy.target_port)
    sizes = (MIB + 1, 0, 256 << 10, 70_000)
    values = [[np.frombuffer(os.urandom(size), np.uint8).copy() for size in sizes] for _ in range(20)]
    futures = [client.submit(tasks.sleep_then, 0, value) for value in values]
    futures += [client.put(value) for value in values]
    arrivals = [fetch(future) for future in futures]
    for future, value in zip(futures, values * 2, strict=True):
        assert all(np.array_equal(a, b) for a, b in zip(future.result(60), value, strict=True))
        assert future.result()[0].flags.writeable
    eventually(lambda: all(arrivals), "all callbacks run")


@pytest.mark.parametrize("step", ["take", "parts", "delivered"])
def test_transfers_survive_interrupts(remote: Remote, monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    client = remote.client(remote.proxy.target_port)
    link, original, calls = client._engine.link, getattr(Transfers, step), []

    def interrupted(*arguments: Any) -> Any:
        result = original(*arguments)
        calls.append(None)
        if len(calls) in (1, 4, 9, 14, 19):
            raise KeyboardInterrupt
        return result

    monkeypatch.setattr(Transfers, step, interrupted)
    value = tasks.noise(2)
    # Keep the background thread out, since only the main thread is ever interrupted.
    with client._engine.ledger.link_lock:
        future = client.submit(tasks.sleep_then, 0, value)
        arrived = fetch(future)

        def turn() -> bool:
            with contextlib.suppress(KeyboardInterrupt):
                link.turn()
            return future.done() and not link.receiver.transfers._downloads

        eventually(turn, "the value is back")
    assert calls
    assert future.result(60) == value
    eventually(lambda: arrived, "the callback runs")
    run_small_tasks(client)
