"""`compute` with Dask collections: the values, and where the tasks run."""

from __future__ import annotations

import operator
import os
from collections.abc import Iterator
from typing import Any

import dask
import dask.array as da
import dask.bag as db
import dask.dataframe as dd
import numpy as np
import pandas as pd
import pytest
from distributed import LocalCluster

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
