"""`dask.array.store` fills its target or fails."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dask.array as da
import numpy as np
import pytest
import scipy.sparse
import xarray
from kit.cluster import eventually

from isthmus import Client
from isthmus_bridge.runtime.guests import warn_once


class WholeFile:
    """Writes all of its file for each part, so two writers would lose data."""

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


class Counting(WholeFile):
    """Its copy changes, but the data reach the file."""

    writes = 0

    def __setitem__(self, index: Any, part: Any) -> None:
        super().__setitem__(index, part)
        self.writes += 1


class Readable(Counting):
    def __getitem__(self, index: Any) -> Any:
        return np.load(self.path)[index]


def targets_in_memory() -> list[Any]:
    class Parts:
        def __init__(self) -> None:
            self.parts: list[Any] = []

        def __setitem__(self, index: Any, part: Any) -> None:
            self.parts.append(part)

    class Talking(Parts):
        def __setitem__(self, index: Any, part: Any) -> None:
            Path(os.devnull).write_text("stored")
            super().__setitem__(index, part)

        def __getitem__(self, index: Any) -> Any:
            return self.parts[-1]

    whole = np.zeros((2, 2))

    class Closure:
        def __setitem__(self, index: Any, part: Any) -> None:
            whole[index] = part

    return [Parts(), Talking(), Closure(), xarray.DataArray(whole), scipy.sparse.lil_array((2, 2))]


@pytest.mark.parametrize("target", targets_in_memory(), ids=lambda one: type(one).__name__)
def test_any_other_target_in_memory_is_refused(cluster: Client, target: Any) -> None:
    with pytest.raises(ValueError, match=f"cannot fill this {type(target).__name__}"):
        da.store(da.ones((2, 2), chunks=1), target, scheduler=cluster)


@pytest.mark.parametrize("kind", [Counting, Readable])
def test_a_target_that_counts_its_writes_is_filled(cluster: Client, tmp_path: Path, kind: Any) -> None:
    np.save(path := tmp_path / "a.npy", np.zeros(4))
    da.store(da.ones(4, chunks=2), kind(path), scheduler=cluster)
    assert np.load(path).all()


def test_an_object_around_a_mapped_file_is_filled(cluster: Client, tmp_path: Path) -> None:
    mapped = np.memmap(tmp_path / "a", "f8", "w+", shape=4)
    target: Any = xarray.DataArray(mapped)
    da.store(da.ones(4, chunks=2), target, scheduler=cluster)
    assert mapped.all()


SINKS = """
import os, threading
import numpy as np

WHOLE = np.zeros(4)

class Global:
    def __setitem__(self, index, part):
        WHOLE[index] = part

class Computed:
    def __setitem__(self, index, part):
        globals()["whole".upper()][index] = part

class Locked:
    def __reduce__(self):
        return Locked, ()

    def __init__(self):
        self.lock = threading.Lock()
        self.values = np.zeros(4)

    def __setitem__(self, index, part):
        self.values[index] = part

class Logging:
    def __init__(self):
        self.total = 0

    def __setitem__(self, index, part):
        self.total += int(part.sum())
        with open(os.devnull, "w") as log:
            log.write("stored")

class Appending:
    isthmus_shared = True

    def __init__(self, path):
        self.path = path

    def __setitem__(self, index, part):
        with open(self.path, "ab") as file:
            file.write(part.tobytes())
"""


@pytest.fixture(scope="module")
def sinks(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Any, Client]]:
    """A module of targets, and a client whose workers import it."""
    folder = tmp_path_factory.mktemp("sinks")
    (folder / "store_sinks.py").write_text(SINKS)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        module = importlib.import_module("store_sinks")
        with Client(slots=1, py_modules=[module]) as client:
            yield module, client
    del sys.modules["store_sinks"]


@pytest.mark.parametrize("name", ["Global", "Computed", "Locked", "Logging"])
def test_a_target_of_an_unknown_type_warns_once(
    sinks: tuple[Any, Client], name: str, caplog: pytest.LogCaptureFixture
) -> None:
    module, client = sinks
    warn_once.cache_clear()
    for _ in range(2):
        da.store(da.ones(4, chunks=1), getattr(module, name)(), scheduler=client)
    words = f"writes to copies of this {name}"
    eventually(lambda: words in caplog.text, "it warns")
    assert caplog.text.count(words) == 1


def test_a_target_that_is_declared_as_shared_does_not_warn(
    sinks: tuple[Any, Client], tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    module, client = sinks
    warn_once.cache_clear()
    da.store(da.ones(4, chunks=2), module.Appending(tmp_path / "a"), scheduler=client)
    assert np.fromfile(tmp_path / "a").tolist() == [1] * 4
    da.store(da.ones(4, chunks=2), np.zeros(4), return_stored=True, scheduler=client)
    eventually(
        lambda: "Only the array that it returns has the values" in caplog.text, "it warns of the array"
    )
    assert "Appending" not in caplog.text
