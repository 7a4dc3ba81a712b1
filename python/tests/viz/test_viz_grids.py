"""Grids equal datashader's, wherever the data is and however it is divided."""

from __future__ import annotations

import datetime as dt
import decimal
import tempfile
from pathlib import Path

import dask.dataframe as dd
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from kit.cluster import Cluster
from numpy.testing import assert_allclose, assert_array_equal
from viz_support import HEIGHT, KINDS, RANGES, WIDTH, cut, interpreted_datashader, oracle, trips

from isthmus import TaskView, viz
from isthmus.viz import _counting, _limits
from isthmus.viz._layers import loaded

FRAME = trips()
ENDS = ["x0", "y0", "x1", "y1"]


@pytest.fixture(autouse=True)
def small_shares(monkeypatch):
    """Small data is then divided as large data is."""
    monkeypatch.setattr(_limits, "PART_ROWS", 1_024)
    monkeypatch.setattr(_limits, "TASK_STEPS_MIN", 1)
    monkeypatch.setattr(_limits, "TASK_ROWS_MAX", 2_000)


@pytest.mark.parametrize("ranges", [RANGES, {}], ids=["given", "found"])
@pytest.mark.parametrize("seed", range(6))
def test_counts_equal_datashader_in_every_cell_for_any_partitioning(seed, ranges):
    frame = trips(seed)
    if seed % 2:
        frame = frame.astype({"x": "float32", "y": "float32"})
    scene = viz.points(cut(frame, seed, 1 + 4 * seed), "x", "y")
    for size in (WIDTH, HEIGHT), (1, 1), (700, 2):
        assert_array_equal(scene.aggregate(*size, **ranges), oracle(frame, size=size, **ranges))


@pytest.mark.parametrize("reduction", ["sum", "mean"])
def test_sums_and_means_equal_datashader(reduction):
    found = viz.points(cut(FRAME, 1, 5), **{reduction: "fare"}, **RANGES).aggregate(WIDTH, HEIGHT)
    assert np.isnan(found).any()
    assert_allclose(found, oracle(FRAME, reduction, **RANGES), rtol=1e-9)


def test_the_upper_bounds_are_in_the_last_cell_and_what_is_not_finite_is_nowhere():
    x = [0, 1, 2, 2, np.nan, np.inf, -np.inf, 1, None]
    y = [0, 1, 2, 0, 1, 1, 1, np.inf, 1]
    scene = viz.points({"x": x, "y": y})
    assert scene.bounds == (0, 2, 0, 2)
    assert scene.aggregate(2, 2).tolist() == [[1, 1], [0, 2]]
    means = viz.points({"x": [0] * 4, "y": [0] * 4, "v": [1, 3, np.inf, np.nan]}, mean="v")
    assert means.aggregate(1, 1).tolist() == [[2]]


def files(folder, parts):
    for number, part in enumerate(parts):
        part.to_parquet(folder / f"{number}.parquet", row_group_size=300, index=False)
    return folder


def hive(folder, frame):
    frame.to_parquet(folder, partition_cols=["kind"], index=False)
    return folder


def arrow(part):
    return pa.Table.from_pandas(part.astype({"kind": str}), preserve_index=False)


SOURCES = {
    "pandas": lambda *_: FRAME,
    "nullable": lambda *_: FRAME.astype({"x": "Float64", "y": "double[pyarrow]", "kind": object}),
    "Polars": lambda *_: pl.from_pandas(FRAME),
    "lazy Polars": lambda *_: pl.from_arrow(arrow(FRAME)).lazy(),
    "Arrow": lambda parts, *_: pa.concat_tables(map(arrow, parts), promote_options="default"),
    "Arrow batches": lambda *_: arrow(FRAME).to_batches(700),
    "Arrow stream": lambda *_: arrow(FRAME).to_reader(700),
    "dict": lambda *_: {name: FRAME[name].tolist() for name in FRAME},
    "masked": lambda *_: {**FRAME, "x": np.ma.array(FRAME.x.fillna(1), mask=FRAME.x.isna())},
    "records": lambda *_: FRAME.to_records(),
    "generator": lambda parts, *_: (part for part in parts),
    "Dask": lambda *_: dd.from_pandas(FRAME, npartitions=5),
    "folder": lambda parts, folder, _: files(folder, parts),
    "pattern": lambda parts, folder, _: f"{files(folder, parts)}/*.parquet",
    "hive": lambda _, folder, __: hive(folder, FRAME),
    "futures": lambda parts, _, client: [client.submit(pd.DataFrame, part) for part in parts],
    "mixed": lambda parts, folder, client: [
        files(folder, parts[:2]),
        client.put(pl.from_pandas(parts[2]).lazy()),
        [arrow(parts[3]), *parts[4:]],
    ],
}


