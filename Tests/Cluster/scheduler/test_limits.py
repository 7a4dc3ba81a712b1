"""High load and invalid input: memory is limited, and only the client that causes an error receives it."""

from __future__ import annotations

import itertools
import mmap
import os
import pickle
import random
import socket
import sys
import types
from collections.abc import Iterator
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import Cluster, eventually, resident_bytes, temporary_cluster

import isthmus

MEGABYTE = 1 << 20


@pytest.fixture(scope="module")
def shared() -> Iterator[Cluster]:
    with temporary_cluster() as made:
        made.scheduler()
        made.worker()
        yield made


@pytest.fixture
def client(shared: Cluster) -> Iterator[isthmus.Client]:
    made = shared.client()
    yield made
    made.close()


@pytest.mark.long
def test_200_000_tasks_for_one_slot(cluster: Cluster) -> None:
    scheduler = cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    futures = [client.submit(tasks.double, n) for n in range(200_000)]
    highest = resident_bytes(scheduler.pid)
    total = 0
    for number, future in enumerate(futures):
        total += future.result(120)
        if number % 1_000 == 0:
            highest = max(highest, resident_bytes(scheduler.pid))
    assert total == sum(2 * n for n in range(200_000))
    assert highest < 300 * MEGABYTE


def test_map_over_an_endless_generator_is_lazy_and_bounded(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    drawn = itertools.count()
    endless = (next(drawn) for _ in itertools.repeat(None))
    before = resident_bytes(os.getpid())
    results = cluster.client().map(tasks.double, endless)
    assert list(itertools.islice(results, 10)) == [2 * n for n in range(10)]
    del results
    assert next(drawn) < 1_000_000
    assert resident_bytes(os.getpid()) - before < 100 * MEGABYTE


def test_an_argument_beyond_memory_is_refused_at_submit_by_a_named_limit(client: isthmus.Client) -> None:
    with pytest.raises(isthmus.LimitExceeded, match="ISTHMUS_PAYLOAD_BYTES_MAX raises it"):
        client.submit(len, pickle.PickleBuffer(mmap.mmap(-1, 17 << 30, mmap.MAP_PRIVATE, mmap.PROT_READ)))
    assert client.submit(tasks.double, 1).result(60) == 2


def test_an_argument_that_cannot_be_pickled_is_named(client: isthmus.Client) -> None:
    with pytest.raises(TypeError, match="refuses to be pickled"):
        client.submit(tasks.double, tasks.RefusesPickle()).result(60)
    assert client.submit(tasks.double, 1).result(60) == 2


def test_a_result_that_cannot_be_pickled_is_an_error_of_its_task(client: isthmus.Client) -> None:
    future = client.submit(tasks.make_unpicklable)
    with pytest.raises(TypeError, match="refuses to be pickled") as caught:
        future.result(60)
    assert "make_unpicklable returned cluster_tasks.RefusesPickle" in str(caught.value)
    assert future.outcome.reason == "notSerializable"


@pytest.mark.parametrize("kind", ["bytes", "bytearray", "text", "list"])
def test_a_result_over_the_limit_is_an_error_of_its_task(
    cluster: Cluster, tmp_path: Path, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ISTHMUS_PAYLOAD_BYTES_MAX", str(64 * MEGABYTE))
    scheduler = cluster.scheduler()
    worker = cluster.worker()
    client = cluster.client()
    executor = client.submit(tasks.pid).result(60)
    before = {process: resident_bytes(process.pid) for process in (worker, scheduler)}
    trace = tmp_path / "trace"
    future = client.options(retries=3).submit(tasks.make_and_count, str(trace), kind, 75 * MEGABYTE)
    with pytest.raises(isthmus.LimitExceeded, match=r"payload_bytes_max \(67108864 bytes\)") as caught:
        future.result(60)
    assert "make_and_count returned 7864" in str(caught.value)
    assert "return less" in str(caught.value)
    assert (future.outcome.status, future.outcome.reason) == ("exception", "limitExceeded")
    assert (future.outcome.attempt, trace.read_text()) == (1, f"{kind}\n")
    assert client.submit(tasks.pid).result(60) == executor
    assert resident_bytes(worker.pid) < before[worker] + 40 * MEGABYTE
    assert resident_bytes(scheduler.pid) < before[scheduler] + 40 * MEGABYTE


def test_an_exception_with_its_own_constructor_is_restored(client: isthmus.Client) -> None:
    with pytest.raises(tasks.TwoArgumentError, match=r"^first and second$") as caught:
        client.submit(tasks.raise_two_argument_error).result(60)
    assert caught.value.second == "second"
    assert "raise_two_argument_error" in str(caught.value.__cause__)
    assert "KeyError: 'the cause'" in str(caught.value.__cause__)


def test_an_exception_keeps_its_class_without_what_cannot_be_pickled(client: isthmus.Client) -> None:
    with pytest.raises(tasks.HeldLockError, match="held") as caught:
        client.submit(tasks.raise_unrebuildable).result(60)
    assert not hasattr(caught.value, "lock")
    assert "raise_unrebuildable" in str(caught.value.__cause__)


def test_a_module_that_the_worker_lacks_is_named(client: isthmus.Client) -> None:
    module = types.ModuleType("only_here")
    exec("def function(): return 1", module.__dict__)
    sys.modules["only_here"] = module
    try:
        with pytest.raises(Exception, match="only_here"):
            client.submit(module.function).result(60)
    finally:
        del sys.modules["only_here"]


def test_random_bytes_have_no_effect(cluster: Cluster) -> None:
    cluster.scheduler()
    worker = cluster.worker()
    client = cluster.client()
    noise = random.Random(7)
    for path in (cluster.directory / "scheduler.ipc", cluster.directory / "control.sock"):
        for _ in range(200):
            with socket.socket(socket.AF_UNIX) as peer:
                peer.connect(str(path))
                try:
                    peer.sendall(noise.randbytes(noise.randrange(1, 4_000)))
                except (BrokenPipeError, ConnectionResetError):
                    continue
    assert client.submit(tasks.double, 5).result(60) == 10
    assert worker.poll() is None


def test_malformed_messages_do_not_affect_others(cluster: Cluster) -> None:
    import zmq

    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    noise = random.Random(11)
    context = zmq.Context()
    for turn in range(300):
        with context.socket(zmq.DEALER) as peer:
            peer.linger = 0
            peer.connect(cluster.address)
            message = noise.randbytes(noise.randrange(0, 200))
            peer.send_multipart([bytes([turn % 3]) + message] * noise.randrange(1, 4))
    context.term()
    assert client.submit(tasks.double, 5).result(60) == 10


def test_output_is_found_by_task(shared: Cluster, client: isthmus.Client) -> None:
    future = client.submit(tasks.talk, "hello")
    quiet = client.submit(tasks.double, 1)
    assert future.result(60) == "hello"
    assert future.output.stdout.split("\n")[:3] == ["printed hello", "written hello", "child hello"]
    assert "complained hello" in future.output.stderr
    assert "logged hello" in future.output.log
    assert quiet.result(60) == 2
    assert quiet.output.stdout == ""
    shown = shared.verb("output", str(future.task_id))
    assert "printed hello" in shown.stdout


def test_a_waiting_task_is_explained_in_words(cluster: Cluster) -> None:
    cluster.scheduler()
    client = cluster.client()
    future = client.submit(tasks.double, 1)
    words = eventually(
        lambda: (done := cluster.verb("explain", str(future.task_id))).returncode == 0 and done.stdout,
        "the task is known",
    )
    assert "no worker" in words.lower()
