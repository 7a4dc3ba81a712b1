"""Pictures, their scales and legends, and what becomes of odd input."""

from __future__ import annotations

import io
import json
import pickle
import subprocess
import sys

import numpy as np
import pandas as pd
import pytest
from IPython.core.formatters import DisplayFormatter
from PIL import Image

from isthmus import Client, viz
from isthmus.viz import _grids, _limits, _shading

GREYS = {"cmap": ["black", "white"], "radius": 0, "background": None}
ONE = {"x": [1], "y": [2], "v": [3]}


def pixels(scene, *size, **options):
    return np.asarray(scene.image(*size, **options)).astype(int)


def row_of(counts, **options):
    """A scene with so many points in each pixel of a row."""
    x = np.repeat(np.arange(len(counts)), counts)
    return viz.points({"x": x + 0.5, "y": 0 * x}, x_range=(0, len(counts)), **options)


def cloud(rows=20_000):
    chance = np.random.default_rng(0)
    return {"x": chance.normal(size=rows), "y": chance.normal(size=rows), "k": chance.integers(0, 3, rows)}


def legend_of(scene):
    layer = scene.layers[0]
    grid = _grids.count(layer.parts, layer.style, scene.bounds, 4, 1)
    return json.loads(json.dumps(_shading.legend(_shading.fit([grid], layer.style), layer.style)))


@pytest.mark.parametrize(
    ("options", "greys"),
    [
        ({"scale": "linear"}, [0, 2, 25, 255]),
        ({"scale": "log"}, [0, 85, 170, 255]),
        ({"scale": "equalized"}, [0, 43, 128, 255]),
        ({"span": (10, 190)}, [0, 0, 128, 255]),
        ({"span": (-1.7e308, 1.7e308)}, [128] * 4),
        ({"span": (1, 100), "scale": "log"}, [0, 128, 255, 255]),
    ],
)
def test_scales(options, greys):
    found = pixels(row_of([1, 10, 100, 1000, 0], **GREYS, **options), 5, 1)[0]
    assert found[:4, 0] == pytest.approx(greys, abs=1)
    assert found[:, 3].tolist() == [255, 255, 255, 255, 0]


@pytest.mark.parametrize("scale", ["linear", "log", "equalized"])
@pytest.mark.parametrize("values", [[-5, 0, 5], [-1.7e308, 1e306, 1.7e308], [1e-300, 5e-300, 9e-300]])
def test_any_values_keep_their_order(scale, values):
    scene = viz.points({"x": [0, 1, 2], "y": [0, 0, 0], "v": values}, sum="v", scale=scale, **GREYS)
    low, middle, high = pixels(scene, 3, 1, x_range=(0, 2))[0, :, 0]
    assert 0 == low < middle <= high == 255
    assert legend_of(scene)["ticks"]


def test_an_equalized_scale_uses_its_colours_evenly():
    greys = pixels(row_of(np.arange(1, 81) ** 2, **GREYS), 80, 1)[0, :, 0]
    assert np.histogram(greys, 4, (0, 256))[0] == pytest.approx([20] * 4, abs=1)


def test_the_rounding_of_sums_is_not_shown():
    scene = viz.points({**cloud(), "v": np.full(20_000, 0.1)}, mean="v", **GREYS)
    assert len(np.unique(scene.aggregate(20, 20))) > 2
    assert len(np.unique(pixels(scene, 20, 20).reshape(-1, 4), axis=0)) == 2


@pytest.mark.parametrize("others", [0, 500])
def test_a_pixel_mixes_the_colours_of_its_categories(others):
    data = {"x": [0, 0, 0, 0, 1] + [9] * others, "y": [0] * (5 + others), "k": [0, 0, 0, 1, 1]}
    data["k"] += range(2, 2 + others)
    scene = viz.points(data, by="k", colors={0: "red", 1: "#0000ff"}, radius=0, background=None)
    dense, sparse = pixels(scene, 2, 1, x_range=(0, 1))[0]
    assert (dense.tolist(), sparse[:3].tolist()) == ([191, 0, 64, 255], [0, 0, 255])
    assert 0 < sparse[3] < 255


