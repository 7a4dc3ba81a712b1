"""A scene shows its table as it was, or raises an error."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

from isthmus import viz


def columns(rows=4):
    return {"x": np.arange(float(rows)), "y": np.arange(rows), "fare": np.ones(rows)}


@pytest.mark.parametrize("name", ["x", "y", "fare"])
@pytest.mark.parametrize("draw", ["aggregate", "image"])
def test_a_modified_array_is_refused(name, draw):
    table = columns()
    drawn = getattr(viz.points(table, sum="fare"), draw)
    drawn(64, 64)
    table[name][2] = 100
    with pytest.raises(ValueError, match=f"the column '{name}' has been modified"):
        drawn(64, 64)


@pytest.mark.parametrize("rows", [slice(None), slice(1, 2)], ids=["all", "one"])
@pytest.mark.parametrize("kind", ["f8", "f4", "i2"])
def test_a_large_table_is_compared_too(rows, kind):
    table = {"x": np.ones(400_000, kind)[::2], "y": np.arange(200_000)}
    scene = viz.points(table)
    table["x"][rows] *= -1
    with pytest.raises(ValueError, match="has been modified"):
        scene.aggregate(4, 4)


@pytest.mark.parametrize("other", [2, 449, 199_999])
def test_two_rows_that_swap_their_values_are_noticed(other):
    table = {"x": np.arange(200_000.0), "y": np.arange(200_000)}
    scene = viz.points(table)
    table["x"][[1, other]] = table["x"][[other, 1]]
    with pytest.raises(ValueError, match="has been modified"):
        scene.aggregate(4, 4)


@pytest.mark.parametrize(("name", "value"), [("x", 100.0), ("kind", "bus")])
def test_a_modified_frame_keeps_its_picture_or_is_refused(name, value):
    frame = pd.DataFrame(columns() | {"kind": pd.Categorical(["bus", "bus", "car", "car"])})
    scene = viz.points(frame, by="kind")
    before = scene.aggregate(4, 4)
    frame.loc[2, name] = value
    try:
        after = scene.aggregate(4, 4).tolist()
    except ValueError as error:
        after = "modified" in str(error)
    assert after in (before.tolist(), True)
