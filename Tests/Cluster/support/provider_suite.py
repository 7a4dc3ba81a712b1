"""The tests that each provider of the autoscaler passes. A module imports them, and defines `scaled`."""

from __future__ import annotations

from kit.cluster import eventually
from kit.scaling import workers_of
from scaling_tasks import Gate


def test_nodes_come_outlive_their_leader_and_go(scaled, cluster):
    labels = {"note": "it's $HOME; `true` {name} *"}
    pool = {"labels": labels, "resources": {"memory": "200MB"}, "price": 1}
    options = ("--state", str(cluster.directory / "state"), "--worker-lease", "30")
    scaled.start(pool, options=options)
    assert not scaled.workers()
    gate, client = Gate(cluster.directory / "gate"), cluster.client()
    futures = [client.options(affinity=labels).submit(gate, 1) for _ in range(3)]
    eventually(lambda: gate.entered == 2, "two nodes run tasks")
    client.flush()
    names = {node["name"] for node in scaled.report()["pools"][0]["nodes"]}

    cluster.kill("scheduler")
    scaled.start(pool, options=options)
    eventually(lambda: scaled.states() == ["serving"] * 2, "the workers return")
    assert {entry["node"] for entry in scaled.decisions("adopt")} == names
    assert not scaled.decisions("start")

    gate.open()
    assert [future.result(60) for future in futures] == [b"v"] * 3
    assert gate.entered == 3
    scaled.await_zero()
    assert scaled.report()["spent"] > 0
    assert not scaled.decisions("failure")


def test_nodes_that_have_not_joined_are_stopped_at_the_latest_with_the_scheduler(scaled, cluster):
    nowhere = f"ipc://{cluster.directory}/nowhere.ipc"
    scaled.start({"connect": nowhere, "cooldown": 0.1, "min": 1})
    client = cluster.client()
    futures = [client.submit(abs, 1) for _ in range(2)]
    eventually(lambda: len(workers_of(nowhere)) == 2, "two workers run")
    assert all(future.cancel() for future in futures)
    eventually(lambda: len(workers_of(nowhere)) == 1 and scaled.states() == ["starting"], "one has ended")
    cluster.expected_dead.add("scheduler")
    cluster.processes["scheduler"].terminate()
    assert cluster.processes["scheduler"].wait(60) == 0
    eventually(lambda: not workers_of(nowhere), "no worker is left")