@pytest.mark.parametrize("source", SOURCES)
def test_each_source_gives_the_counts_of_datashader_and_its_rows(source, tmp_path, cluster):
    data = SOURCES[source](cut(FRAME, 2, 5), tmp_path, cluster)
    scene = viz.points(data, "x", "y", by="kind", ids="kind", client=cluster)
    assert scene.categories == KINDS
    assert_array_equal(scene.aggregate(WIDTH, HEIGHT), oracle(FRAME, "by"))
    assert_array_equal(scene.aggregate(WIDTH, HEIGHT, **RANGES), oracle(FRAME, "by", **RANGES))
    part = cluster.submit(loaded, scene.layers[0].parts[-1], rows=True).result()
    assert len(part) > 0
    assert part.ids.to_pylist() == part.rows["kind"].to_pylist() == [KINDS[code] for code in part.category]
    assert_array_equal(part.rows["x"].to_numpy(), part.x)


def test_small_files_need_no_cluster(tmp_path, monkeypatch):
    monkeypatch.setattr("isthmus._base.current.open_clients", list)
    scene = viz.points(files(tmp_path, cut(FRAME, 3, 2)))
    assert scene.client is None
    assert_array_equal(scene.aggregate(WIDTH, HEIGHT), oracle(FRAME))


def test_categories_are_sorted_unless_their_type_has_an_order():
    def scene(*columns):
        return viz.points([{"x": [0] * len(one), "y": [0] * len(one), "k": one} for one in columns], by="k")

    assert scene([10, 9], [9.5]).categories == [9, 9.5, 10]
    assert scene(["a"], [1]).categories == [1, "a"]
    assert scene(pd.Categorical(["s"], ["s", "m", "l"])).categories == ["s", "m", "l"]
    assert scene(pl.Series(["m", "s"], dtype=pl.Enum(["s", "m"]))).categories == ["s", "m"]
    missing = scene(["b", None], ["a", "b"], [None], pa.array([np.nan]))
    assert missing.categories == ["a", "b", None]
    assert missing.aggregate(1, 1).tolist() == [[[1, 2, 3]]]


@pytest.mark.parametrize(
    "column",
    [
        np.array([0, 200, 255], np.uint8),
        np.array([1, 3, 4], ">f4"),
        [decimal.Decimal(one) for one in ("0.1", "0.3", "0.4")],
        pd.to_datetime(["2020-01-01", "2020-01-08", "2020-01-09"], utc=True).to_series(),
        [dt.date(2020, 1, day) for day in (1, 8, 9)],
        np.array([1, 8, 9], "timedelta64[s]"),
        pd.Categorical([1, 8, 9]),
    ],
    ids=lambda column: str(getattr(column, "dtype", type(column[0]) if isinstance(column, list) else "")),
)
def test_types_of_coordinates(column):
    assert viz.points({"x": column, "y": [0, 0, 0]}).aggregate(2, 1).tolist() == [[1, 2]]


def test_a_range_may_be_of_dates():
    scene = viz.points({"x": np.array(["2020-01-01", "2020-01-08"], "datetime64[ns]"), "y": [0, 0]})
    days = dt.date(2020, 1, 7), pd.Timestamp("2020-01-08 01:00+01:00")
    assert scene.aggregate(2, 1, x_range=days).tolist() == [[0, 1]]


def segments(seed, rows=400, reach=1.0):
    frame = pd.DataFrame(np.random.default_rng(seed).uniform(-reach, reach, (rows, 4)), columns=ENDS)
    frame.loc[:9, ["x1", "y1"]] = frame.loc[:9, ["x0", "y0"]].to_numpy()
    frame.loc[10:19, "x1"], frame.loc[20:29, "y1"], frame.loc[30, "y0"] = frame.x0, frame.y0, np.nan
    return frame


def test_lines_within_the_bounds_equal_datashader(cluster):
    datashader = interpreted_datashader()
    frame = segments(0)
    expected = datashader.Canvas(WIDTH, HEIGHT).line(frame, ENDS[::2], ENDS[1::2], datashader.count(), axis=1)
    for data in frame, [cluster.put(part) for part in cut(frame, 0, 3)]:
        assert_array_equal(viz.lines(data, client=cluster).aggregate(WIDTH, HEIGHT), expected.to_numpy())


