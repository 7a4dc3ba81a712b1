"""The control API, the views, the clients and the commands describe a cluster at rest alike."""

from __future__ import annotations

import dataclasses
import os
import time
from collections.abc import Callable, Iterator
from typing import Any

import actor_tasks
import pytest
from kit.cluster import Cluster, eventually, temporary_cluster
from kit.monitor import api, control, metric, view

Row = dict[str, Any]


@pytest.fixture(scope="module")
def lab() -> Iterator[Cluster]:
    with temporary_cluster() as cluster:
        cluster.scheduler()
        # The workers join against the order of their names, because only the view sorts them.
        cluster.worker("--resource", "licence=1.5", "--label", "zone=a", "--gpus", "2", name="west", slots=2)
        cluster.worker(name="east")
        assert cluster.client().submit(abs, -1).result(60) == 1
        yield cluster


def plain(value: Any) -> Any:
    """A message of the control API as a dictionary with all of its fields."""
    if hasattr(value, "DESCRIPTOR"):
        return {field.name: plain(getattr(value, field.name)) for field in value.DESCRIPTOR.fields}
    if hasattr(value, "items"):
        return dict(value)
    return value if isinstance(value, str | int | float) else [plain(one) for one in value]


def rpc(cluster: Cluster, name: str, **arguments: str) -> Any:
    with control(cluster) as stub:
        return plain(getattr(stub, name)(getattr(api().messages, f"{name}Request")(**arguments), timeout=60))


def only(row: Row, names: str) -> Row:
    return {name: row[name] for name in names.split()}


def without(row: Row, names: str) -> Row:
    assert set(names.split()) <= row.keys()
    return {name: value for name, value in row.items() if name not in names.split()}


def soon(check: Callable[[], None]) -> None:
    """Repeat the check until it passes, because views and the reports of workers lag by about a second."""

    def passes() -> bool:
        try:
            check()
        except AssertionError as difference:
            print(difference)
            return False
        return True

    eventually(passes, "the listings agree; the output has their differences")


def test_workers_and_clients(lab: Cluster) -> None:
    def check() -> None:
        printed, (*called, client) = lab.listing("nodes"), rpc(lab, "ListNodes")["nodes"]
        viewed, listed = view(lab, "workers")["workers"], lab.clients[0].nodes()
        assert [row["name"] for row in printed["nodes"]] == ["west", "east"]
        assert [row["name"] for row in viewed] == ["east", "west"]
        for row, message, shown, info in zip(printed["nodes"], called, viewed[::-1], listed, strict=True):
            moving = "connected_us silent_us resident_bytes usage"
            assert without(row, f"{moving} state") == without(message, f"{moving} state kind tasks")
            assert row["usage"]
            assert row["usage"].keys() == message["usage"].keys() == shown.get("usage", {}).keys()
            common = "name host state python slots running"
            assert only(row, common) == only(shown, common) == only(dataclasses.asdict(info), common)
            further = "id labels queued resources paused"
            assert only(row, further) == only(shown, further)
            assert (info.session, info.backend) == (row["id"], "native")
            assert info.labels == dict(line.split("=") for line in row["labels"].splitlines())
            assert info.resources == {
                one["name"]: one["offered"] / (1 if one["name"] == "memory" else 1000)
                for one in row["resources"]
            }
        assert [without(row, "connected_us silent_us") for row in printed["clients"]] == [
            only(client, "id name host pid python cloudpickle")
            | {"state": "connected", "unfinished": client["tasks"]}
        ]

    soon(check)


def test_the_whole_cluster(lab: Cluster) -> None:
    def check() -> None:
        printed, called, viewed = lab.listing("status"), rpc(lab, "Status"), view(lab, "overview")
        states = "waiting ready assigned running"
        assert printed["tasks"].pop("unfinished") == sum(only(viewed, states).values())
        moving = "uptime_us resident_bytes metrics"
        assert without(printed, moving) == without(called, moving)
        common = "name version clients workers slots"
        assert only(printed, common) == only(viewed, common)
        series = {"name": "isthmus_worker_slots", "labels": {"worker": "west"}, "value": 2}
        assert series in printed["metrics"]
        assert series in called["metrics"]
        offers = [one for row in lab.nodes() for one in row["resources"]]
        assert {one["name"]: one["offered"] for one in printed["resources"]} == {
            one["name"]: sum(other["offered"] for other in offers if other["name"] == one["name"])
            for one in offers
        }

    soon(check)


