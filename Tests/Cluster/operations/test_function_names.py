"""Listings and the monitor show the user's function, however it was submitted."""

import functools
import glob
import operator

import dask
import dask.array
import numpy as np
import pytest
from kit.cluster import RELEASE, eventually
from kit.monitor import view

from isthmus import swift, task


@pytest.fixture
def client(cluster):
    cluster.scheduler()
    cluster.worker("--swift", str(RELEASE / "TestFunctions"))
    return cluster.client()


def watched_names(cluster):
    return {one["name"] for one in view(cluster, "functions")["functions"]}


def by_value(name):
    def function(value, factor=1):
        return value * factor

    function.__qualname__ = name
    return function


def test_each_way_of_submitting_has_a_name_from_the_first_call_on(cluster, client):
    model = type("Model", (), {"__call__": by_value("call"), "__mul__": lambda _, other: other})()
    calls = {
        "plain": (by_value("plain"), 1),
        "inner": (functools.partial(by_value("inner"), factor=2), 1),
        "decorated": (task(by_value("decorated")), 1),
        "Model": (model, 1),
        "str.split": (str.split, "a b"),
        "glob.glob": (glob.glob, "nothing"),
        "sqrt": (np.sqrt, 4),
    }
    for call in [*calls.values()] * 3:
        client.submit(*call).result(60)
    list(client.map(functools.partial(by_value("resize"), factor=2), range(50)))
    client.get({"a": (by_value("leaf"), 1), "b": (by_value("outer"), (operator.neg, "a"))}, "b")
    dask.delayed(by_value("delayed"))(1).compute(scheduler=client.get)

    names = {*calls, "map(resize)", "leaf", "outer", "delayed"}
    # On a busy machine, each call of the map may be a chunk.
    ended = cluster.listing("tasks", "--state", "ended", "--limit", "1000")["tasks"]
    assert {one["name"] for one in ended} == names
    eventually(lambda: watched_names(cluster) == names, "the monitor has the same names")


def test_the_nodes_of_a_dask_collection_are_named_by_their_keys(cluster, client):
    assert (dask.array.ones(40, chunks=10) + 1).sum().compute(scheduler=client.get) == 80
    eventually(lambda: any("sum" in name for name in watched_names(cluster)), "the monitor has the sums")
    names = watched_names(cluster)
    assert all("sum" in name or "finalize" in name for name in names), names


def test_names_without_tasks_give_way_and_stay_in_the_totals(cluster, client):
    def totals():
        functions = view(cluster, "functions")["functions"]
        return {one["name"]: one["succeeded"] + one["failed"] for one in functions}

    client.gather([client.submit(by_value("nightly"), 1) for _ in range(2)])
    assert client.options(name="broken").submit(int, "x").exception(60)
    eventually(lambda: totals() == {"nightly": 2, "broken": 1}, "the first tasks are counted")
    client.gather([client.submit(by_value(f"f{number}x"), 1) for number in range(490)])
    eventually(lambda: sum(totals().values()) == 493, "the monitor is nearly full")
    client.gather([client.submit(by_value(f"g{number}x"), 1) for number in range(100)])
    eventually(lambda: sum(totals().values()) == 593, "all tasks are counted")
    counted = totals()
    assert (len(counted), counted["nightly"], counted["g99x"], counted["(other)"]) == (501, 2, 1, 92)
    assert "broken" not in counted
    assert [one["name"] for one in view(cluster, "tasks", which="failed")["tasks"]] == ["broken"]


def test_a_call_that_fails_in_a_chunk_is_among_the_failures(cluster, client):
    values = client.map(int, ["1", "seven"], chunksize=2)
    assert next(values) == 1
    with pytest.raises(ValueError, match="seven"):
        next(values)
    with pytest.raises(Exception, match="no rows"):
        list(client.map(swift("measure"), [1, -1], chunksize=2))

    failed = {one["name"]: one for one in view(cluster, "tasks", which="failed")["tasks"]}
    assert "seven" in failed["map(int)"]["message"]
    assert "no rows" in failed["map(measure)"]["message"]
    assert "ValueError" in view(cluster, "task", id=failed["map(int)"]["id"])["output"][-1]["text"]
