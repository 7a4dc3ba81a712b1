"""Metrics that tasks and clients record, on their way to the scheduler."""

import math
import multiprocessing
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster import RELEASE, eventually
from kit.monitor import metric

from isthmus import metrics, swift
from isthmus._client import metric_outlet as _metric_outlet
from isthmus_bridge.values import neutral

FUNCTIONS = str(RELEASE / "TestFunctions")


@pytest.fixture
def client(cluster):
    cluster.scheduler()
    cluster.worker("--swift", FUNCTIONS, slots=2)
    return cluster.client()


def samples(cluster, name):
    return [one for one in cluster.listing("status")["metrics"] if one["name"] == name]


def total(cluster, name):
    return sum(one["value"] for one in samples(cluster, name))


def reaches(cluster, value, name, **labels):
    eventually(lambda: metric(cluster, name, **labels) == value, f"{name} is {value}")


def test_the_totals_of_both_languages_and_of_threads_add_up_when_a_worker_leaves(cluster, client):
    calls = metrics.counter("calls_total", {"in_language": "python"})

    def measure(rows):
        with metrics.timer("parse_seconds"), ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: [calls.add() for _ in range(1_000)], range(4)))
        metrics.histogram("rows").record(rows)
        metrics.gauge("balance").add(5)

    for future in [client.submit(one, rows) for one in (measure, swift("measure")) for rows in range(10)]:
        future.result(60)
    cluster.expected_dead.add("worker")
    cluster.processes["worker"].terminate()

    reaches(cluster, 40_000, "calls_total", in_language="python")
    reaches(cluster, 10, "calls_total", in_language="swift")
    for name, value in {"rows": 20, "parse_seconds": 20, "balance": 30, "level": 7}.items():
        reaches(cluster, value, name)
    assert (total(cluster, "rows.sum"), total(cluster, "rows.max")) == (90, 9)
    assert total(cluster, "parse_seconds.sum") > 2.5


def test_a_worker_without_its_scheduler_says_that_it_drops_metrics(cluster, client, tmp_path):
    def work(gate):
        while not gate.exists():
            metrics.counter("turns_total").add()
            time.sleep(0.01)

    client.submit(work, tmp_path / "gate")
    eventually(lambda: total(cluster, "turns_total"), "the task reports")
    cluster.kill("scheduler")
    eventually(lambda: "metrics of tasks are dropped" in cluster.log("worker"), "the worker warns")
    (tmp_path / "gate").touch()
    cluster.kill("worker")


def test_a_running_task_and_an_open_client_report_by_themselves(cluster, client):
    def work(event):
        metrics.gauge("progress").set(0.5)
        event.wait()

    future = client.submit(work, client.event("done"))
    metrics.counter("submitted_total").add(2)
    reaches(cluster, 0.5, "progress")
    reaches(cluster, 2, "submitted_total")
    client.event("done").set()
    future.result(60)


PROGRAM = """
import os, sys, threading, isthmus
steps = isthmus.metrics.counter("steps_total")
with isthmus.Client(sys.argv[1]):
    assert "isthmus metrics" not in [thread.name for thread in threading.enumerate()]
assert "isthmus._services.calls" not in sys.modules
steps.add(1)
client = isthmus.Client(sys.argv[1])
if os.fork() == 0:
    with isthmus.Client(sys.argv[1]):
        steps.add(10)
    os._exit(0)
os.wait()
steps.add(100)
"""


@pytest.mark.usefixtures("client")
def test_programs_report_when_they_end_and_a_fork_repeats_nothing(cluster):
    subprocess.run([sys.executable, "-c", PROGRAM, cluster.address], check=True, timeout=60)
    assert total(cluster, "steps_total") == 111
    subprocess.run([FUNCTIONS, "record-metrics", cluster.address], check=True, timeout=60)
    assert total(cluster, "steps_total") == 111 + 4_001
    reaches(cluster, 1, "isthmus_function_tasks_total", function="map(math:sqrt)", result="failed")


def test_a_value_that_is_left_out_is_logged_with_its_metric(cluster, client):
    client.submit(swift("recordLoss"), math.nan).result(60)
    client.submit(lambda: metrics.gauge("python_loss").set(math.inf)).result(60)

    def warnings():
        return "".join(line for line in cluster.log("scheduler").splitlines() if "a value was NaN" in line)

    eventually(lambda: "swift_loss" in warnings() and "python_loss" in warnings(), "the scheduler warns")


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_child_process_of_a_task_says_that_its_metrics_are_lost(client, method):
    def work():
        rows = metrics.counter("rows_total")
        rows.add()
        child = multiprocessing.get_context(method).Process(target=rows.add)
        child.start()
        child.join()

    assert client.submit(work).output.stderr.count("Its metrics are lost") == 1


def test_series_beyond_the_limit_are_counted_together(cluster, client):
    def count_each():
        for user in range(1_000, 1_600):
            metrics.counter("visits_total", {"user": user}).add()

    client.submit(count_each).result(60)
    client.submit(swift("countEach"), "visits_total", "user", 600).result(60)
    eventually(lambda: total(cluster, "visits_total") == 1_200, "all visits are counted")
    assert len(samples(cluster, "visits_total")) in {500, 501}
    assert total(cluster, "isthmus_user_metrics_limited_total") >= 500
    assert cluster.log("scheduler").count("too many series") == 1


def test_the_scheduler_drops_what_would_spoil_a_scrape(cluster):
    def counter(name, labels=None, amount=1.0):
        return [name, labels or {}, "counter", amount]

    def histogram(name, bounds=(1.0,), counts=(1, 0)):
        return [name, {}, "histogram", 1.0, 1.0, 1.0, list(bounds), list(counts)]

    good = [counter("a"), counter("a", {"empty": ""}), histogram("h"), counter("b_sum")]
    conflicts = [["a", {}, "gauge", 9.0], histogram("h", [2.0]), counter("h_count"), histogram("b")]
    invalid = [
        *map(counter, ["", "1a", "a b\n", "é", "isthmus_leader", "up", "a" * 129]),
        *(counter("a", {label: "1"}) for label in ["le", "__name__", 'a"', ""]),
        *(counter("a", amount=amount) for amount in [-1.0, math.nan, 1e300, "1"]),
        *(counter("a", {"long": "x" * 201}), counter("a", dict.fromkeys("abcdefghi", "1")), ["a"], None),
        *(histogram("h", counts=[1]), histogram("h", counts=[2**63, 0]), histogram("i", [2, 1], [1, 0, 0])),
    ]
    many = [counter(f"name{number}") for number in range(500)]
    cluster.scheduler()
    client = cluster.client()
    for report in (neutral.pack(good + conflicts + invalid + many), b"\xc1"):
        _metric_outlet._send(client._engine, report)

    for reason, count in {"invalid": len(invalid) + 1, "conflict": len(conflicts), "names": 3}.items():
        reaches(cluster, count, "isthmus_user_metrics_limited_total", reason=reason)
    assert (total(cluster, "a"), len(samples(cluster, "a")), total(cluster, "h.count")) == (2, 1, 1)
    assert "it is in use as a counter" in cluster.log("scheduler")
