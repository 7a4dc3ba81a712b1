"""Where Dask and xarray ask which scheduler runs, each way to run a collection agrees with `distributed`."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import Any

import dask
import dask.array as da
import dask.bag as db
import dask.dataframe as dd
import distributed
import numpy as np
import pandas as pd
import pytest
import xarray as xr
from dask.utils import SerializableLock

import isthmus
from isthmus import Client
from isthmus._engines.dask.settings import pickled
from isthmus_bridge.engines.dask import settings as dask_settings

LIBRARIES = (
    ["zarr==3.1.6", "tables==3.12.0"] if sys.version_info >= (3, 11) else ["zarr==2.18.3", "tables==3.10.1"]
)
#: The ways that need engines or more libraries.
WAYS = ["distributed", "native", "whole", "nodes", "chosen", "only engines"]
LONG = [pytest.param(way, marks=pytest.mark.long) for way in WAYS]
SIZE = "array.chunk-size"


@pytest.fixture(scope="module")
def ways(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    folder = tmp_path_factory.mktemp("libraries")
    install = [sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, "--target", folder]
    subprocess.run([*map(str, install), *LIBRARIES, f"numpy=={np.__version__}"], check=True)
    with ExitStack() as stack:
        stack.enter_context(pytest.MonkeyPatch.context()).setattr(sys, "path", [*sys.path, str(folder)])
        port = {"dashboard_address": "127.0.0.1:0"}
        engine = distributed.LocalCluster(
            n_workers=2, threads_per_worker=1, host="127.0.0.1", dashboard_address=None, scheduler_kwargs=port
        )
        address = stack.enter_context(engine).scheduler_address.replace("tcp:", "dask:")
        client = stack.enter_context(Client(slots=2, backends=[address]))
        client.options(backend="dask").submit(int).result(120)
        bare = stack.enter_context(Client(slots=0, backends=["futures?slots=2"]))
        yield {
            "distributed": engine,
            "native": client.options(backend="native"),
            "whole": client.options(backend="dask"),
            "nodes": client.options(backend="dask", timeout=120),
            "chosen": client.options(kind="dataframe"),
            "only engines": bare,
        }


@pytest.fixture(params=["embedded", *LONG])
def way(request: pytest.FixtureRequest) -> Iterator[str]:
    """Makes one of them Dask's default."""
    name, fixture = request.param, request.getfixturevalue
    one = fixture("cluster") if name == "embedded" else fixture("ways")[name]
    with distributed.Client(one) if name == "distributed" else one.as_dask_default():
        yield name


def exclusive(folder: Path) -> Any:
    """A target that fails if it has two writers, and notes the process of each."""

    class Target:
        isthmus_shared = True

        def __setitem__(self, index: Any, _: Any) -> None:
            (folder / "busy").touch(exist_ok=False)
            time.sleep(0.03)  # The work of writing, during which another writer would be noticed.
            (folder / str(index[0].start)).write_text(str(os.getpid()))
            (folder / "busy").unlink()

    return Target()


def frame() -> Any:
    return dd.from_pandas(pd.DataFrame({"a": range(12)}), npartitions=6)


@pytest.mark.usefixtures("way")
@pytest.mark.parametrize("how", ["at once", "later", "not optimized"])
def test_writers_take_turns(tmp_path: Path, how: str) -> None:
    source, target = da.ones(16, chunks=1) + 1, exclusive(tmp_path)
    if how == "later":
        da.store(source, target, compute=False).persist().compute()
    else:
        da.store(source, target, optimize_graph=how == "at once")
    assert len(list(tmp_path.iterdir())) == 16
    # A writer that waits starts no further process.
    assert len({one.read_text() for one in tmp_path.iterdir()}) <= 2


@pytest.mark.long
@pytest.mark.parametrize("name", ["whole", "nodes"])
def test_a_target_in_memory_is_refused_on_dask(ways: Any, name: str) -> None:
    with pytest.raises(ValueError, match="each task gets a copy"):
        ways[name].compute(da.store(da.ones(4, chunks=1), np.zeros(4), compute=False)).result(120)


def test_a_lock_of_isthmus_can_be_given(cluster: Client, tmp_path: Path) -> None:
    lock: Any = cluster.lock("store")
    da.store(da.ones(2, chunks=1), exclusive(tmp_path), lock=lock, scheduler=cluster)
    assert len(list(tmp_path.iterdir())) == 2