def test_y_rises_upwards_and_layers_lie_over_each_other():
    ranges = {"x_range": (0, 2), "y_range": (0, 2), "radius": 0, "background": "white"}
    below = viz.lines(
        {"x0": [0], "y0": [2], "x1": [2], "y1": [2], "k": [0]}, by="k", colors=["red"], **ranges
    )
    above = viz.points({"x": [2], "y": [2], "k": [0]}, by="k", colors=["blue"], **ranges)
    found = pixels(below + above, 2, 2)[:, :, :3]
    assert found.argmax(axis=2)[0].tolist() == [0, 2]
    assert (found[1] == 255).all()
    assert (below + above).aggregate(2, 2, layer=0).sum() == 2
    assert repr(below + above) == "<Scene of 1 line and 1 point>"


def test_sparse_points_are_discs_and_dense_ones_are_pixels():
    def covered(scene):
        return (pixels(scene, 101, 101, legend=False)[:, :, 3] > 0).sum()

    assert covered(viz.points(ONE, radius=0, background=None)) == 1
    assert covered(viz.points(ONE, radius=10, background=None)) == pytest.approx(np.pi * 10.5**2, rel=0.03)
    assert covered(viz.points(ONE, background=None)) > 20
    assert covered(viz.points(cloud(), background=None)) == covered(viz.points(cloud(), **GREYS))


def test_a_circle_stays_round_unless_the_units_differ():
    turn = np.linspace(0, 2 * np.pi, 2_000)
    circle = {"x": np.cos(turn), "y": np.sin(turn)}
    assert viz.points(circle).image().size == (1200, 1200)
    rows, columns = np.nonzero(pixels(viz.points(circle, **GREYS), 300, 100, legend=False)[:, :, 3])
    assert np.ptp(rows) == pytest.approx(np.ptp(columns), abs=1)
    assert viz.points({**circle, "x": 1000 * circle["x"]}).image(height=200).size == (300, 200)
    assert viz.points(circle, same_units=False).image(300).size == (300, 200)


def test_legends_say_what_the_colours_mean():
    ramp = legend_of(row_of([1, 10, 100, 10_000], scale="log", **GREYS))
    assert (ramp["title"], ramp["ramp"][0], ramp["ramp"][-1]) == (
        "points per pixel",
        "#000000ff",
        "#ffffffff",
    )
    assert [text for _, text in ramp["ticks"]] == ["1", "10", "100", "1,000", "10,000"]
    assert [place for place, _ in ramp["ticks"]] == pytest.approx([0, 0.25, 0.5, 0.75, 1], abs=0.01)
    names = [*range(30), 17]
    kinds = legend_of(viz.points({"x": names, "y": names, "k": names}, by="k", colors={17: "red"}))
    assert (kinds["title"], kinds["entries"][0], kinds["more"]) == ("k", ["17", "#ff0000"], 18)
    assert legend_of(viz.points(ONE, mean="v", legend="fare"))["title"] == "fare"
    assert legend_of(viz.points(ONE, legend=False)) is None


@pytest.mark.parametrize("name", ["bus", "Zürich 東京", "a\nb\0" * 1_000, ""])
def test_the_legend_is_drawn_in_the_empty_corner_if_it_fits(name):
    data = cloud()
    kept = (data["x"] > -0.3) | (data["y"] < 0.3)
    data = {"x": data["x"][kept], "y": data["y"][kept], "k": [name] * kept.sum()}
    scene = viz.points(data, by="k", x_range=(-2, 2), y_range=(-2, 2))
    rows, columns, _ = np.nonzero(pixels(scene, 600) != pixels(scene, 600, legend=False))
    assert max(rows.max(), columns.max()) < 300
    assert (pixels(scene, 40) == pixels(scene, 40, legend=False)).all()


