"""Arrays, frames, collections and mapped files reach tasks without needless copies or silent losses."""

from __future__ import annotations

import gc
import operator
import pickle
import tempfile
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import dask
import dask.array as da
import dask.bag as db
import dask.dataframe as dd
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from client_support import eventually, finished, program

import isthmus
from isthmus import Client
from isthmus._engines.dask.parts import Part

MEGABYTE = 1 << 20
ARRAY: Any = np.arange(MEGABYTE // 8, dtype="f8")


def uploaded(client: Client, action: Callable[[], Any]) -> tuple[Any, int]:
    """The result of the action, and the bytes that it has submitted."""
    before = client._engine.ledger.credit.bytes_submitted
    return action(), client._engine.ledger.credit.bytes_submitted - before


def test_tasks_fill_a_memmap(cluster: Client, tmp_path: Path) -> None:
    array = np.lib.format.open_memmap(tmp_path / "a.npy", "w+", "f8", (8, 1000))

    def fill(target: Any, row: Any, value: int) -> None:
        target[row] = value
        target.flush()

    cluster.submit(fill, array, 0, 1).result()
    cluster.submit(fill, cluster.put(array), 1, 2).result()
    list(cluster.map(fill, array[2:4], [..., ...], [3, 4]))
    for row in (4, 5, 6):
        cluster.submit(lambda row: fill(array, row, row + 1), row).result()
    da.store(da.full(1000, 8.0, chunks=300), array[7], scheduler=cluster)
    assert (np.load(tmp_path / "a.npy") == np.arange(1, 9)[:, None]).all()


def test_a_memmap_without_a_name_cannot_be_filled(cluster: Client) -> None:
    with tempfile.TemporaryFile() as file:
        array = np.memmap(file, "f8", "w+", shape=10)
        assert cluster.submit(np.sum, array).result() == 0
        with pytest.raises(ValueError, match="read-only"):
            cluster.submit(operator.setitem, array, 0, 1).result()


def test_a_read_only_memmap_is_not_sent(cluster: Client, tmp_path: Path) -> None:
    np.save(tmp_path / "a.npy", ARRAY)
    array = np.load(tmp_path / "a.npy", mmap_mode="r")
    total, size = uploaded(cluster, lambda: cluster.submit(np.sum, array).result())
    assert (total, size < 10_000) == (ARRAY.sum(), True)
    kept = cluster.put(array)
    (tmp_path / "a.npy").unlink()
    assert cluster.submit(np.sum, kept).result() == total


def test_a_cache_keeps_the_content_of_a_memmap(cluster: Client, tmp_path: Path) -> None:
    array = np.memmap(tmp_path / "a", "f8", "w+", shape=10)
    cache, cached = cluster.cache("memmaps"), cluster.options(cache=tmp_path / "results")
    cache.put("a", array)
    for value in (1, 2, 3, 4):
        array[0] = value
        assert cached.submit(np.sum, array).result() == value
        assert cached.submit(lambda: array.sum()).result() == value
    assert not cache.get("a").any()


def test_a_frame_of_polars_is_shared(cluster: Client) -> None:
    def mapping(frame: Any) -> str:
        address = frame["a"].to_numpy(allow_copy=False).ctypes.data
        for line in Path("/proc/self/maps").read_text().splitlines():
            start, end = (int(bound, 16) for bound in line.split()[0].split("-"))
            if start <= address < end:
                return line
        return ""

    frame = pl.DataFrame({"a": np.arange(1e6)}).with_columns(b=pl.col("a").cast(pl.String))
    assert "memfd:" in cluster.submit(mapping, cluster.put(frame)).result()
    assert cluster.submit(pl.DataFrame.reverse, frame).result().equals(frame.reverse())


def test_a_map_over_batches_sends_the_table_once(cluster: Client) -> None:
    table = pa.table({"a": np.arange(400_000)})
    rows, size = uploaded(cluster, lambda: sum(cluster.map(len, table.to_batches(10_000))))
    assert rows == len(table)
    assert size < 1.1 * table.nbytes


def test_a_broadcast_stays_a_view(cluster: Client) -> None:
    view = np.broadcast_to(np.arange(1000.0), (100_000_000, 1000))
    back = cluster.submit(np.transpose, view).result()
    assert (back.shape, back.strides, back[7, 5]) == ((1000, 100_000_000), (8, 0), 7)


def test_a_task_takes_values_with_many_arrays(cluster: Client) -> None:
    def make(number: int) -> list[Any]:
        return [np.full(8192, number) for _ in range(1000)]

    futures = [cluster.submit(make, number) for number in range(16)] + [cluster.put(make(16))]
    lasts = cluster.submit(lambda lists: [int(one[-1][-1]) for one in lists], futures)
    assert lasts.result() == list(range(17))


class Model:
    def __init__(self) -> None:
        self.weights = ARRAY

    def __call__(self, place: int) -> Any:
        return self.weights[place]

    def predict(self, place: int) -> Any:
        return self.weights[place]


def pick(place: int, data: Any) -> Any:
    return data["a"][0][place] if type(data) is dict else data[place]


MODEL, SERIES, LIST, TEXT = Model(), pd.Series(ARRAY), ARRAY.tolist(), bytes(range(256)) * 4096
CLOSURE = (lambda data: lambda place: data[place])(ARRAY)  # noqa: PLC3002
CALLS: dict[str, Callable[[int], Any]] = {
    "argument": lambda n: dask.delayed(pick)(n, ARRAY),
    "keyword": lambda n: dask.delayed(pick)(n, data=ARRAY),
    "nested": lambda n: dask.delayed(pick)(n, {"a": [ARRAY, dask.delayed(abs)(n)]}),
    "series": lambda n: dask.delayed(pick)(n, SERIES),
    "bytes": lambda n: dask.delayed(pick)(n, TEXT),
    "partial": lambda n: dask.delayed(partial(pick, data=ARRAY))(n),
    "method": lambda n: dask.delayed(MODEL.predict)(n),
    "object": lambda n: dask.delayed(MODEL)(n),
    "closure": lambda n: dask.delayed(CLOSURE)(n),
    "node": lambda n: isthmus.task(pick).delayed(n, ARRAY),
    "node with a list": lambda n: isthmus.task(pick).delayed(isthmus.task(abs).delayed(n), LIST),
    "cached node": lambda n: isthmus.task(cache=True)(pick).delayed(n, ARRAY),
}


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.long if "cached" in name else ()) for name in CALLS]
)
def test_a_graph_sends_a_repeated_object_once(cluster: Client, name: str) -> None:
    calls = [CALLS[name](number) for number in range(10)]
    values, size = uploaded(cluster, lambda: cluster.gather(cluster.compute(calls)))
    assert values == list(range(10))
    assert MEGABYTE <= size < 1.5 * MEGABYTE