@pytest.mark.parametrize("seed", range(4))
def test_lines_take_the_same_cells_wherever_the_bounds_cut_them(seed):
    scene = viz.lines(segments(seed, reach=32))
    whole = scene.aggregate(64, 64, x_range=(-32, 32), y_range=(-32, 32))
    for x, y in np.ndindex(4, 4):
        ranges = {"x_range": (16 * x - 32, 16 * x - 16), "y_range": (16 * y - 32, 16 * y - 16)}
        assert_array_equal(scene.aggregate(16, 16, **ranges), whole[16 * y :, 16 * x :][:16, :16])


@pytest.mark.parametrize("far", [1e3, 1e12, 1e17, 1.7e308])
def test_lines_with_distant_ends(far):
    rows = [(-far, 0.5, far, 0.5), (3.5, 2.5, 3.5, far), (far, far, far, -far), (0, 0, np.inf, 1)]
    found = viz.lines(np.array(rows), 0, 1, 2, 3).aggregate(4, 4, x_range=(0, 4), y_range=(0, 4))
    assert found.tolist() == [[1, 1, 1, 1], [0, 0, 0, 0], [0, 0, 0, 1], [0, 0, 0, 1]]


def test_lines_have_all_reductions():
    data = {"x0": [0, 2], "y0": [0, 0], "x1": [1, 1], "y1": [0, 0], "v": [2, 6]}
    assert viz.lines(data, sum="v").aggregate(3, 1).tolist() == [[2, 8, 6]]
    assert viz.lines(data, mean="v").aggregate(3, 1).tolist() == [[2, 4, 6]]
    assert viz.lines(data, by="v").aggregate(3, 1).tolist() == [[[1, 0], [1, 1], [0, 1]]]


def test_partitions_outside_the_picture_are_not_read(tmp_path, cluster):
    for name, x in ("near", 0), ("far", 10):
        pq.write_table(pa.table({"x": [x], "y": [0]}), tmp_path / name)
    scene = viz.points(tmp_path, client=cluster)
    (tmp_path / "far").write_bytes(b"other")
    assert scene.aggregate(1, 1, x_range=(-1, 1)).tolist() == [[1]]
    with pytest.raises(OSError, match=r"far cannot be read on .* it has changed"):
        scene.aggregate(1, 1)


def cloud(seed):
    # Executors could not import this module, so this goes by value and uses only NumPy.
    return lambda: dict(zip("xyv", np.random.default_rng(seed).normal(size=(3, 100_000)), strict=True))


@pytest.fixture
def own_cluster():
    with tempfile.TemporaryDirectory(prefix="isthmus-") as folder:
        made = Cluster(Path(folder))
        try:
            made.scheduler()
            yield made
        finally:
            made.stop_everything()


def test_a_killed_worker_changes_no_pixel_and_the_data_may_exceed_the_store(own_cluster, monkeypatch):
    monkeypatch.setattr(_limits, "TASK_ROWS_MAX", 1 << 25)
    store = "--object-memory", "24MiB"
    own_cluster.worker(*store, name="first")
    client = own_cluster.client()
    scene = viz.points([client.submit(cloud(seed)) for seed in range(20)], mean="v", client=client)
    grid, picture = scene.aggregate(300, 300), scene.image(300)
    assert any(one.spilled_bytes for one in client.memory())
    here = viz.points([cloud(seed)() for seed in range(20)], mean="v")
    assert_allclose(grid, here.aggregate(300, 300), atol=1e-12)
    submit, calls = TaskView.submit, []

    def killing(*arguments):
        future = submit(*arguments)
        calls.append(None)
        if len(calls) == 6:
            own_cluster.kill("first")
            own_cluster.worker(*store, name="second")
        return future

    monkeypatch.setattr(TaskView, "submit", killing)
    assert scene.image(300).tobytes() == picture.tobytes()
    assert "second" in own_cluster.processes
    assert scene.aggregate(300, 300).tobytes() == grid.tobytes()


def test_partitions_are_counted_where_they_are(own_cluster, monkeypatch):
    monkeypatch.setattr(_limits, "TASK_ROWS_MAX", 1 << 25)
    for name in "ab":
        own_cluster.worker("--label", f"side={name}", name=name)
    client = own_cluster.client()
    parts = [client.options(affinity={"side": "ab"[seed % 2]}).submit(cloud(seed)) for seed in range(8)]
    layer = viz.points(parts, client=client).layers[0]
    shares = _counting._by_worker(layer, list(range(8)), 100, np.inf)
    assert sorted(place for share in shares for place in share) == list(range(8))
    assert all(len({place % 2 for place in share}) == 1 for share in shares)
