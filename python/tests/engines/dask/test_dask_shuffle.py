"""Dask's shuffle on disk runs without files, so it is right on several machines and after a crash."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dask
import dask.bag as db
import dask.dataframe as dd
import numpy as np
import pandas as pd
import pytest
from dask._task_spec import Task, TaskRef
from dask.core import flatten

from isthmus import Client
from isthmus._engines.dask import limits
from isthmus._engines.dask.shuffle import without_files

ROWS = pd.DataFrame({"key": np.arange(200) * 7 % 23, "x": np.arange(200), "text": list("abcd") * 50})


@pytest.fixture(autouse=True)
def no_folder() -> Iterator[None]:
    """Let every attempt to create the files of a shuffle fail."""
    with dask.config.set(temporary_directory=os.path.join(os.devnull, "folder")):
        yield


def partitions(frame: Any, scheduler: Any) -> Any:
    return dask.compute(*frame.to_delayed(), scheduler=scheduler)


@pytest.mark.parametrize(("inputs", "outputs"), [(1, 1), (1, 3), (3, 1), (4, 4), (5, 12)])
@pytest.mark.parametrize("branches", [2, limits.SHUFFLE_BRANCHES_MAX])
def test_partitions_have_the_rows_and_the_order_of_a_shuffle_by_tasks(
    cluster: Client, monkeypatch: pytest.MonkeyPatch, inputs: int, outputs: int, branches: int
) -> None:
    monkeypatch.setattr(limits, "SHUFFLE_BRANCHES_MAX", branches)
    frame = dd.from_pandas(ROWS, npartitions=inputs)
    found = partitions(frame.shuffle("key", npartitions=outputs), cluster)
    expected = partitions(frame.shuffle("key", npartitions=outputs, shuffle_method="tasks"), "sync")
    for one, other in zip(found, expected, strict=True):
        pd.testing.assert_frame_equal(one, other)


def test_partitions_may_have_categories_of_different_types(cluster: Client, tmp_path: Path) -> None:
    (tmp_path / "0.csv").write_text("key,kind\n" + "".join(f"{key},a\n" for key in range(9)))
    (tmp_path / "1.csv").write_text("key,kind\n" + "".join(f"{key},\n" for key in range(9)))
    frame = dd.read_csv(str(tmp_path / "*.csv"), dtype={"kind": "category"})
    found = frame.shuffle("key").compute(scheduler=cluster)
    assert (len(found), found["kind"].count()) == (18, 9)


def test_several_shuffles_and_a_part_of_one(cluster: Client) -> None:
    frame = dd.from_pandas(ROWS, npartitions=3)
    joined = frame.merge(frame, on="key", broadcast=False).set_index("x_x")
    with dask.config.set(scheduler=cluster):
        assert len(cluster.compute(joined).result(60)) == len(ROWS.merge(ROWS, on="key"))
    some = frame.shuffle("key").partitions[[2, 0]].compute(scheduler=cluster)
    expected = frame.shuffle("key", shuffle_method="tasks").partitions[[2, 0]].compute(scheduler="sync")
    pd.testing.assert_frame_equal(some, expected)


@pytest.mark.parametrize("count", [1, 3])
def test_a_bag_is_grouped_by_a_name(cluster: Client, count: int) -> None:
    people = db.from_sequence([{"name": name} for name in "abacab"], npartitions=count)
    sizes = people.groupby("name").starmap(lambda name, group: (name, len(group)))
    assert dict(sizes.compute(scheduler=cluster)) == {"a": 3, "b": 2, "c": 1}
    assert dask.config.get("dataframe.shuffle.method", None) is None


def test_a_task_that_crashes_halfway_adds_no_rows_twice(cluster: Client, tmp_path: Path) -> None:
    crashed = tmp_path / "crashed"

    def parity(number: int) -> int:
        if number == 7 and not crashed.exists():
            crashed.touch()
            os._exit(1)
        return number % 2

    groups = db.range(20, npartitions=2).groupby(parity, shuffle="disk", blocksize=2)
    found = cluster.compute(groups, retries=1).result(60)
    assert crashed.exists()
    assert dict(found) == {0: list(range(0, 20, 2)), 1: list(range(1, 20, 2))}


def test_the_tasks_of_a_wide_shuffle_do_not_grow_with_the_square() -> None:
    groups = db.range(400, npartitions=400).groupby(abs)
    assert len(without_files(dict(groups.dask), groups.__dask_keys__())) < 400 * 50


def test_the_steps_around_the_shuffles_of_a_join_need_no_tasks_of_their_own(cluster: Client) -> None:
    sizes = []

    def get(graph: Any, keys: Any, **_: Any) -> Any:
        nodes = without_files(graph.__dask_graph__(), list(flatten(keys))).values()
        sizes.append(sum(isinstance(node, Task) for node in nodes))
        return cluster.get(graph, keys)

    left, right = (
        dd.from_map(lambda at, name: pd.DataFrame({"key": [at, at + 1], name: at}), range(3), name=name)
        for name in "xy"
    )
    joined = left.merge(right, on="key", broadcast=False).map_partitions(lambda part: part + 1)
    assert len(joined.compute(scheduler=get)) == 10
    # The inputs, a piece for each pair of partitions, the outputs, and their concatenation.
    assert sizes == [2 * 3 + 2 * 3 * 3 + 3 + 1]


def test_an_unknown_use_of_the_files_is_refused(cluster: Client) -> None:
    graph = dict(db.range(4, npartitions=2).groupby(abs).dask)
    (store,) = (key for key in graph if len(key) == 1)
    graph["other"] = Task("other", repr, TaskRef(store))
    with pytest.raises(ValueError, match=r"could return wrong rows.*dataframe\.shuffle\.method"):
        cluster.get(graph, "other")