def test_plain_and_fused_graphs_send_a_repeated_object_once(cluster: Client) -> None:
    graph = {f"n{number}": (pick, number, ARRAY) for number in range(10)}
    values, size = uploaded(cluster, lambda: cluster.get(graph, list(graph)))
    assert (values, size < 1.5 * MEGABYTE) == (tuple(range(10)), True)
    frame = dd.from_pandas(pd.DataFrame({"a": range(10)}), npartitions=10)
    picked = (frame.a + 0).map_partitions(lambda part, model: part.map(model), MODEL, meta=("a", "f8"))
    total, size = uploaded(cluster, lambda: picked.sum().compute(scheduler=cluster))
    assert (total, size < 1.5 * MEGABYTE) == (45, True)


def test_tasks_do_not_see_their_changes_of_a_repeated_object(cluster: Client) -> None:
    def change(array: Any) -> Any:
        array[0] += 1
        return array[0]

    assert dask.compute(*(dask.delayed(change)(ARRAY) for _ in range(6)), scheduler=cluster) == (1,) * 6


def test_a_repeated_object_of_the_script_sees_the_current_globals() -> None:
    source = """
        import dask, isthmus, numpy as np

        class Model:
            def __init__(self):
                self.weights = np.ones(1 << 17)

            def predict(self, place):
                self.weights[0] += 1
                return int(self.weights[0] * factor)

        with isthmus.Client(slots=1) as client:
            model = Model()
            for factor in (1, 2):
                print(*dask.compute(*map(dask.delayed(model.predict), range(4)), scheduler=client))
            print(client._engine.ledger.credit.bytes_submitted >> 20)
    """
    assert finished(program(source))[0].split() == [*"2222", *"4444", "2"]


@pytest.fixture
def fetched(monkeypatch: pytest.MonkeyPatch) -> list[Part]:
    """The parts of persisted collections that were brought into this process."""
    parts: list[Part] = []
    fetch = Part.fetch
    monkeypatch.setattr(Part, "fetch", lambda part: parts.append(part) or fetch(part))
    return parts


def stored(client: Client) -> int:
    return sum(store.memory_bytes for store in client.memory())


