"""Tasks that are too large for the store of one worker run on another, and exceptions stay small."""

from __future__ import annotations

import concurrent.futures
import errno
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import Cluster, eventually, temporary_cluster
from kit.stores import MEBIBYTE, block, lose, number_of, on, runs, start_workers

import isthmus


def small_and_busy(cluster: Cluster, gate: Path) -> tuple[isthmus.Client, isthmus.Future[Any]]:
    """An idle worker with a small store, and one with a large store that is busy until `gate` exists."""
    cluster.scheduler()
    start_workers(cluster, "small", arguments=("--object-memory", "16MiB"))
    start_workers(cluster, "roomy")
    client = cluster.client()
    script = f"until [ -e {gate} ]; do sleep 0.01; done"
    busy = on(client, "roomy").submit(subprocess.call, ["sh", "-c", script])
    eventually(busy.running, "the large store's worker is busy")
    return client, busy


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


def test_a_result_that_is_too_large_is_made_again_at_a_larger_store(cluster: Cluster, tmp_path: Path) -> None:
    gate, log = tmp_path / "gate", tmp_path / "log"
    client, _ = small_and_busy(cluster, gate)
    once = client.options(idempotent=False).submit(block, 1, 20, str(log))
    with pytest.raises(isthmus.LimitExceeded, match=r"worker small.*--object-memory"):
        once.result(60)
    large = client.submit(block, 2, 20, str(log))
    eventually(lambda: runs(log) == [1, 2], "it runs on the idle worker")
    assert client.submit(abs, -1).result(60) == 1
    gate.touch()
    assert number_of(large.result(60)) == 2
    assert runs(log) == [1, 2, 2]


@pytest.mark.long
def test_a_value_whose_size_needs_more_than_32_bits(cluster: Cluster) -> None:
    count = (1 << 32) + 5
    places = [0, 1 << 31, 1 << 32, count - 1]

    def marked() -> Any:
        # Only the pages with marks take memory before the array is copied.
        array = np.zeros(count, np.uint8)
        array[places] = [1, 2, 3, 4]
        return array

    cluster.environment = {"ISTHMUS_OBJECT_MEMORY": "5GiB", "ISTHMUS_PAYLOAD_BYTES_MAX": str(5 << 30)}
    cluster.scheduler("--worker-lease", "60")
    start_workers(cluster, "maker", "user")
    client = cluster.client()
    value = on(client, "maker").submit(marked)
    assert on(client, "user").submit(np.take, value, places).result(300).tolist() == [1, 2, 3, 4]
    array = value.result(200)
    assert (len(array), array[places].tolist()) == (count, [1, 2, 3, 4])


def test_a_task_waits_for_a_store_that_holds_its_objects(cluster: Cluster, tmp_path: Path) -> None:
    client, _ = small_and_busy(cluster, tmp_path / "gate")
    value = client.put(block(3, 20))
    with pytest.raises(isthmus.LimitExceeded, match="any worker that can run it"):
        on(client, "small").submit(number_of, value).result(60)
    numbers = [client.options(idempotent=False).submit(number_of, value) for _ in range(3)]
    # They do not hold up a task that fits everywhere.
    assert client.submit(abs, -1).result(60) == 1
    (tmp_path / "gate").touch()
    assert [number.result(60) for number in numbers] == [3, 3, 3]


def test_a_task_names_the_limit_when_the_larger_store_is_gone(cluster: Cluster, tmp_path: Path) -> None:
    client, _ = small_and_busy(cluster, tmp_path / "gate")
    number = client.options(idempotent=False).submit(number_of, client.put(block(3, 20)))
    assert client.submit(abs, -1).result(60) == 1
    lose(cluster, "roomy")
    (tmp_path / "gate").touch()
    with pytest.raises(isthmus.LimitExceeded, match="--object-memory"):
        number.result(60)


def test_explain_says_what_a_recomputation_waits_for(cluster: Cluster) -> None:
    cluster.scheduler()
    start_workers(cluster, "maker", "other")
    client = cluster.client()
    value = on(client, "maker").submit(block, 1)
    concurrent.futures.wait([value])
    lose(cluster, "maker")
    number = client.submit(number_of, value)
    words = "which waits for a worker with"
    eventually(lambda: words in cluster.verb("explain", number.task_id).stdout, words)
    for future in (number, value):
        assert "name=maker" in cluster.verb("explain", future.task_id).stdout
    number.cancel()


def test_errors_of_put_name_it(client: isthmus.Client) -> None:
    with pytest.raises(isthmus.NotSerializable, match=r"^put returned"):
        client.options(result="neutral").put(object()).result(60)


def test_a_large_exception_is_cut_and_keeps_its_class(client: isthmus.Client) -> None:
    def fail() -> None:
        error = subprocess.CalledProcessError(3, "make", b"x" * 8 * MEBIBYTE + b"end")
        vars(error)["table"] = list(range(MEBIBYTE))
        raise error

    error = client.submit(fail).exception(60)
    assert isinstance(error, subprocess.CalledProcessError)
    assert (error.returncode, error.cmd, error.output[-4:]) == (3, "make", b"xend")
    assert len(error.output) < MEBIBYTE
    assert "EXCEPTION_BYTES_MAX" in vars(error)["table"]


def test_a_large_exception_keeps_its_file_names(client: isthmus.Client) -> None:
    error = client.submit(os.rename, "x" * 2 * MEBIBYTE + "end", "target").exception(60)
    assert isinstance(error, OSError)
    assert (error.errno, error.filename[-4:], error.filename2) == (errno.ENAMETOOLONG, "xend", "target")
    assert "characters left out" in error.filename
