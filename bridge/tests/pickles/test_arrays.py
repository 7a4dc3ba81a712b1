"""Arrays that NumPy would copy into the pickle are pickled without unnecessary copies."""

from __future__ import annotations

import pickle
from typing import Any

import numpy as np
import pytest

from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.pickles.pickling import dump

SQUARE: Any = np.arange(1_000_000.0).reshape(1000, 1000)
MOMENT: Any = np.datetime64("2026-01-02")

ARRAYS: dict[str, Any] = {
    "whole": SQUARE,
    "transposed": SQUARE.T,
    "columns": SQUARE[:, 10:600],
    "every other row": SQUARE[::2],
    "backwards": SQUARE[::-1],
    "overlapping": np.lib.stride_tricks.as_strided(SQUARE, (500, 500), (8, 8)),
    "a constant": np.broadcast_to(1.5, (1000, 1000)),
    "a row": np.broadcast_to(np.arange(1000), (1000, 1000)),
    "a column": np.broadcast_to(np.arange(1000).reshape(1000, 1), (1000, 1000)),
    "in the middle": np.broadcast_to(np.arange(50.0).reshape(5, 1, 10), (5, 2000, 10)),
    "moments": np.broadcast_to(MOMENT, (100, 10_000)),
    "times": SQUARE.astype("datetime64[ms]"),
    "durations in columns": SQUARE.astype(">m8[s]")[:, ::2],
    "rotated axes": SQUARE.reshape(50, 100, 200).transpose(1, 2, 0),
    "objects": np.broadcast_to(np.array("text", dtype=object), (100, 1000)),
    "records": np.zeros(100_000, [("a", "u1"), ("b", "f8")])["b"],
    "records with times": np.arange(200_000).view([("a", "i8"), ("b", "M8[s]")]),
}
VIEWS = {"overlapping", "a constant", "a row", "a column", "in the middle", "moments", "objects"}


@pytest.mark.parametrize("name", ARRAYS)
def test_arrays_are_preserved(name: str) -> None:
    array = ARRAYS[name]
    data, buffers = dump(array)
    back = pickle.loads(data, buffers=[bytearray(buffer.raw()) for buffer in buffers])
    assert type(back) is np.ndarray
    assert (back.shape, back.dtype) == (array.shape, array.dtype)
    assert np.array_equal(back, array)
    if name in VIEWS:
        assert back.flags.writeable == array.flags.writeable
        assert back.strides == array.strides
        return
    assert back.flags.writeable
    # The elements of the copy must not share memory.
    back[(0,) * back.ndim] = back[(-1,) * back.ndim]
    assert np.array_equal(back.reshape(-1)[1:], array.reshape(-1)[1:])


@pytest.mark.parametrize("beside", [None, lambda: None], ids=["by name", "by value"])
@pytest.mark.parametrize(
    "name",
    [
        "columns",
        "every other row",
        "backwards",
        "records",
        "records with times",
        "times",
        "rotated axes",
    ],
)
def test_array_data_is_sent_outside_the_pickle(name: str, beside: Any) -> None:
    data, buffers = dump([ARRAYS[name], beside])
    assert len(data) < 2_000
    assert sum(buffer.raw().nbytes for buffer in buffers) == ARRAYS[name].nbytes


@pytest.mark.parametrize("name", sorted(VIEWS))
def test_repeated_data_is_sent_once(name: str) -> None:
    data, buffers = dump(ARRAYS[name])
    assert len(data) + sum(buffer.raw().nbytes for buffer in buffers) < INLINE_BYTES_MAX


def test_an_array_above_the_size_limit_is_not_reduced(monkeypatch: pytest.MonkeyPatch) -> None:
    limit = 1 << 20
    monkeypatch.setattr("isthmus_bridge.pickles.arrays.PAYLOAD_BYTES_MAX", limit)
    # If the array were reduced, the sender would accept it, but it would be too large for other processes.
    huge = np.lib.stride_tricks.as_strided(SQUARE, (2, 300, 300), (0, 8000, 8))
    data, buffers = dump(huge)
    assert len(data) + sum(buffer.raw().nbytes for buffer in buffers) > limit


class _Subclass(np.ndarray[Any, Any]):
    """Subclasses define their own pickling."""


def test_a_subclass_keeps_its_class() -> None:
    data, buffers = dump(SQUARE[::2].view(_Subclass))
    assert type(pickle.loads(data, buffers=buffers)) is _Subclass