PERSISTS: dict[str, Callable[[Client, Any], Any]] = {
    "client": lambda client, x: client.persist(x),
    "view": lambda client, x: client.options(retries=1).persist([x], priority=1)[0],
    "dask": lambda client, x: x.persist(scheduler=client),
    "dask with a function": lambda client, x: dask.persist(x, scheduler=client.dask_get)[0],
}


@pytest.mark.parametrize("how", PERSISTS)
def test_persisted_parts_stay_in_the_cluster(cluster: Client, fetched: list[Part], how: str) -> None:
    # Each computation of it would give other numbers.
    x = da.zeros(1_000_000, chunks=250_000).map_blocks(lambda part: np.random.default_rng().random(len(part)))
    kept = PERSISTS[how](cluster, x)
    total, size = uploaded(cluster, lambda: kept.sum().compute(scheduler=cluster))
    assert size < 100_000
    assert (kept * 2).sum().compute(scheduler=cluster) == 2 * total
    assert PERSISTS[how](cluster, kept).sum().compute(scheduler=cluster) == total
    assert not fetched
    assert kept.sum().compute(scheduler="threads") == total
    assert pickle.loads(pickle.dumps(kept)).sum().compute(scheduler="sync") == total
    assert cluster.submit(lambda x: x.sum().compute(scheduler="sync"), kept).result() == total


@pytest.mark.parametrize("how", ["client", "dask"])
def test_all_collections_can_be_persisted(cluster: Client, fetched: list[Part], how: str) -> None:
    persist = partial(PERSISTS[how], cluster)
    table = pd.DataFrame({"a": np.arange(100) % 7, "b": np.arange(100.0)})
    frame = persist(dd.from_pandas(table, npartitions=4).shuffle("a").assign(c=1))
    assert (
        frame.groupby("a").b.sum().compute(scheduler=cluster).sort_index().equals(table.groupby("a").b.sum())
    )
    assert len(frame.compute(scheduler=cluster)) == 100
    assert persist(frame.b.sum()).compute(scheduler=cluster) == 4950
    bag = persist(db.from_sequence(range(10), npartitions=3).map(abs).filter(bool))
    assert (bag.sum().compute(scheduler=cluster), bag.count().compute(scheduler=cluster)) == (45, 9)
    assert cluster.compute(persist(dask.delayed(abs)(-3))).result() == 3
    assert (persist(da.from_array(ARRAY, chunks=50_000)).compute(scheduler=cluster) == ARRAY).all()
    assert not fetched


def test_errors_of_persist(cluster: Client) -> None:
    failing = dask.delayed(operator.truediv)(1, 0)
    with pytest.raises(ZeroDivisionError):
        failing.persist(scheduler=cluster)
    kept = cluster.persist(failing)
    for scheduler in (cluster, "sync"):
        with pytest.raises(ZeroDivisionError):
            (kept + 1).compute(scheduler=scheduler)
    with pytest.raises(TypeError, match="not ndarray: for other values, use put"):
        cluster.persist(ARRAY)


def test_persist_warns_if_it_copies_much(cluster: Client) -> None:
    x = da.arange(5_000_000, chunks=1_000_000)
    with pytest.warns(RuntimeWarning, match=r"38 MiB.*client\.persist"):
        x.persist(scheduler=lambda graph, keys: cluster.get(graph, keys))
    with pytest.warns(RuntimeWarning, match="38 MiB"):
        da.arange(5_000_000, chunks=100_000).persist(scheduler=cluster)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        x.persist(scheduler=cluster)


def test_the_life_of_persisted_parts(cluster: Client) -> None:
    x = da.arange(1_000_000, chunks=250_000)
    with Client(slots=1) as client:
        kept = client.persist(x + 1)
        eventually(lambda: stored(client) >= x.nbytes, "the parts are in the store")
        del kept
        gc.collect()
        eventually(lambda: stored(client) == 0, "the parts are freed")
        kept, lasting = client.persist(x), x.persist(scheduler=isthmus.dask_get)
        assert (kept - lasting).sum().compute(scheduler=client) == 0
        assert list(client.map(lambda _: lasting[:3].sum().compute(scheduler="sync"), [0])) == [3]
        assert kept.max().compute(scheduler=cluster) == 999_999
    assert lasting.max().compute(scheduler=cluster) == 999_999
    with pytest.raises(isthmus.ClusterError, match="freed when the client"):
        kept.sum().compute(scheduler="sync")
