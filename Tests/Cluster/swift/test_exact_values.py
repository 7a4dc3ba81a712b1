"""Generated values and frames go to Swift functions, and come back as they were."""

import dataclasses
import random
import uuid
from datetime import date, timedelta, timezone
from decimal import Decimal

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from kit.cluster import RELEASE

import isthmus
from isthmus import swift

ID = 9007199254740993
TIMES = pd.to_datetime(["2024-03-31 00:59:59.000000001", "1969-01-01 00:00:00.5", None])
COLUMNS = {
    "int8": np.array([1, -2, 3], "i1"),
    "float32": np.array([0.1, np.nan, np.inf], "f4"),
    "complex": [1j, 2, 3],
    "Int64": pd.array([ID, -1, None]),
    "UInt64": pd.array([2**64 - 1, 0, None], "UInt64"),
    "Float32": pd.array([0.1, 2, None], "Float32"),
    "boolean": pd.array([True, False, None]),
    "str": ["007", "größ", None],
    "string": pd.array(["a", "", None], "string[python]"),
    "texts": pd.Series(["a", None, np.nan], dtype=object),
    "mixed": pd.Series([ID, 0.5, pd.NA], dtype=object),
    "nested": [(1, 2), [3, 4], {"a": None}],
    "scalars": [date(2024, 2, 29), Decimal("1.50"), uuid.UUID(int=7)],
    "category": pd.Categorical(["b", "a", None], ["b", "unused", "a"], ordered=True),
    "bins": pd.cut([1, 5, 50], [0, 2, 10]),
    "naive": TIMES,
    "zoned": TIMES.tz_localize("Europe/Berlin"),
    "offset": TIMES.tz_localize(timezone(timedelta(hours=-3))).as_unit("ms"),
    "took": pd.to_timedelta([1, -5, None]),
    "month": TIMES.to_period("M"),
    "sparse": pd.arrays.SparseArray([0, 0, 4]),
    "arrow": pd.array([[ID], [], None], pd.ArrowDtype(pa.list_(pa.int64()))),
}
INDEXES = [
    lambda count: pd.RangeIndex(5, 5 + 2 * count, 2),
    lambda count: pd.Index([7] * count, dtype="i4"),
    lambda count: pd.Index([f"r{row}" for row in range(count)]),
    lambda count: pd.date_range("2024-01-01", periods=count, tz="UTC", name="when"),
    lambda count: pd.CategoricalIndex(["k"] * count, name="group"),
    lambda count: pd.MultiIndex.from_arrays([["k"] * count, [3] * count], names=["group", None]),
]
SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**63), 2**64 - 1),
    st.floats(allow_nan=False),
    st.text() | st.integers().map("0{}".format),
    st.binary(),
    st.uuids(),
    st.dates(),
    st.timedeltas(),
)
VALUES = st.recursive(SCALARS, lambda inner: st.lists(inner) | st.dictionaries(SCALARS, inner), max_leaves=12)


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        yield client


@given(VALUES)
@settings(derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
def test_a_generated_value_comes_back(client, value):
    assert repr(client.submit(swift("echo"), value).result()) == repr(value)


@pytest.mark.parametrize("seed", range(36))
def test_what_swift_does_not_touch_comes_back(client, seed):
    chance = random.Random(seed)
    rows = chance.choices(range(3), k=seed // 6 * 2)
    frame = pd.DataFrame(COLUMNS).iloc[rows][chance.sample(sorted(COLUMNS), 12)]
    frame.index = INDEXES[seed % 6](len(rows))
    back = client.submit(swift("numbered"), client.submit(swift("sameFrame"), frame), "row").result()
    pd.testing.assert_frame_equal(back, frame.assign(row=np.arange(len(rows))), check_exact=True)


@pytest.mark.parametrize(
    "frame",
    [
        pd.DataFrame(),
        pd.DataFrame(index=range(3)),
        pd.DataFrame(np.eye(2)),
        pd.DataFrame({"k": [7]}).set_index("k", drop=False),
        pd.DataFrame({"a": [1], "b": TIMES[:1], "c": [2.5]}).pivot_table("c", "a", "b"),
    ],
)
def test_labels_of_columns_come_back(client, frame):
    back = client.submit(swift("sameFrame"), client.submit(pd.DataFrame, frame)).result()
    pd.testing.assert_frame_equal(back, frame)


def test_the_attrs_of_a_frame_come_back_or_are_named(client):
    frame = pd.DataFrame({"height": [1.5]})
    frame.attrs = {"unit": "m", "sensors": [1, {"gain": 0.5}], "bounds": (0, 2)}
    with pytest.raises(Exception, match="without its attrs 'bounds'"):
        client.submit(swift("sameFrame"), frame).result()
    del frame.attrs["bounds"]
    back = client.submit(swift("sameFrame"), frame).result()
    assert back.attrs == {"unit": "m", "sensors": [1, {"gain": 0.5}]}


@pytest.mark.parametrize("make", [dict, pl.DataFrame, pa.table])
def test_integers_with_gaps_stay_integers(client, make):
    back = client.submit(swift("sameFrame"), make({"id": [ID, None]})).result()
    pd.testing.assert_frame_equal(back, pd.DataFrame({"id": pd.array([ID, None])}))


def test_a_column_that_would_change_is_named_unless_swift_replaces_it(client):
    frame = pd.DataFrame({"where": [None, dataclasses.make_dataclass("Place", ["x"])(1)]})
    with pytest.raises(Exception, match="the column 'where': the Place in row 1 cannot return"):
        client.submit(swift("sameFrame"), frame).result()
    assert client.submit(swift("numbered"), frame, "where").result()["where"].tolist() == [0, 1]


def test_a_swift_function_serves_pickled_messages_that_python_reads_unchanged(client):
    queue = client.queue("tuples")
    queue.put((1.0, "two")).result()
    assert [message.value for message in queue.peek()] == [(1.0, "two")]
    queue.serve(swift("total"))
    letter = queue.dead_letters.get(timeout=60)
    assert "[1]: a string where a number" in letter.reason
    letter.ack().result()
