"""The monitor's figures are those of what has happened, and names in them stay text."""

import asyncio
import collections
import concurrent.futures
import itertools
import json
import math
import random

import cluster_tasks as tasks
import pytest
from kit.cluster import eventually
from kit.monitor import metric, view

from isthmus import metrics


@pytest.fixture
def client(cluster):
    cluster.scheduler()
    cluster.worker(slots=2)
    return cluster.client()


def overview(cluster, *keys):
    return tuple(map(view(cluster, "overview").get, keys))


def test_an_actor_neither_adds_nor_takes_a_slot_and_calls_name_their_method(cluster, client, tmp_path):
    actor = client.actor(collections.deque)
    actor.append(1)
    actor.append.options(name="own")(2)
    assert list(actor.count.map([1, 3])) == [1, 0]
    future = client.submit(tasks.wait_for_file, str(tmp_path / "gate"))
    eventually(lambda: overview(cluster, "running", "busy_slots", "slots") == (2, 1, 2), "one slot is busy")
    assert cluster.listing("status")["slots"] == 2
    assert [(row["running"], row["slots"]) for row in view(cluster, "backends")["backends"]] == [(1, 2)]
    assert " 0 waiting" in cluster.verb("top").stdout
    counts = {row["name"]: row["succeeded"] for row in view(cluster, "functions")["functions"]}
    assert counts.items() >= {"deque.append": 1, "deque.count": 2, "own": 1}.items()
    (tmp_path / "gate").touch()
    future.result(60)


def test_coroutines_count_as_running_and_their_slices_do_not_cross(cluster, client):
    shared = client.options(mode="asyncio", concurrency=100)
    lasting = [shared.submit(asyncio.sleep, 600) for _ in range(20)]
    concurrent.futures.wait([shared.submit(asyncio.sleep, n % 7 / 20) for n in range(301)], 60)
    eventually(lambda: overview(cluster, "running", "assigned", "ready") == (20, 0, 0), "they all run")
    events = json.loads(cluster.verb("timeline").stdout)["traceEvents"]
    slices = sorted((one["tid"], one["ts"], one["ts"] + one["dur"]) for one in events if one["ph"] == "X")
    assert len(slices) == 321
    assert all(one[0] != other[0] or one[2] <= other[1] for one, other in itertools.pairwise(slices))
    times = sorted(one["dur"] / 1e6 for one in events if one.get("cat") == "ended")
    (function,) = view(cluster, "functions")["functions"]
    assert function["run_seconds"]["p50"] == pytest.approx(times[150], rel=0.02)
    for future in lasting:
        view(cluster, "cancel", id=future.task_id)


def test_quantiles_do_not_depend_on_buckets(cluster):
    cluster.scheduler()
    draw = random.Random(1)
    samples = {
        "narrow": [0.11] * 90 + [0.01] * 5 + [3.0] * 6,
        "signed": [draw.gauss(-3, 5) for _ in range(1_001)],
        "zeros": [0.0] * 60 + [3.0] * 41,
        # Together they do not fit into one report.
        **{f"wide{n}": [10 ** draw.uniform(-5, 4) for _ in range(3_001)] for n in range(12)},
    }
    with cluster.client():
        for name, values in samples.items():
            for value in values:
                metrics.histogram(f"sample_{name}").record(value)
    for name, values in samples.items():
        eventually(lambda n=name: metric(cluster, f"sample_{n}") == len(samples[n]), "all have come")
        told = view(cluster, "metrics", search=f"sample_{name}")["metrics"][0]["distribution"]
        exact = [sorted(values)[math.ceil(share * len(values)) - 1] for share in (0.5, 0.99)]
        assert [told["p50"], told["p99"]] == pytest.approx(exact, rel=0.02), name


def test_a_namesake_does_not_inherit_the_curves_of_a_lost_worker(cluster, client):
    cluster.start("twin", "worker", "--connect", cluster.address, "--name", "worker", "--slots", "1")
    eventually(lambda: overview(cluster, "workers") == (2,), "both are there")
    first, twin = view(cluster, "workers")["workers"]
    cluster.kill("worker")
    (lost,) = eventually(lambda: view(cluster, "workers")["lost"], "it is lost")
    assert (lost["id"], lost["name"], lost["host"]) == (first["id"], "worker", first["host"])
    assert [row["name"] for row in view(cluster, "workers")["workers"]] == [twin["name"]]
    assert " lost " in cluster.verb("top").stdout


def test_no_name_controls_a_terminal(cluster):
    name = "a\x1b[2J\x07\x9b\r\u202e\nforged"
    cluster.scheduler("--log-level", "debug")
    cluster.worker()
    client = cluster.client(name=name)
    failed = client.options(name=name).submit(int, name)
    failed.exception(60)
    client.queue(name).put(name).result(60)
    client.counter(name).add(1)
    eventually(lambda: metric(cluster, "isthmus_queue_bytes", queue=name), "it has metrics")
    verbs = ["status --metrics", "status --json", "top", "tasks", "nodes", "queues", "locks"]
    texts = [cluster.verb(*verb.split()).stdout for verb in [*verbs, "timeline", f"explain {failed.task_id}"]]
    for text in texts:
        assert "forged" in text
    for text in [
        *texts,
        cluster.log("scheduler"),
        cluster.verb("explain", name.split("\n", maxsplit=1)[0]).stderr,
    ]:
        assert text.replace("\n", "").isprintable()
        assert "\nforged" not in text
    assert {"queue": name} in [row["labels"] for row in json.loads(texts[1])["metrics"]]