@pytest.mark.parametrize("target", ["array", "netcdf"])
@pytest.mark.long_cases("array")
def test_graphs_whose_writers_do_not_exclude_each_other_are_refused(tmp_path: Path, target: str) -> None:
    gate, lock = tmp_path / "gate", SerializableLock()

    def held(part: Any) -> Any:
        while not gate.exists():
            time.sleep(0.01)
        return part

    def writer(name: str) -> Any:
        source = da.ones(1, name=name).map_blocks(held, meta=np.ones(0))
        if target == "netcdf":
            data = xr.Dataset({name: ("x", source)})
            return data.to_netcdf(tmp_path / "a.nc", mode="w" if name == "a" else "a", compute=False)
        (tmp_path / name).mkdir()
        return da.store(source, exclusive(tmp_path / name), lock=lock, compute=False)

    first, second, third = map(writer, "abc")
    with Client(slots=1, backends=["futures?slots=1"]) as client:
        native, engine = client.options(backend="native"), client.options(backend="futures")
        futures = [native.compute(first), native.compute(second)]
        try:
            with pytest.raises(RuntimeError, match="writers do not exclude each other"):
                engine.compute(third)
        finally:
            gate.touch()
        isthmus.wait(futures, timeout=120)
        if target == "array":
            for view in (engine, engine, native):
                view.compute(first).result(120)


@pytest.mark.long
@pytest.mark.parametrize("name", WAYS[1:])
def test_a_graph_may_be_built_beside_a_client_of_dask(ways: Any, name: str, tmp_path: Path) -> None:
    with distributed.Client(ways["distributed"]):
        later = da.store(da.ones(8, chunks=1), exclusive(tmp_path), compute=False)
        ways[name].compute(later).result(120)
    assert len(list(tmp_path.iterdir())) == 8


@pytest.mark.parametrize("way", LONG, indirect=True)
def test_one_hdf_file_is_written_and_read(way: str, tmp_path: Path) -> None:
    frame().to_hdf(path := tmp_path / "a.h5", "/part*")
    for mode in ("r", "r+"):
        assert list(dd.read_hdf(path, "/part*", mode=mode).compute().a) == list(range(12)), way


@pytest.mark.parametrize("way", LONG[:3], indirect=True)
def test_a_netcdf_file_is_written(way: str, tmp_path: Path) -> None:
    data = xr.Dataset({"a": ("x", np.arange(40.0))})
    data.chunk(x=4).to_netcdf(tmp_path / "a.nc")
    assert xr.load_dataset(tmp_path / "a.nc").identical(data), way


@pytest.mark.parametrize("way", LONG, indirect=True)
def test_zarr_is_filled_or_refused(way: str, tmp_path: Path) -> None:
    zarr, numbers = import_module("zarr"), da.arange(100, chunks=10)
    numbers.to_zarr(str(tmp_path / "a"))
    assert list(zarr.open(str(tmp_path / "a"))[:]) == list(range(100))
    for returns in (False, True):
        with pytest.raises(RuntimeError, match="in memory"):
            numbers.to_zarr(zarr.zeros(100), return_stored=returns)
    # `distributed` does not notice these.
    places: list[Any] = [] if way == "distributed" else [{}, f"memory://{tmp_path.name}"]
    for place in places:
        with pytest.raises(RuntimeError, match="in memory"):
            xr.Dataset({"a": ("x", numbers)}).to_zarr(place, consolidated=False)


@pytest.mark.parametrize("way", ["embedded", *LONG[1:]], indirect=True)
def test_tasks_have_the_settings_of_their_graph(way: str) -> None:
    def seen(*_: Any) -> Any:
        return dask.config.get(SIZE), dask.config.get("own", None), dask.config.get("array.backend")

    lazy = dask.delayed(seen)(dask.delayed(abs)(1)), db.range(2, 2).map(seen).map(tuple)
    with dask.config.set({SIZE: "1MiB", "own.folder": Path("a")}):
        expected = seen()
        assert dask.compute(*lazy) == (expected, [expected] * 2), way
        for method in ("disk", "p2p"):
            assert sorted(frame().shuffle("a", shuffle_method=method).compute().a) == list(range(12))
    assert db.range(4, 4).map(seen).compute() == [("128MiB", None, "numpy")] * 4