@pytest.mark.parametrize("options", [{}, {"by": "v"}, {"mean": "v"}, {"sum": "v", "scale": "log"}], ids=str)
@pytest.mark.parametrize(
    ("x", "y", "drawn"),
    [
        ([], [], 0),
        ([np.nan, np.inf], [1, None], 0),
        ([5], [5], 1),
        ([5, 5], [1, 2], 2),
        ([1e300, 1e300], [0, 5e-324], 2),
        ([-1.7e308, 1.7e308], [1, 1 + 2e-16], 2),
    ],
)
def test_odd_data_gives_a_picture(x, y, drawn, options):
    data = {"x": x, "y": y, "v": [1] * len(x)}
    assert viz.points(data).aggregate(5, 5).sum() == drawn
    for scene in viz.points(data, **options), viz.lines(data, "x", "y", "x", "y", **options):
        assert scene.aggregate(5, 4).shape[:2] == (4, 5)
        assert (pixels(scene, 60, legend=False) != scene.background).any() == bool(drawn)
        assert scene.image(400).width == 400


def test_no_table_at_all_gives_the_background():
    assert np.unique(pixels(viz.points([], background="black"), 9)[:, :, :3]).tolist() == [0]


@pytest.mark.parametrize(
    ("data", "options", "error", "message"),
    [
        ({"lon": [1], "y": [1]}, {"x": "lng"}, ValueError, "no column 'lng'.*'lon', 'y'. Did you mean 'lon'"),
        (ONE, {"by": "kind"}, ValueError, "no column 'kind'"),
        (ONE, {"details": ["v", "w"]}, ValueError, "no column 'w'"),
        (pd.DataFrame([[1, 2, 3]], columns=list("xxy")), {}, ValueError, "several columns"),
        ({"x": ["a"], "y": [1]}, {}, TypeError, "'x' must have numbers or dates"),
        ({"x": [1, "a"], "y": [1, 2]}, {}, TypeError, "'x' must have values of one type"),
        ({"x": [1, 2], "y": [1]}, {}, ValueError, "the same length"),
        ({"x": 1, "y": 1}, {}, TypeError, "'x' is a list or an array"),
        ({"x": np.ones((2, 2)), "y": [1, 2]}, {}, ValueError, "one dimension"),
        ({**ONE, "k": [[1]]}, {"by": "k"}, TypeError, "must be texts or numbers"),
        (ONE, {"x": np.ones(3)}, TypeError, "by its name"),
        ([(1, 2)], {}, TypeError, "the data is a table"),
        (None, {}, TypeError, "not NoneType"),
        ("nothing/*.parquet", {}, FileNotFoundError, "no file matches"),
        (__file__, {}, ValueError, "is not a Parquet file"),
        (ONE, {"by": "v", "mean": "v"}, ValueError, "only one of"),
        (ONE, {"colour": "red"}, TypeError, "no option 'colour'"),
        (ONE, {"scale": "sqrt"}, ValueError, '"linear", "log" or "equalized"'),
        (ONE, {"cmap": "nothing"}, ValueError, "name of a colour map"),
        (ONE, {"cmap": "viridis", "by": "v"}, ValueError, "as colors="),
        (ONE, {"colors": ["red"]}, ValueError, "pass cmap="),
        (ONE, {"colors": {3: "reddish"}, "by": "v"}, ValueError, "the colour of 3"),
        (ONE, {"background": "nothing"}, ValueError, "background is a name"),
        (ONE, {"radius": 1e9}, ValueError, "from 0 to 32"),
        (ONE, {"opacity": np.nan}, ValueError, "from 0 to 1"),
        (ONE, {"span": (0, 1), "scale": "equalized"}, ValueError, "has no span"),
        (ONE, {"x_range": (2, 1)}, ValueError, "the smaller one first"),
        (ONE, {"x_range": (0, np.inf)}, ValueError, "finite"),
        (ONE, {"y_range": ("low", 1)}, TypeError, "a pair of numbers"),
        (ONE, {"client": "tcp://x"}, TypeError, "isthmus.Client"),
    ],
)
def test_bad_input_is_explained(data, options, error, message):
    with pytest.raises(error, match=message):
        viz.points(data, **options)


