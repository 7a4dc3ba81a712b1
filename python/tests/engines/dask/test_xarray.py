"""xarray on a cluster."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dask
import numpy as np
import pytest
import xarray as xr

import isthmus
from isthmus import Client

DATA = xr.Dataset(
    {"a": (("x", "y"), np.arange(1200.0).reshape(40, 30)), "b": ("x", np.arange(40, dtype="i4"))},
    {"x": np.arange(40, dtype="i4")},
)


@pytest.fixture(autouse=True)
def scheduler(cluster: Client) -> Iterator[None]:
    with dask.config.set(scheduler=cluster):
        yield


@pytest.mark.parametrize(
    "how",
    [
        {},
        {"format": "NETCDF3_64BIT"},
        {"engine": "scipy"},
        {"encoding": {"a": {"zlib": True}}},
        {"group": "g"},
    ],
    ids=str,
)
def test_a_file_is_written(tmp_path: Path, how: Any) -> None:
    DATA.chunk(x=4).to_netcdf(tmp_path / "a.nc", **how)
    assert xr.load_dataset(tmp_path / "a.nc", group=how.get("group")).identical(DATA)


def test_a_file_is_written_later_extended_and_read(cluster: Client, tmp_path: Path) -> None:
    cluster.compute(DATA[["a"]].chunk(x=10).to_netcdf(tmp_path / "a.nc", compute=False)).result()
    DATA[["b"]].chunk(x=10).to_netcdf(tmp_path / "a.nc", mode="a")
    with xr.open_dataset(tmp_path / "a.nc", chunks={"x": 10}) as opened:
        xr.save_mfdataset([opened + 1, opened + 2], [tmp_path / "b.nc", tmp_path / "c.nc"])
    assert xr.load_dataset(tmp_path / "b.nc").identical(DATA + 1)
    assert xr.load_dataset(tmp_path / "c.nc").identical(DATA + 2)


def test_a_tree_of_persisted_data_is_written(cluster: Client, tmp_path: Path) -> None:
    kept = cluster.persist(DATA.chunk(x=10) + 1)
    xr.DataTree.from_dict({"one": kept, "two": (kept + 1).persist()}).to_netcdf(tmp_path / "a.nc")
    assert xr.load_dataset(tmp_path / "a.nc", group="one").identical(DATA + 1)
    assert xr.load_dataset(tmp_path / "a.nc", group="two").identical(DATA + 2)


@pytest.mark.long
def test_waiting_writers_start_no_further_processes(tmp_path: Path) -> None:
    pids = xr.DataArray(np.zeros(40, "i4"), name="pid").chunk(1)
    with Client(slots=2) as client, dask.config.set(scheduler=client):
        pids.copy(data=pids.data.map_blocks(lambda part: part + os.getpid())).to_netcdf(tmp_path / "a.nc")
    assert len(set(xr.load_dataarray(tmp_path / "a.nc").values)) <= 2


def test_a_file_that_the_task_lacks_is_an_error(tmp_path: Path) -> None:
    later = DATA.chunk().to_netcdf(tmp_path / "a.nc", compute=False)
    (tmp_path / "a.nc").unlink()
    with pytest.raises(FileNotFoundError, match="all workers share"):
        later.compute()


@pytest.mark.parametrize("engine", ["netcdf4", "scipy"])
def test_a_file_in_memory_is_refused(engine: Any) -> None:
    with pytest.raises(isthmus.NotSerializable, match="give to_netcdf a path"):
        DATA.chunk().to_netcdf(engine=engine)
