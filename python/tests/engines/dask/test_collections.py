"""`compute` with Dask collections: the values, and where the tasks run."""

from __future__ import annotations

import operator
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dask
import dask.array as da
import dask.bag as db
import dask.dataframe as dd
import numpy as np
import pandas as pd
import pytest
from distributed import LocalCluster, get_worker
from kit.cluster import eventually

import isthmus
from isthmus import Client


def process(*_: Any) -> int:
    return os.getpid()


def frame() -> Any:
    return dd.from_pandas(pd.DataFrame({"a": range(10), "b": range(10)}), npartitions=3)


#: Collections whose values are the ids of the processes that ran their tasks.
PLACES = {
    "delayed": lambda: dask.delayed(list)([dask.delayed(process)(n) for n in range(4)]),
    "bag": lambda: db.range(4, npartitions=4).map(process),
    "array": lambda: da.ones(4, chunks=1).map_blocks(lambda _: np.array([os.getpid()]), dtype=int),
    "dataframe": lambda: frame().map_partitions(lambda part: part.a * 0 + os.getpid(), meta=("a", int)),
}


@pytest.fixture(scope="module")
def engine() -> Iterator[LocalCluster]:
    # Even without a dashboard, Dask's scheduler listens on port 8787, and warns if another one has it.
    port = {"dashboard_address": "127.0.0.1:0"}
    with LocalCluster(
        n_workers=2, threads_per_worker=1, dashboard_address=None, scheduler_kwargs=port
    ) as engine:
        yield engine


@pytest.fixture(scope="module")
def client(engine: LocalCluster) -> Iterator[Client]:
    address = engine.scheduler_address.replace("tcp:", "dask:")
    with Client(slots=1, backends=[address]) as client:
        yield client


@pytest.mark.parametrize("kind", PLACES)
@pytest.mark.long
def test_collections_run_on_the_requested_backend(client: Client, engine: LocalCluster, kind: str) -> None:
    workers = {worker.pid for worker in engine.workers.values()}
    own = client.options(backend="native").submit(os.getpid).result(60)
    assert set(client.compute(PLACES[kind](), backend="dask").result(120)) <= workers
    assert set(client.compute(PLACES[kind](), backend="native").result(60)) == {own}
    assert set(client.compute(PLACES[kind]()).result(60)) <= {own, *workers}
    assert set(client.options(backend="dask").compute(PLACES[kind]()).result(60)) <= workers


def test_the_value_is_the_same_as_with_dasks_own_schedulers(cluster: Client) -> None:
    x = da.random.default_rng(1).random((60, 60), chunks=(10, 15))
    total = (x @ x.T).sum()
    expected = total.compute(scheduler="synchronous")
    np.testing.assert_allclose(cluster.compute(total).result(60), expected)
    numbers = db.range(20, npartitions=4)
    assert cluster.compute([numbers.map(str), numbers.sum()])[1].result(60) == 190
    assert cluster.compute(dask.delayed(5)).result(60) == 5
    grouped = frame().groupby("a").b.sum()
    pd.testing.assert_series_equal(
        cluster.compute(grouped).result(60), grouped.compute(scheduler="synchronous")
    )


def test_a_collection_can_be_an_argument_of_a_task(cluster: Client) -> None:
    assert cluster.submit(operator.neg, cluster.compute(da.ones(10, chunks=5).sum())).result(60) == -10