@pytest.mark.parametrize(
    ("size", "error", "message"),
    [
        ((0, 5), ValueError, "from 1 to 16,384"),
        ((5, 10**12), ValueError, "from 1 to 16,384"),
        ((16_000, 16_000), ValueError, "more than the limit"),
        ((8_000, 8_000), ValueError, "GiB.*fewer than these 100 categories"),
        ((5.5, 5), TypeError, "whole number"),
    ],
)
def test_an_absurd_size_is_refused(size, error, message):
    scene = viz.points({"x": range(100), "y": range(100)}, by="x")
    for method in scene.aggregate, scene.image:
        with pytest.raises(error, match=message):
            method(*size)


def test_too_many_categories_are_refused(monkeypatch):
    monkeypatch.setattr(_limits, "CATEGORIES_MAX", 3)
    for data in {"x": range(4), "y": range(4)}, [{"x": [x], "y": [0]} for x in range(4)]:
        with pytest.raises(ValueError, match=r"more than 3 distinct values.*mean='x'"):
            viz.points(data, by="x")


def test_errors_in_the_cluster_arrive_as_they_are(cluster):
    with pytest.raises(ValueError, match="no column 'z'"):
        viz.points(cluster.put(ONE), "x", "z", client=cluster)
    with pytest.raises(TypeError, match="not int"):
        viz.points(cluster.submit(int), client=cluster)
    with pytest.raises(TypeError, match="a future for each table"):
        viz.points(cluster.put([ONE, ONE]), client=cluster)
    with pytest.raises(ZeroDivisionError):
        viz.points([cluster.put(ONE), cluster.submit(divmod, 1, 0)], client=cluster)


def test_a_scene_ends_with_its_client(cluster):
    with Client(cluster.address) as client:
        scene = viz.points(client.put(ONE))
        with pytest.raises(ValueError, match="different clients"):
            scene + viz.points(ONE, client=cluster)
    with pytest.raises(RuntimeError, match="the client of this scene has ended"):
        scene.image()
    with pytest.raises(TypeError, match="cannot be pickled"):
        pickle.dumps(scene)


@pytest.mark.parametrize("background", ["white", None])
def test_saving(tmp_path, background):
    scene = viz.points(cloud(), by="k", background=background)
    for name, kind in {"a.png": "PNG", "b.JPG": "JPEG", "c.webp": "WEBP", "d.tiff": "TIFF"}.items():
        scene.save(tmp_path / name, width=300, height=200)
        with Image.open(tmp_path / name) as saved:
            assert (saved.format, saved.size) == (kind, (300, 200))
            assert kind != "PNG" or saved.convert("RGBA").tobytes() == scene.image(300, 200).tobytes()
    scene.save(str(tmp_path / "e.pdf"), 50)
    assert (tmp_path / "e.pdf").read_bytes().startswith(b"%PDF")
    with pytest.raises(ValueError, match=r"must end with \.png"):
        scene.save(tmp_path / "a.svg")
    with pytest.raises(FileNotFoundError, match="no folder"):
        scene.save(tmp_path / "nothing" / "a.png")


def test_a_notebook_shows_the_picture():
    shown, _ = DisplayFormatter().format(viz.points(cloud()), include=["image/png", "text/plain"])
    assert shown["text/plain"] == "<Scene of 20,000 points>"
    assert max(Image.open(io.BytesIO(shown["image/png"])).size) == 800


def test_a_first_picture_needs_neither_a_cluster_nor_arrow_and_a_missing_package_is_named():
    program = """if True:
        import sys, numpy, isthmus
        sys.modules.update(cmap=None, pyarrow=None)
        try:
            isthmus.viz.points
        except ModuleNotFoundError as error:
            print(error)
        del sys.modules["cmap"]
        scene = isthmus.viz.points(numpy.eye(2), 0, 1)
        print(scene.image(50).size, scene.client)
    """
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == [
        "pictures need cmap, which is not installed: pip install 'isthmus[viz]'",
        "(50, 50) None",
    ], done.stderr
