"""Views, slices, mapped files and values with many buffers keep their meaning and their size in a pickle."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from numpy.lib.stride_tricks import as_strided, sliding_window_view

from isthmus_bridge.pickles import mapped
from isthmus_bridge.pickles.pickling import dump, dump_by_value

ROWS = 200_000
NUMBERS: Any = np.arange(ROWS)
TEXTS = [f"the text with the number {number}" for number in range(ROWS)]


def sent(value: Any) -> tuple[Any, int]:
    """What arrives, and the bytes that it took."""
    data, buffers = dump(value)
    copies = [bytearray(buffer.raw()) for buffer in buffers]
    return pickle.loads(data, buffers=copies), len(data) + sum(map(len, copies))


VIEWS: dict[str, Any] = {
    "broadcast": np.broadcast_to(np.arange(1000.0), (2000, 1000)),
    "transposed": np.broadcast_to(np.arange(1000.0), (2000, 1000)).T,
    "sliced": np.broadcast_to(np.arange(1000.0), (2000, 1000))[5:, ::-3],
    "windows": sliding_window_view(np.arange(5000.0), 500),
    "windows backwards": sliding_window_view(np.arange(5000.0), 500)[::-2, ::-1],
    "windows of a column": sliding_window_view(np.arange(20_000.0).reshape(-1, 4)[:, 1], 500),
    "windows of an image": sliding_window_view(np.arange(4900.0).reshape(70, 70), (20, 20)),
    "a grid": np.meshgrid(np.arange(1000), np.arange(1000), copy=False)[1],
    "writable": as_strided(np.arange(2000.0), (1000, 1000), (8, 8)),
}


@pytest.mark.parametrize("name", VIEWS)
def test_a_view_stays_a_view(name: str) -> None:
    back, size = sent(VIEWS[name])
    assert np.array_equal(back, VIEWS[name])
    assert size < 50_000
    owner = back
    while getattr(owner, "base", None) is not None:
        owner = owner.base
    assert memoryview(owner).nbytes < 50_000


@pytest.mark.parametrize("make", [np.ma.masked_less, lambda array, _: array.view(np.recarray)])
def test_subclasses_of_numpy_are_sent_outside_the_pickle(make: Any) -> None:
    array = make(NUMBERS, 5)
    back, _ = sent(array)
    assert (type(back), back.tolist()) == (type(array), array.tolist())
    assert len(dump(array)[0]) < 2000


COLUMNS: dict[str, Any] = {
    "numbers": lambda: pa.array(NUMBERS),
    "nulls": lambda: pa.array(NUMBERS, mask=NUMBERS % 3 == 0),
    "booleans": lambda: pa.array(np.tile(NUMBERS % 3 == 0, 8)),
    "texts": lambda: pa.array(TEXTS),
    "views": lambda: pa.array(TEXTS, pa.string_view()),
    "lists": lambda: pa.ListArray.from_arrays(np.arange(0, ROWS + 1, 2), NUMBERS),
    "vectors": lambda: pa.FixedSizeListArray.from_arrays(NUMBERS, 4),
    "records": lambda: pa.StructArray.from_arrays([NUMBERS, pa.array(TEXTS, pa.string_view())], ["a", "b"]),
    "categories": lambda: pa.array(NUMBERS % 7).dictionary_encode(),
    "tensors": lambda: pa.FixedShapeTensorArray.from_numpy_ndarray(NUMBERS.reshape(-1, 2, 2)),
}


@pytest.mark.parametrize("name", COLUMNS)
def test_a_slice_of_arrow_takes_its_own_data(name: str) -> None:
    array = COLUMNS[name]()
    table = pa.table({"a": array}, metadata={"unit": "m"})
    for part in (array[1003:1503], table[1003:1503], table["a"][1003:1503], table.to_batches(500)[3]):
        back, size = sent(part)
        assert back.equals(part)
        assert size < 50_000
    assert sent(table[5:9])[0].schema.metadata == {b"unit": b"m"}
    assert sent(array[5:5])[0].equals(array[5:5])


def test_a_whole_array_of_arrow_is_not_copied() -> None:
    array = pa.array(NUMBERS)
    assert np.shares_memory(np.asarray(dump(array)[1][0].raw()), NUMBERS)


def test_a_slice_of_pandas_on_arrow_takes_its_own_data() -> None:
    part = pa.table({"a": NUMBERS, "b": TEXTS}).to_pandas(types_mapper=pd.ArrowDtype).iloc[1000:1500]
    back, size = sent(part)
    assert back.equals(part)
    assert size < 50_000


@pytest.fixture(scope="module")
def frame() -> pl.DataFrame:
    number = pl.col("number")
    return pl.DataFrame({"number": NUMBERS, "text": TEXTS}).with_columns(
        number.set_sorted(),
        category=(number % 5).cast(pl.String).cast(pl.Categorical),
        choice=(number % 2).cast(pl.String).cast(pl.Enum(["1", "0", "unused"])),
        pair=pl.concat_list(number, number),
        record=pl.struct("number", "text"),
        price=number.cast(pl.Decimal(20, 2)),
        moment=number.cast(pl.Datetime("ms", "Europe/Paris")),
        time=number.cast(pl.Time),
        gaps=pl.when(number % 3 > 0).then(number / 2),
        nothing=None,
    )


def test_polars_is_sent_outside_the_pickle(frame: pl.DataFrame) -> None:
    for value in (frame, frame["text"], frame["number"].alias("")):
        back, _ = sent(value)
        assert type(back) is type(value)
        assert back.equals(value)
        assert back.flags == value.flags
        assert pl.DataFrame(back).schema == pl.DataFrame(value).schema
        assert len(dump(value)[0]) < 500_000


def test_polars_with_a_type_that_arrow_lacks(frame: pl.DataFrame) -> None:
    wide = frame.select("text", pl.col("number").cast(pl.Int128))
    back, _ = sent(wide)
    assert back.equals(wide)
    assert back.schema == wide.schema


@pytest.mark.parametrize("rows", [10, 10_000])
def test_a_slice_of_polars_takes_its_own_data(frame: pl.DataFrame, rows: int) -> None:
    part = frame.slice(1003, rows)
    back, size = sent(part)
    assert back.equals(part)
    assert size < 20_000 + 300 * rows


@pytest.mark.parametrize("beside", [None, lambda: None], ids=["by name", "by value"])
def test_many_buffers_are_joined(beside: Any) -> None:
    arrays = [np.full(65_537, number % 251, "u1") for number in range(1100)] + [np.ones(ROWS), np.ones(9000)]
    arrays[1].flags.writeable = False
    assert len(dump([arrays, beside])[1]) == 3
    back = sent([arrays, beside])[0][0]
    assert all(map(np.array_equal, back, arrays))
    assert [one.flags.writeable for one in back[:3]] == [True, False, True]
    assert back[-1].flags.aligned


@pytest.fixture
def in_file(tmp_path: Path) -> Any:
    return np.memmap(tmp_path / "data", "f8", "w+", offset=5000 * 8, shape=(40, 50))


@pytest.mark.parametrize(
    "view",
    [
        lambda a: a,
        lambda a: a[7],
        lambda a: a.T[::-2, 3:],
        np.asarray,
        lambda a: a.view("i8")[5:],
        np.ma.array,
    ],
)
def test_writes_to_a_view_of_a_memmap_reach_the_file(in_file: Any, view: Any) -> None:
    back, _ = sent(view(in_file))
    assert type(back) is type(view(in_file))
    back[...] = 3
    assert (view(in_file) == 3).all()
    assert np.count_nonzero(in_file) == back.size


def test_what_is_not_in_the_file_is_copied(in_file: Any) -> None:
    private = np.memmap(in_file.filename, "f8", "c")
    private[0] = 5
    for array in (in_file + 1, in_file.copy(), private):
        back, _ = sent(array)
        assert np.array_equal(back, array)
        back[...] = 3
    pickle.loads(dump_by_value([in_file, lambda: None]))[0][...] = 3
    assert not in_file.any()


def test_a_memmap_of_another_machine_is_refused(in_file: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    writable, read_only = dump(in_file)[0], dump(np.memmap(in_file.filename, "f8", "r"))[0]
    monkeypatch.setattr(mapped, "_machine", lambda: "another")
    with pytest.raises(OSError, match=r"data, which is on another machine.*numpy\.array\(array\)"):
        pickle.loads(writable)
    assert pickle.loads(read_only).shape == (7000,)


def test_a_memmap_whose_file_is_gone_is_refused(in_file: Any, tmp_path: Path) -> None:
    data = dump(in_file)[0]
    (tmp_path / "data").rename(tmp_path / "moved")
    with pytest.raises(OSError, match="cannot be opened here"):
        pickle.loads(data)
    (tmp_path / "data").write_bytes(bytes(60_000))
    with pytest.raises(OSError, match="replaced"):
        pickle.loads(data)
    sent(in_file)[0][0, 0] = 1
    assert in_file[0, 0] == 1
