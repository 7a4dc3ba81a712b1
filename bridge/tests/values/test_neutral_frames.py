"""Data frames, dates and arrays of objects as neutral values, and the advice for values that have no form."""

import sys
from datetime import date, datetime, timedelta, timezone

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

from isthmus_bridge.values.neutral import NeutralError, pack, unpack

DAY, NOON = date(2024, 2, 29), datetime(2024, 2, 29, 12, tzinfo=timezone.utc)
COLUMNS = {
    "price": [1.5, 2.5],
    "count": [1, 2],
    "sold": [True, False],
    "city": ["größ", None],
    "day": [DAY, None],
    "at": [NOON, None],
    "local": [NOON.replace(tzinfo=None), None],
    "took": [timedelta(seconds=1), None],
    "tags": [["a"], []],
}


def listed(columns):
    def of(column):
        if not isinstance(column, np.ndarray):
            return column
        return (column.astype(f"{column.dtype.kind}8[us]") if column.dtype.kind in "mM" else column).tolist()

    return {name: of(column) for name, column in columns.items()}


def arrow_backed(columns):
    return pa.table(columns).to_pandas(types_mapper=pd.ArrowDtype)


@pytest.mark.parametrize("make", [pd.DataFrame, arrow_backed, pl.DataFrame, pa.table, pa.record_batch])
def test_a_frame_becomes_named_columns(make):
    columns = unpack(pack(make(COLUMNS)))
    assert list(listed(columns).items()) == list(COLUMNS.items())
    assert [columns[name].dtype for name in ("price", "count", "sold")] == [float, int, bool]
    assert listed(unpack(pack(make(COLUMNS)[:0]))) == {name: [] for name in COLUMNS}


@pytest.mark.parametrize(
    ("frame", "columns"),
    [
        (pd.DataFrame({"a": [1, 2]}).query("a > 1"), {"a": [2]}),
        (pd.DataFrame({"a": [1]}, index=["x"]), {"index": ["x"], "a": [1]}),
        (
            pd.DataFrame({"k": [7], "j": ["x"], "a": [1]}).set_index(["k", "j"]),
            {"k": [7], "j": ["x"], "a": [1]},
        ),
        (pd.DataFrame({"k": [7]}).set_index("k", drop=False), {"k": [7]}),
        (pd.DataFrame([[1, 2]]), {"0": [1], "1": [2]}),
        (pd.DataFrame({"a": pd.array([2**62 + 1, None])}), {"a": [2**62 + 1, None]}),
        (pd.DataFrame({"a": pd.Categorical(["x", None])}), {"a": ["x", None]}),
        (pl.DataFrame({"a": [2**62 + 1, None]}), {"a": [2**62 + 1, None]}),
        (pa.table({"a": pa.chunked_array([[1], [None]])}), {"a": [1, None]}),
        (np.array([(1, "x")], dtype=[("a", "i4"), ("b", "U2")]), {"a": [1], "b": ["x"]}),
        (pd.DataFrame(), {}),
    ],
)
def test_indexes_names_and_missing_values(frame, columns):
    assert listed(unpack(pack(frame))) == columns


@pytest.mark.parametrize(
    ("value", "back"),
    [
        ([date.min, DAY, date.max] * 4, [date.min, DAY, date.max] * 4),
        (np.datetime64("2024-02-29"), DAY),
        (np.datetime64("2024-02-29T12:00", "ns"), NOON),
        ([np.datetime64("NaT", "s"), pd.NaT, pd.NA], [None] * 3),
        (np.array([["a", "b"], ["c", None]], dtype=object), [["a", "b"], ["c", None]]),
        (np.array(["a", "größ"], dtype=np.dtypes.StringDType()), ["a", "größ"]),
        (pd.Series(["a", None]), ["a", None]),
        (pd.Index(["a"]), ["a"]),
        (pl.Series([DAY]), [DAY]),
    ],
)
def test_dates_and_columns(value, back):
    assert unpack(pack(value)) == back


def test_a_frame_of_swift_becomes_that_of_an_installed_library(monkeypatch):
    data = pack({"isthmus.frame": {"price": np.array([1.5, 2.5]), "day": [DAY, None]}})
    expected = {"price": [1.5, 2.5], "day": [DAY, None]}
    assert unpack(data).to_dict("list") == expected
    monkeypatch.setitem(sys.modules, "pandas", None)
    assert unpack(data).to_dict(as_series=False) == expected
    monkeypatch.setitem(sys.modules, "polars", None)
    assert listed(unpack(data)) == expected


@pytest.mark.parametrize(
    "value",
    [
        *({"isthmus.date": text} for text in (1, "2023-02-29", "20240229")),
        *({"isthmus.frame": columns} for columns in ([], {"a": 1}, {"a": [1], "b": []})),
    ],
)
def test_a_map_that_only_looks_like_a_date_or_frame_stays_a_map(value):
    assert unpack(pack(value)) == value


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (iter([1]), "list_iterator has no neutral form: make a list"),
        (pl.LazyFrame(), "collect"),
        (object(), "convert it to numbers"),
        (pd.DataFrame({"a": ["x", 1j]}), r"value\['a'\]\[1\]: .*`real` and `imag`"),
        (pd.DataFrame([[1, 2]], columns=["a", "a"]), "two columns 'a'.*rename one"),
        (pd.DataFrame({("a", "b"): [1]}), "give each column one name"),
        (np.datetime64("12000-01-01"), "years 1 to 9999"),
    ],
)
def test_errors_say_what_to_do(value, message):
    with pytest.raises(NeutralError, match=message):
        pack(value)
