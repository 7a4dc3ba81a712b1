"""Columns as pandas has them: dates with zones, durations, periods, intervals and the index."""

import datetime as dt
import subprocess
import sys

import dask.dataframe as dd
import pandas as pd
import pytest
from map_support import data

from isthmus import viz

HOURS = pd.DataFrame({"when": pd.date_range("2024-01-31", periods=48, freq="h"), "y": range(48)})


def counted(scene, **ranges):
    return scene.aggregate(1, 1, **ranges).item()


def ticks(scene):
    with scene.serve() as served:
        return [text for _, text in data(served, "legends/0")[0]["ticks"]]


def first_row(scene, **options):
    with scene.serve(**options) as served:
        return dict(min(data(served, "marks/0/0/0"), key=lambda mark: mark["at"])["row"])


@pytest.mark.parametrize("zone", [None, "UTC", "Asia/Tokyo", dt.timezone(dt.timedelta(hours=-5))])
def test_a_range_is_in_the_zone_of_its_column(zone):
    table = HOURS.assign(when=HOURS.when.dt.tz_localize(zone))
    scene = viz.points(table, "when")
    for end in ("2024-02-01", dt.date(2024, 2, 1), pd.Timestamp("2024-02-01"), table.when[24]):
        assert counted(scene, x_range=(None, end)) == 25
        assert counted(viz.points(table, "when", x_range=(end, None))) == 24


def test_a_range_may_be_open_or_of_durations():
    scene = viz.points(HOURS.assign(x=HOURS.when - HOURS.when[0]))
    assert counted(scene, x_range=(None, pd.Timedelta(hours=2))) == 3
    assert counted(scene, y_range=(40, None)) == 8
    assert counted(scene, y_range=(100, None)) == counted(scene, y_range=(None, -100)) == 0


def test_a_legend_has_dates_and_durations():
    table = HOURS.assign(x=HOURS.y, when=HOURS.when.dt.tz_localize("Asia/Tokyo"))
    assert ticks(viz.points(table, mean="when"))[::4] == ["2024-01-31 00:00", "2024-02-01 23:00"]
    assert ticks(viz.points(table, mean="when", span=("2024-01-01", "2024-03-01")))[0] == "2024-01-01"
    assert ticks(viz.points(table.assign(t=table.when - table.when[0]), sum="t"))[::4] == ["0 s", "1.96 d"]
    with pytest.raises(TypeError, match="dates, which have no sum"):
        viz.points(table, sum="when")


def test_a_click_has_dates_periods_and_intervals():
    table = HOURS.assign(month=HOURS.when.dt.to_period("M"), bin=pd.cut(HOURS.y, [-1, 5, 20]))
    row = first_row(viz.points(table, "when", details=["month", "bin"]))
    assert (row["month"], row["bin"]) == ("2024-01", "(-1, 5]")
    days = {"x": [dt.date(2024, 1, day) for day in (1, 2)], "y": [0, 1]}
    assert first_row(viz.points(days), rows=False)["x"] == "2024-01-01 00:00:00"


def test_periods_are_categories_and_coordinates(tmp_path):
    table = HOURS.assign(month=HOURS.when.dt.to_period("M").mask(HOURS.y == 0))
    scene = viz.points(table, "when", by="month")
    assert scene.categories == [pd.Period("2024-01"), pd.Period("2024-02"), None]
    assert scene.aggregate(1, 1).tolist() == [[[23, 24, 1]]]
    assert counted(viz.points(table, "month"), x_range=("2024-01-15", None)) == 24
    table.to_parquet(tmp_path / "a.parquet")
    # As on a worker, pandas has not yet told Arrow about its types.
    code = "import isthmus.viz as v; print(*v.points('a.parquet', 'when', by='month').categories)"
    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True, timeout=120)
    assert printed == "2024-01 2024-02 None\n"


def test_the_index_is_a_column(cluster):
    table = HOURS.set_index("when")
    for given in (table, cluster.put(table), dd.from_pandas(table, npartitions=2)):
        assert counted(viz.points(given, "when", client=cluster), x_range=("2024-02-01", None)) == 24


def test_a_folder_of_missing_values_is_the_missing_category(cluster, tmp_path):
    HOURS.assign(kind=["bus", None] * 24).to_parquet(tmp_path, partition_cols=["kind"])
    assert viz.points(tmp_path, "when", by="kind", client=cluster).categories == ["bus", None]