def test_the_error_of_a_task_is_that_of_the_future(cluster: Client) -> None:
    future = cluster.compute(db.range(4, npartitions=2).map(lambda n: 1 // n), retries=0)
    assert isinstance(future.exception(60), ZeroDivisionError)


def test_other_objects_and_unknown_options_are_refused(cluster: Client) -> None:
    node = isthmus.task(abs).delayed(1)
    with pytest.raises(TypeError, match="a Dask collection"):
        cluster.compute([node, da.ones(1)])  # type: ignore[list-item]
    with pytest.raises(TypeError, match=r"compute\(\) has no option 'beckend'; did you mean 'backend'"):
        cluster.compute(node, beckend="dask")  # type: ignore[call-overload]


@pytest.fixture
def own(engine: LocalCluster) -> Iterator[Any]:
    """Dask's own client. While it is open, Dask shuffles from peer to peer."""
    with engine.get_client() as own:
        yield own


def flaky(folder: Path) -> Any:
    """A function that fails twice."""

    def call(value: Any) -> Any:
        count = len(os.listdir(folder))
        (folder / str(count)).touch()
        if count < 2:
            raise OSError("not yet")
        return value

    folder.mkdir()
    return call


@pytest.mark.parametrize("backend", ["native", "dask"])
def test_annotations_are_honoured(client: Client, backend: str, tmp_path: Path) -> None:
    view = client.options(backend=backend)
    ones = da.ones(3)
    with dask.annotate(retries=2, priority=lambda _: 1e6):
        late = dask.delayed(flaky(tmp_path / "a"))(3)
        array = ones.map_blocks(flaky(tmp_path / "b"), meta=np.ones(0))
        bag = db.from_sequence([3]).map(flaky(tmp_path / "c"))
    assert [view.compute(one).result(60) for one in (late, (array * 1).sum(), bag.sum())] == [3] * 3
    assert dask.delayed(flaky(tmp_path / "d"))(3).compute(scheduler=view.get, retries=2) == 3
    failed, good = view.compute([dask.delayed(flaky(tmp_path / "e"))(late), late])
    assert (type(failed.exception(60)), good.result(60)) == (OSError, 3)
    with dask.annotate(resources={"GPU": 1}):
        greedy = dask.delayed(abs)(1)
    assert "gpu" in str(view.compute(greedy).exception(60)).lower()


def test_a_worker_of_dask_can_be_named(client: Client, cluster: Client, engine: LocalCluster) -> None:
    for worker in engine.workers.values():
        with dask.annotate(workers=[worker.worker_address]):
            place = dask.delayed(os.getpid)()
        assert place.compute(scheduler=client) == worker.pid
    with pytest.raises(ValueError, match="names workers of Dask"):
        place.compute(scheduler=cluster)
    with dask.annotate(workers=["gone"], allow_other_workers=True):
        assert dask.delayed(abs)(-1).compute(scheduler=cluster) == 1


@pytest.mark.parametrize("backend", ["native", "dask"])
def test_shuffles_beside_a_client_of_dask(client: Client, own: Any, backend: str) -> None:
    get = client.options(backend=backend).get
    rows = pd.DataFrame({"a": np.arange(40) * 7 % 40, "b": np.arange(40) % 2})
    parts = dd.from_pandas(rows, npartitions=4)
    for lazy, expected in [
        (parts.shuffle("b"), rows),
        (parts.shuffle("b", shuffle_method="disk"), rows),
        (parts.merge(parts + 1, on="a", broadcast=False), rows.merge(rows + 1, on="a")),
        (parts.set_index("a", divisions=[0, 9, 39]).partitions[0].reset_index(), rows[rows.a < 9]),
    ]:
        found = lazy.compute(scheduler=get)
        pd.testing.assert_frame_equal(*(one.sort_values("a", ignore_index=True) for one in (found, expected)))
    numbers = np.arange(36).reshape(6, 6)
    turned = (da.from_array(numbers, chunks=(2, 6)) + 1).rechunk((5, 2), method="p2p") * 2
    np.testing.assert_equal(turned.rechunk((1, 6), method="p2p").compute(scheduler=get), 2 * numbers + 2)


def test_what_is_persisted_on_dask_has_its_value(client: Client, cluster: Client, own: Any) -> None:
    array, five = own.persist(da.arange(10, chunks=4)), own.submit(int, 45)
    sums = [array.sum(), own.persist(frame()).a.sum(), own.persist(db.range(10, 2)).sum()]
    for total in (*sums, dask.delayed(abs)(five), own.persist(dask.delayed(abs)(45))):
        assert total.compute(scheduler=client) == 45
        assert client.compute(total, backend="dask", timeout=60).result(60) == 45
        with pytest.warns(RuntimeWarning, match="Dask is no backend"):
            assert total.compute(scheduler=cluster) == 45
    assert client.persist(array + 1).sum().compute(scheduler=client) == 55
    assert client.submit(lambda x: x.sum().compute(scheduler="sync"), array).result(60) == 45


def test_a_collection_goes_to_dask_whole(client: Client, own: Any) -> None:
    key = dask.delayed(lambda: get_worker().get_current_task())(dask_key_name="own-key")
    # More graphs than Dask has threads.
    assert client.gather([client.compute(key, backend="dask") for _ in range(4)], 60) == ["own-key"] * 4
    with dask.annotate(workers=["absent"]):
        future = client.compute(dask.delayed(abs)(1, dask_key_name="waits"))

    def waits() -> Any:
        return own.run_on_scheduler(lambda dask_scheduler: "waits" in dask_scheduler.tasks)

    eventually(waits, "Dask has the graph")
    future.cancel(running=True)
    eventually(lambda: not waits(), "Dask drops it")


def test_what_an_engine_cannot_do_runs_natively(client: Client) -> None:
    view = client.options(kind="dataframe")
    assert list(view.stream(lambda: (yield 1))) == [1]
    large = view.submit(np.zeros, 257 << 20, "u1")
    assert client.options(backend="native").submit(len, large).result(120) == 257 << 20
    assert large.exception(60) is None
    assert large.outcome is not None
    assert large.outcome.backend == "native"


def test_a_client_can_be_dasks_default(client: Client) -> None:
    place = dask.delayed(os.getpid)()
    native = client.options(backend="native")
    with Client(slots=1) as other:
        other.as_dask_default()
        with native.as_dask_default():
            assert place.compute() == native.submit(os.getpid).result(60)
        assert place.persist().compute() == other.submit(os.getpid).result(60)
    assert dask.config.get("scheduler", None) is None
    assert place.compute() == os.getpid()
