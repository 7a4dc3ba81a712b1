"""Batches keep tasks and their results without the client that submitted them."""

from __future__ import annotations

import contextlib
import getpass
import os
import signal
import subprocess
import sys
from collections.abc import Iterator

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, IMPORT_PATH, Cluster, eventually
from kit.ports import free_port
from kit.state import lines, up

import isthmus

#: Submits with a detached client, and ends without a shutdown while the first task cannot end.
PROGRAM = """
import sys, isthmus, cluster_tasks
batch = isthmus.Client(sys.argv[1]).detached()
first = batch.submit(cluster_tasks.wait_for_file, sys.argv[2], 10)
batch.map(lambda a, b: a + b, [first] * 3, range(3))
batch.submit(int, "seven")
print(batch.name)
"""
#: Fetches and drops three results, and then waits for one task.
WAITING_PROGRAM = """
import sys, time, isthmus, cluster_tasks
client = isthmus.Client(sys.argv[1], keys=sys.argv[2], name=sys.argv[3] or None)
for _ in range(3):
    client.submit(bytes, 300_000).result()
while any(batch.unfetched for batch in client.batches()):
    time.sleep(0.01)
future = client.submit(cluster_tasks.wait_for_file, sys.argv[4], 10)
client.flush()
print("accepted", flush=True)
assert future.result() == 10
"""


@pytest.fixture
def client(cluster: Cluster) -> isthmus.Client:
    """A client of a cluster without a store."""
    cluster.scheduler()
    cluster.worker(slots=2)
    return cluster.client()


def names(client: isthmus.Client) -> list[str]:
    return [batch.name for batch in client.batches()]


def test_detached_tasks_outlive_their_program(cluster: Cluster, client: isthmus.Client) -> None:
    gate = cluster.directory / "gate"
    name = subprocess.run(
        [sys.executable, "-c", PROGRAM, cluster.address, str(gate)],
        env=os.environ | {"PYTHONPATH": IMPORT_PATH},
        stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE_SECONDS,
    ).stdout.strip()  # fmt: skip
    eventually(lambda: not client.batches()[0].connected, "the program has left")
    (batch,) = client.batches()
    assert (batch.name, batch.user, batch.unfinished + batch.finished) == (name, getpass.getuser(), 5)

    *values, failed = client.attach(name)
    total = client.submit(sum, values)
    gate.touch()
    assert total.result(DEADLINE_SECONDS) == 43
    assert [future.result() for future in values] == [10, 10, 11, 12]
    assert isinstance(failed.exception(DEADLINE_SECONDS), ValueError)

    with pytest.raises(isthmus.UnknownBatch, match=f"no batch 'typo'.*{name}"):
        client.attach("typo")
    client.forget(name)
    assert not client.batches()
    with pytest.raises(isthmus.UnknownBatch):
        client.forget(name)


def test_a_cancellation_reaches_a_batch_and_an_interrupt_does_not(
    cluster: Cluster, client: isthmus.Client
) -> None:
    gate = cluster.directory / "gate"
    for value in (1, 2):
        with pytest.raises(KeyboardInterrupt), client.detached("night") as batch:  # noqa: PT012
            left = batch.submit(tasks.wait_for_file, str(gate), value)
            raise KeyboardInterrupt
    with pytest.raises(isthmus.ClusterError, match=r"attach\('night'\)"):
        left.result()
    assert [batch.sessions for batch in client.batches()] == [2]

    reader = cluster.client()
    futures = reader.attach("night")
    reader.shutdown(cancel_futures=True)
    assert all(future.cancelled() for future in futures)
    with pytest.raises(KeyboardInterrupt), cluster.client() as other:  # noqa: PT012
        assert other.attach("night")[0].cancel(running=True)
        raise KeyboardInterrupt
    first, second = client.attach("night")
    with pytest.raises(isthmus.CancelledError):
        first.result(DEADLINE_SECONDS)
    gate.touch()
    assert second.result(DEADLINE_SECONDS) == 2


def test_a_detached_client_says_if_its_tasks_were_not_accepted(cluster: Cluster) -> None:
    cluster.scheduler()
    batch = cluster.client(reconnect_timeout=0.1).detached()
    cluster.kill("scheduler")
    with pytest.raises(isthmus.SessionLost), batch:
        batch.submit(tasks.double, 1)


def test_results_are_found_after_everything_was_stopped(cluster: Cluster) -> None:
    up(cluster)
    log = cluster.directory / "log"
    with cluster.client(name="named") as client:
        assert client.submit(tasks.append, str(log), "once").result(DEADLINE_SECONDS) == "once"
        with client.detached("large") as batch:
            batch.submit(tasks.repeated, "a", 3).exception(DEADLINE_SECONDS)
    with cluster.client() as unnamed:
        unnamed.submit(tasks.double, 1)
    cluster.processes["up"].terminate()
    assert cluster.processes["up"].wait(DEADLINE_SECONDS) == 0

    up(cluster)
    client = cluster.client()
    assert names(client) == ["named", "large"]
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("named")] == ["once"]
    assert [future.result(DEADLINE_SECONDS) for future in client.attach("large")] == [b"a" * (3 << 20)]
    assert lines(log) == ["once"]