def test_settings_reach_coroutines_and_count_for_the_cache(cluster: Client, tmp_path: Path) -> None:
    async def later() -> Any:
        await asyncio.sleep(0)
        return dask.config.get(SIZE)

    for size in ("1MiB", "2MiB"):
        with dask.config.set({SIZE: size}):
            assert cluster.compute(dask.delayed(later)()).result(60) == size
            assert cluster.compute(dask.delayed(dask.config.get)(SIZE), cache=tmp_path).result(60) == size


def test_tasks_of_one_process_may_end_in_any_order_but_share_their_settings() -> None:
    def started(size: str) -> Any:
        with dask.config.set({SIZE: size}):
            settings = pickled()
        coroutine = dask_settings.call(settings, asyncio.sleep, 0)
        coroutine.send(None)
        return coroutine

    first, second = started("2MiB"), started("2MiB")
    with pytest.raises(RuntimeError, match="different values"):
        started("1MiB")
    first.close()
    between = dask.config.get(SIZE)
    second.close()
    assert (between, dask.config.get(SIZE)) == ("2MiB", "128MiB")


def test_a_setting_that_cannot_be_sent_is_named(cluster: Client) -> None:
    with dask.config.set(own=threading.Lock()), pytest.raises(TypeError, match="setting own"):
        dask.delayed(abs)(-1).compute(scheduler=cluster)


def test_a_decorated_function_gets_the_settings_and_keeps_its_options(cluster: Client) -> None:
    @isthmus.task(retries=1)
    def look(name: str) -> object:
        task = isthmus.get_task()
        if task is None or task.attempt == 1:
            raise ConnectionError("only the second attempt succeeds")
        return dask.config.get(name)

    with dask.config.set({SIZE: "1MiB"}):
        assert cluster.get({"a": (look, SIZE)}, "a") == "1MiB"


def test_an_embedded_cluster_inherits_the_settings() -> None:
    with dask.config.set({SIZE: "1MiB", "scheduler": "sync", "own": Path("a")}):
        client = Client(slots=1)
    with client:
        assert client.submit(dask.config.get, SIZE).result(60) == "1MiB"
        assert client.submit(dask.config.get, "scheduler", None).result(60) is None
        assert dask.delayed(dask.config.get)(SIZE).compute(scheduler=client) == "128MiB"


@pytest.mark.parametrize("kind", ["array", "bag", "frame", "delayed", "xarray"])
def test_a_persisted_collection_is_waited_for(cluster: Client, tmp_path: Path, kind: str) -> None:
    def gated(value: Any) -> Any:
        while not (tmp_path / "open").exists():
            time.sleep(0.01)
        return value

    array = da.ones(4, chunks=2).map_blocks(gated, meta=np.ones(0))
    lazy, parts = {
        "array": (array, 2),
        "bag": (db.range(3, 3).map(gated), 3),
        "frame": (frame().map_partitions(gated, meta={"a": int}), 6),
        "delayed": (dask.delayed(gated)(1), 1),
        "xarray": (xr.Dataset({"a": ("x", array)}), 2),
    }[kind]
    kept: Any = cluster.persist(lazy)
    try:
        assert len(isthmus.wait(kept, timeout=0).not_done) == parts
    finally:
        (tmp_path / "open").touch()
    assert len(isthmus.wait([kept, cluster.submit(int)], 60).done) == parts + 1
    assert len(asyncio.run(isthmus.wait_async(kept, 60)).done) == len(isthmus.progress(kept)) == parts


def test_waiting_shows_failed_parts_and_starts_nothing(cluster: Client) -> None:
    lazy: Any = db.range(2, 2).map(lambda n: 1 // n)
    assert not any(isthmus.wait(lazy))
    errors = {type(one.exception()) for one in isthmus.wait(cluster.persist(lazy).sum(), 60).done}
    assert errors == {ZeroDivisionError, type(None)}


@pytest.mark.long
def test_parts_on_dask_are_not_taken_for_done(ways: Any) -> None:
    with distributed.Client(ways["distributed"]) as own, pytest.raises(TypeError, match=r"distributed\.wait"):
        isthmus.wait(own.persist(da.ones(2)))
