"""Today's product opens the journals, the dumps of Redis and the key files that releases have written."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster
from kit.ports import free_port
from stored_kit import BATCHES, FINISHED, PENDING, PYTHON, STORED, private_copy, restored, title

import isthmus

STATES = sorted(journal.parent for journal in STORED.glob("*/python*/journal"))
#: The calls of `submit_all` in stored_program.py.
CALLS = 16


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="isthmus-test-") as folder:
        made = Cluster(Path(folder))
        try:
            yield made
        finally:
            made.stop_everything()
            for name in made.processes:
                print(f"---- {name}\n{made.log(name)[-8000:]}")


@contextlib.contextmanager
def opened(cluster: Cluster, state: Path, store: str) -> Iterator[isthmus.Client]:
    """A client of a cluster that goes on from a copy of the state."""
    with restored(cluster, state, store):
        client = cluster.client()
        counts = [(each.name, each.finished, each.unfinished) for each in client.batches()]
        assert counts == [(name, FINISHED, PENDING) for name in BATCHES]
        cluster.worker("--label", "late=yes")
        yield client


def value(future: isthmus.Future[Any]) -> Any:
    return future.result(DEADLINE_SECONDS)


def check_calls(futures: list[isthmus.Future[Any]]) -> None:
    scaled, closure, cached, guarded, point, norm, described, adder, *rest = futures
    array, spread, failed, dependant, chatty, decorated, put, extended = rest
    assert [value(each) for each in (scaled, closure, cached, guarded)] == [3072, 9220, 6765, "5 m"]
    assert (repr(value(point)), value(point).norm, value(norm)) == ("Point(x=3, y=4)", 5.0, 5.0)
    assert value(described) == ({"width": 2}, "BLUE", 1, "OTHER", True)
    assert value(adder)(2) == 16
    assert np.array_equal(value(array), [[0, 2, 4], [6, 8, 10]])
    assert value(spread) == 495_000
    for future in (failed, dependant):
        error: Any = future.exception(DEADLINE_SECONDS)
        assert isinstance(error, ValueError)
        assert (type(error).__name__, str(error), error.code) == ("Rejected", "plum is rejected", 7)
    assert (value(chatty), chatty.output.stdout) == (True, "stored words\n")
    assert [value(each) for each in (decorated, put, extended)] == [4.5, [1, 2], [1, 2, 3]]


@pytest.mark.parametrize("store", ["journal", "redis"])
@pytest.mark.parametrize("state", [each for each in STATES if each.name == PYTHON], ids=title)
def test_finished_and_pending_tasks_have_their_results(cluster: Cluster, state: Path, store: str) -> None:
    with opened(cluster, state, store) as client:
        for name in BATCHES:
            power, *calls, large, total = client.attach(name)
            assert value(power) == 1024
            check_calls(calls[:CALLS])
            check_calls(calls[CALLS:])
            assert np.array_equal(value(large), np.full(1 << 16, 7))
            assert value(total) == 7 << 16


@pytest.mark.parametrize("store", ["journal", "redis"])
def test_the_tasks_of_another_python_wait_for_a_worker_that_has_it(cluster: Cluster, store: str) -> None:
    """Pickled code runs only on the Python that wrote it. Results without code can be read by any."""
    with opened(cluster, next(each for each in STATES if each.name != PYTHON), store) as client:
        assert value(client.options(affinity={"late": "yes"}).submit(abs, -1)) == 1
        for name in BATCHES:
            power, scaled, *_, large, _ = client.attach(name)
            assert [value(power), value(scaled), value(large).sum()] == [1024, 3072, 7 << 16]
        assert [each.unfinished for each in client.batches()] == [PENDING] * len(BATCHES)


@pytest.mark.parametrize("stored", sorted(STORED.glob("*/keys")), ids=title)
def test_the_key_files_of_each_release_admit_their_peers(cluster: Cluster, stored: Path) -> None:
    keys = private_copy(stored, cluster.directory / "keys")
    address = f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    cluster.worker("--keys", str(keys / "worker.key"), address=address)
    # The second one is from `keys --add`.
    for key in [keys / "client.key", *keys.glob("client-2.key")]:
        with isthmus.Client(address, keys=key) as client:
            assert value(client.submit(pow, 2, 10)) == 1024