def test_stores(lab: Cluster) -> None:
    value = lab.clients[0].submit(bytes, 4 << 20)
    assert value.exception(60) is None
    renamed = {"session": "node", "memory_max": "memory_max_bytes", "spill_max": "spill_max_bytes"}

    def check() -> None:
        printed = lab.listing("status")["stores"]
        assert any(row["objects"] for row in printed)
        assert printed == rpc(lab, "Status")["stores"]
        assert printed[:-1] == [row["store"] for row in lab.nodes()]
        assert [without(row, "relayed_bytes") for row in printed] == view(lab, "stores")["stores"]
        listed = map(dataclasses.asdict, lab.clients[0].memory())
        assert printed == [{renamed.get(name, name): row[name] for name in row} for row in listed]

    soon(check)


def test_backends(lab: Cluster) -> None:
    def check() -> None:
        printed, viewed = lab.listing("backends")["backends"], view(lab, "backends")["backends"]
        assert [(row["name"], row["state"], row["share"]) for row in printed] == [("native", "ready", 1)]
        assert [without(printed[0], "share overhead_us")] == [without(row, "overhead_us") for row in viewed]
        # The command reads the overhead from a metric in seconds.
        assert (printed[0]["overhead_us"] or 0) == pytest.approx(viewed[0]["overhead_us"], abs=1)
        assert printed[0]["slots"] == sum(node.slots for node in lab.clients[0].nodes())

    soon(check)


def test_tasks(lab: Cluster) -> None:
    future = lab.clients[0].submit(int, "seven")
    assert isinstance(future.exception(60), ValueError)
    task = str(future.task_id)
    printed, called = lab.listing("explain", task), rpc(lab, "ExplainTask", task=task)
    assert printed.keys() == called.keys()
    row = without(printed["task"], "age_us")
    assert row == without(called["task"], "age_us") | {"state": "ended", "reason": None}
    assert row in [without(one, "age_us") for one in lab.listing("tasks", "--state", "ended")["tasks"]]
    common = "name state attempt worker worker_name status ran_us"
    assert only(row, common) == only(view(lab, "task", id=task)["task"], common)


def test_queues(lab: Cluster) -> None:
    queue = lab.clients[0].queue("orders")
    queue.put("tea")
    (row,) = lab.listing("queues")["queues"]
    assert (row["ready"], row["max_bytes"]) == (queue.status().ready, queue.status().max_bytes)
    assert (row["served_by"], row["trouble"]) == (None, None)

    def check() -> None:
        shown = only(row, "name ready delayed held dead size_bytes consumers paused")
        assert view(lab, "queues")["queues"] == [shown]
        assert metric(lab, "isthmus_queue_messages", queue="orders", state="ready") == 1
        assert metric(lab, "isthmus_queue_bytes", queue="orders") == row["size_bytes"]

    soon(check)


def test_caches(lab: Cluster) -> None:
    lab.clients[0].cache("prices")["tea"] = 3

    def check() -> None:
        (row,) = lab.listing("caches")["caches"]
        assert view(lab, "caches")["caches"] == [without(row, "max_staleness_us workers")]
        assert metric(lab, "isthmus_cache_entries", cache="prices") == row["entries"] == 1
        assert metric(lab, "isthmus_cache_bytes", cache="prices") == row["size_bytes"]

    soon(check)


def test_actors(lab: Cluster) -> None:
    def check() -> None:
        (row,), (status,) = lab.listing("actors")["actors"], lab.clients[0].actors()
        assert view(lab, "actors")["actors"] == [row]
        names = [field.name for field in dataclasses.fields(status) if field.name != "actor"]
        assert without(row, "id") == {name: getattr(status, name) for name in names} | {"language": "python"}

    with lab.clients[0].actor(actor_tasks.Notes) as notes:
        notes.add("tea").result(60)
        soon(check)


def test_a_task_whose_executor_died_has_no_run_time(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    died = client.options(idempotent=False).submit(os._exit, 1)
    slept = client.submit(time.sleep, 0.01)
    assert died.exception(60) is not None
    assert slept.result(60) is None
    ran = {task["task"]: task.get("ran_us") for task in cluster.listing("tasks", "--state", "ended")["tasks"]}
    assert ran[str(died.task_id)] is None
    assert ran[str(slept.task_id)] >= 10_000
