"""Data frames, dates and arrays of strings, to Swift functions and back."""

from datetime import date, datetime, timedelta, timezone

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from kit.cluster import RELEASE

import isthmus
from isthmus import swift

DAY, MIDNIGHT = date(2024, 2, 29), datetime(2024, 2, 29, tzinfo=timezone.utc)
SALES = {"net": [1.0, 2.0], "city": ["größ", None], "day": [DAY, date(1969, 12, 31)]}


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        yield client


def call(client, name, value):
    return client.submit(swift(name), value).result()


@pytest.mark.parametrize("make", [pd.DataFrame, pl.DataFrame, pa.table])
def test_a_frame_is_a_struct_of_columns_or_a_frame(client, make):
    assert call(client, "sameSales", make(SALES)) == SALES
    taxed = client.submit(swift("withTax"), client.submit(make, SALES))
    pd.testing.assert_frame_equal(taxed.result(), pd.DataFrame({**SALES, "gross": [1.5, 3.0]}))
    assert call(client, "sameSales", taxed) == SALES


def test_dates_stay_dates(client):
    days = [date.min + timedelta(count) for count in range(0, date.max.toordinal() - 1, 997)]
    days += [date(year, 2, 28) for year in (1900, 2000, 2024)] + [date(2024, 12, 31)]
    assert list(client.map(swift("nextDay"), days, chunksize=500)) == [day + timedelta(1) for day in days]
    assert (call(client, "nextDay", date.max), call(client, "echo", DAY)) == (None, DAY)
    assert call(client, "sameTimes", [DAY]) == [MIDNIGHT]
    assert call(client, "sameSales", pd.DataFrame({**SALES, "day": pd.to_datetime(SALES["day"])})) == SALES


@pytest.mark.parametrize("dtype", ["M8[Y]", "M8[M]", "M8[W]", "M8[D]", "M8[25s]", ">M8[ms]", "M8[ns]"])
def test_times_are_read_as_numpy_reads_them(client, dtype):
    times = np.array(["1969-12-31T23:59:59.9999995", "2024-02-29T12:00"], "M8[ns]").astype(dtype)
    expected = [time.replace(tzinfo=timezone.utc) for time in times.astype("M8[us]").tolist()]
    with_gap = np.append(times, np.array(["NaT"], dtype)).astype(dtype)
    assert call(client, "sameTimes", with_gap) == [*expected, None]


@pytest.mark.parametrize("dtype", [str, ">U9", object, np.dtypes.StringDType()])
def test_arrays_of_strings(client, dtype):
    texts = [["", "größ"], ["a\0b", "\U0001f600"]]
    assert call(client, "sameTexts", np.array(texts, dtype)) == texts


def test_durations_are_seconds(client):
    assert call(client, "total", pd.Series(pd.to_timedelta(["1500ms", "1min"]))) == 61.5


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("withTax", {"price": [1]}, 'no column "net"'),
        ("withTax", {"net": [1], "city": []}, "has 0 rows"),
        ("withTax", {"net": ["a"]}, "a string where a number"),
        ("nextDay", MIDNIGHT + timedelta(hours=1), "a time of day"),
        ("add1", DAY, "a date where an integer"),
        ("sameTimes", np.array([2**62], "M8[D]"), "years 1 to 9999"),
    ],
)
def test_errors_name_what_does_not_fit(client, name, value, message):
    assert message in str(client.submit(swift(name), value).exception())
