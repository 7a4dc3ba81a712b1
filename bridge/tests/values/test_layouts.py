"""A value whose pickle has been seen before is rebuilt exactly as `pickle` would do it."""

from __future__ import annotations

import contextlib
import pickle
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd
import pytest

from isthmus_bridge.base.limits import LAYOUTS_MAX
from isthmus_bridge.pickles.pickling import dump
from isthmus_bridge.values import layouts

ROWS = 80_000
#: The third use is the first that does not unpickle.
USES = 4


class Scaled:
    """Unpickles to an array that uses its buffer, but only after it has changed the content."""

    def __init__(self, array: Any) -> None:
        self.array = array

    def __reduce__(self) -> tuple[Any, ...]:
        return double_in_place, (self.array,)


def double_in_place(array: Any) -> Any:
    array *= 2
    return array


def with_attributes(numbers: Any) -> Any:
    frame = pd.DataFrame({"x": numbers})
    frame.attrs["unit"] = "m"
    return frame


def read_only(numbers: Any) -> Any:
    numbers.flags.writeable = False
    return numbers


VALUES: dict[str, Callable[[Any], Any]] = {
    "array": lambda numbers: numbers,
    "columns first": lambda numbers: np.asfortranarray(numbers.reshape(400, -1)),
    "big endian": lambda numbers: numbers.astype(">f4"),
    "read only": read_only,
    "times": lambda numbers: numbers.astype("datetime64[s]"),
    "repeated": lambda numbers: np.broadcast_to(numbers, (3, ROWS)),
    "computed": Scaled,
    "frame": lambda numbers: pd.DataFrame({"a": numbers / 2, "b": numbers, "c": numbers / 3}),
    "named axes": lambda numbers: pd.DataFrame({"a": numbers}).rename_axis(index="row", columns="field"),
    "index": lambda numbers: pd.DataFrame({"a": numbers / 2}, index=numbers + 1),
    "index that is a column too": lambda numbers: pd.DataFrame(
        {"id": pd.array(numbers, dtype="Int64")}
    ).set_index("id", drop=False),
    "levels": lambda numbers: pd.DataFrame({("a", 1): numbers, ("a", 2): numbers / 2}),
    "attributes": with_attributes,
    "objects": lambda numbers: pd.DataFrame({"a": numbers, "b": pd.Series([None] * ROWS, dtype=object)}),
    "kinds of columns": lambda numbers: pd.DataFrame(
        {
            "text": pd.Series(numbers + 10**6).astype("str"),
            "optional": pd.array(numbers, dtype="Int64"),
            "category": pd.Categorical(numbers % 3),
            "time": pd.to_datetime(numbers, unit="s", utc=True),
        }
    ),
}


def sent(value: Any) -> tuple[bytes, list[bytearray]]:
    data, buffers = dump(value)
    assert buffers
    return data, [bytearray(buffer.raw()) for buffer in buffers]


@pytest.mark.parametrize("name", VALUES)
def test_values_with_the_same_pickle_keep_their_own_content(name: str) -> None:
    pickles = set()
    for use in range(USES):
        value = VALUES[name](np.arange(ROWS) + use)
        data, buffers = sent(value)
        pickles.add(data)
        expected, loaded = pickle.loads(data, buffers=sent(value)[1]), layouts.loads(data, buffers)
        if isinstance(expected, pd.DataFrame):
            pd.testing.assert_frame_equal(loaded, expected, check_index_type=True, check_exact=True)
            assert loaded.attrs == expected.attrs
        else:
            np.testing.assert_array_equal(loaded, expected, strict=True)
            assert (loaded.strides, loaded.flags.writeable) == (expected.strides, expected.flags.writeable)
    assert len(pickles) == 1


@pytest.mark.parametrize("name", ["array", "frame"])
def test_a_known_value_is_a_view_and_is_not_unpickled(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    value = VALUES[name](np.arange(ROWS))
    for _ in range(USES):
        layouts.loads(*sent(value))
    data, buffers = sent(value)
    monkeypatch.delattr(pickle, "loads")
    loaded = layouts.loads(data, buffers)
    for buffer in buffers:
        buffer[:] = bytes(len(buffer))
    assert not np.asarray(loaded).any()


@pytest.mark.parametrize("labels", [range(1000), np.arange(1000) ** 2, pd.array(range(1000), dtype="Int64")])
def test_changes_to_one_frame_do_not_reach_the_next(labels: Any) -> None:
    original = pd.DataFrame(np.ones((1000, 100)), index=labels, columns=np.arange(100) ** 2)
    for _ in range(USES):
        frame = layouts.loads(*sent(original))
        pd.testing.assert_frame_equal(frame, original)
        frame.index.name = "changed"
        frame.columns.name = "changed"
        for axis in frame.axes:
            with contextlib.suppress(ValueError):
                np.asarray(axis)[0] = -1
        frame.insert(0, -2, 1)
        del frame[4]
        frame.iloc[0, 1] = -1


def test_changes_to_text_labels_do_not_reach_the_next_frame() -> None:
    original = VALUES["frame"](np.arange(ROWS))
    for _ in range(USES):
        frame = layouts.loads(*sent(original))
        pd.testing.assert_frame_equal(frame, original)
        frame.columns._values[0] = "changed"


def test_frames_are_unpickled_if_the_internals_of_pandas_differ(monkeypatch: pytest.MonkeyPatch) -> None:
    original = pd.DataFrame({"other internals": np.arange(ROWS)})
    pickles = [sent(original) for _ in range(USES)]
    with monkeypatch.context() as patch:
        patch.setattr(pd.DataFrame, "_from_mgr", lambda: None)
        frames = [layouts.loads(data, buffers) for data, buffers in pickles]
    for frame in frames:
        pd.testing.assert_frame_equal(frame, original)


def test_only_so_many_pickles_are_remembered() -> None:
    for extra in range(2 * LAYOUTS_MAX):
        layouts.loads(*sent(np.zeros(ROWS + extra)))
    assert len(layouts._builders) == LAYOUTS_MAX