def test_only_fetched_results_are_dropped_after_the_retention(cluster: Cluster) -> None:
    cluster.scheduler("--results-retention", "1")
    cluster.worker()
    client = cluster.client()
    for name in ("unfetched", "fetched"):
        with client.detached(name) as batch:
            batch.submit(tasks.double, 1).result(DEADLINE_SECONDS)
    assert client.attach("fetched")[0].result(DEADLINE_SECONDS) == 2
    eventually(lambda: names(client) == ["unfetched"], "the fetched result is dropped")


def test_reading_a_batch_under_its_own_name_adds_nothing_to_it(cluster: Cluster) -> None:
    up(cluster)
    with cluster.client(name="night") as client:
        client.submit(tasks.double, 1)
    for _ in range(3):
        with cluster.client(name="night") as client:
            assert [future.result(DEADLINE_SECONDS) for future in client.attach("night")] == [2]


def test_a_large_result_counts_as_fetched_only_when_it_was_sent(cluster: Cluster) -> None:
    cluster.scheduler("--results-max", "8MiB")
    cluster.worker()
    client = cluster.client()
    gate = cluster.directory / "gate"
    with client.detached("night") as batch:
        batch.submit(tasks.wait_for_file, str(gate), 0)
        for letter in "abcd":
            batch.submit(tasks.repeated, letter, 3)
    gate.touch()
    eventually(lambda: client.batches()[0].finished == 5, "the batch ends")
    assert cluster.verb("results", "night").stdout.count("a large value") == 4
    assert client.batches()[0].unfetched == 4

    words = r"'late' lacks a task.*--results-max"
    with pytest.raises(isthmus.TaskRefused, match=words), client.detached("late") as batch:
        batch.submit(tasks.double, 1)
    kept = client.attach("night", skip_missing=True)
    values = [future.result(DEADLINE_SECONDS) for future in kept[-4:]]
    assert values == [tasks.repeated(letter, 3) for letter in "abcd"]
    assert client.batches()[0].unfetched == 0


def test_what_a_connected_client_uses_takes_no_room_from_batches(cluster: Cluster) -> None:
    cluster.scheduler("--state", str(cluster.directory / "state"), "--results-max", "2MiB")
    cluster.worker()
    client = cluster.client(name="service")
    held = client.submit(tasks.repeated, "a", 3)
    assert held.exception(DEADLINE_SECONDS) is None
    with client.detached("night") as batch:
        batch.submit(tasks.double, 1)
    assert client.attach("night")[0].result(DEADLINE_SECONDS) == 2
    assert "night" in names(client)
    assert len(held.result(DEADLINE_SECONDS)) == 3 << 20


@contextlib.contextmanager
def lost_for_a_while(cluster: Cluster, name: str, *arguments: str) -> Iterator[isthmus.Client]:
    """Run `WAITING_PROGRAM`, which is lost inside the block and back after it. Yields another client."""
    # A client on the scheduler's machine is not lost while its process exists.
    keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    remote = ("--listen", address, "--keys", str(keys), "--client-lease", "3")
    cluster.scheduler("--state", str(cluster.directory / "state"), *remote, *arguments)
    cluster.worker()
    command = [sys.executable, "-c", WAITING_PROGRAM, address, str(keys / "client.key"), name]
    cluster.expected_dead |= {"keys", "program"}
    program = cluster.processes["program"] = subprocess.Popen(
        [*command, str(cluster.directory / "gate")],
        env=os.environ | {"PYTHONPATH": IMPORT_PATH},
        stdout=subprocess.PIPE,
    )
    assert program.stdout is not None
    assert program.stdout.readline() == b"accepted\n"
    program.send_signal(signal.SIGSTOP)
    try:
        eventually(lambda: "client is gone" in cluster.log("scheduler"), "the client is lost")
        yield cluster.client()
    finally:
        program.send_signal(signal.SIGCONT)
    eventually(lambda: "client is back" in cluster.log("scheduler"), "the client is back")


def test_a_reader_of_a_lost_client_gets_the_outcome_after_that_client_has_returned(cluster: Cluster) -> None:
    with lost_for_a_while(cluster, "") as reader:
        future = reader.attach(names(reader)[0])[-1]
        reader.flush()
    assert not names(reader)
    (cluster.directory / "gate").touch()
    assert future.result(DEADLINE_SECONDS) == 10
    assert cluster.processes["program"].wait(DEADLINE_SECONDS) == 0


def test_what_a_client_had_dropped_before_it_was_lost_makes_room_after_its_return(cluster: Cluster) -> None:
    with lost_for_a_while(cluster, "service", "--results-max", "1MiB") as client:
        pass
    with client.detached("night") as batch:
        batch.submit(len, batch.put(bytes(300_000)))
        batch.flush()
        batch.submit(tasks.double, 1)
    (cluster.directory / "gate").touch()
    assert client.attach("night")[-1].result(DEADLINE_SECONDS) == 2


def test_an_accepted_task_that_no_worker_can_run_any_more_is_no_error_of_flush(cluster: Cluster) -> None:
    cluster.scheduler("--unservable-grace", "1")
    cluster.worker()
    cluster.worker("--resource", "licence=1", name="special")
    batch, gate = cluster.client().detached(), cluster.directory / "gate"
    value = batch.submit(tasks.wait_for_file, str(gate), 0)
    future = batch.options(resources={"licence": 1}).submit(tasks.double, value)
    batch.flush()
    cluster.kill("special")
    gate.touch()
    assert isinstance(future.exception(DEADLINE_SECONDS), isthmus.TaskRefused)
    batch.shutdown()
