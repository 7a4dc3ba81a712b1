"""`dask.array.store` fills its target or fails."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import dask.array as da
import numpy as np
import pytest
import scipy.sparse
import xarray

from isthmus import Client


class WholeFile:
    """Writes all of its file for each part, so two writers would lose data."""

    isthmus_shared = True

    def __init__(self, path: Path) -> None:
        self.path = path

    def __setitem__(self, index: Any, part: Any) -> None:
        whole = np.load(self.path)
        whole[index] = part
        np.save(self.path, whole)


@pytest.mark.parametrize(("size", "parts", "optimizes"), [(4, 1, True), (4, 2, False), (200_000, 2, True)])
def test_an_array_in_memory_is_refused(cluster: Client, size: int, parts: int, optimizes: bool) -> None:
    source = da.ones(size, chunks=size // parts) + 1
    with pytest.raises(ValueError, match="each task gets a copy"):
        da.store(source, np.zeros(size), scheduler=cluster, optimize_graph=optimizes)


def test_a_view_of_a_mapped_file_is_filled(cluster: Client, tmp_path: Path) -> None:
    target = np.asarray(np.memmap(tmp_path / "a", "f8", "w+", shape=(2, 4)))[1]
    da.store(da.ones(4, chunks=2), target, scheduler=cluster)
    assert target.all()


def test_the_lock_excludes_other_processes(cluster: Client, tmp_path: Path) -> None:
    np.save(path := tmp_path / "a.npy", np.zeros(60_000))
    target: Any = WholeFile(path)
    da.store(da.ones(60_000, chunks=1000), target, scheduler=cluster)
    assert np.load(path).all()


class Undeclared:
    def __setitem__(self, index: Any, part: Any) -> None:
        raise AssertionError("nothing is written")


@pytest.mark.parametrize("returns", [False, True])
@pytest.mark.parametrize(
    "target",
    [Undeclared(), xarray.DataArray(np.zeros((2, 2))), scipy.sparse.lil_array((2, 2))],
    ids=lambda one: type(one).__name__,
)
def test_any_other_target_is_refused(cluster: Client, target: Any, returns: bool) -> None:
    with pytest.raises(ValueError, match=f"cannot fill this {type(target).__name__}.*isthmus_shared"):
        da.store(da.ones((2, 2), chunks=1), target, return_stored=returns, scheduler=cluster)
