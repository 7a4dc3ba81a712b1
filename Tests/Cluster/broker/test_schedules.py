"""Schedules with real processes. Tests/Swift/Features/BrokerTests has their rules."""

from __future__ import annotations

import datetime as dt

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.state import lines

import isthmus

INTERVAL = dt.timedelta(milliseconds=200)


def test_each_tick_has_one_task_across_a_kill(cluster: Cluster) -> None:
    state, log = ("--state", str(cluster.directory / "state")), cluster.directory / "log"
    cluster.scheduler(*state)
    cluster.worker()
    client = cluster.client()
    # Otherwise a task may start twice, and lines could not be told from tasks.
    rules = {"missed": "all", "idempotent": False}
    schedule = client.schedule("beat", INTERVAL, tasks.append, str(log), kwargs={"line": "x"}, **rules)
    start = schedule.status()
    eventually(lambda: len(lines(log)) >= 3, "the schedule runs")

    cluster.kill("scheduler")
    cluster.scheduler(*state)
    runs = schedule.status().runs
    eventually(lambda: len(lines(log)) >= runs + 3, "the schedule goes on")

    # Without a worker, the lines can be compared with the counts.
    cluster.processes["worker"].terminate()
    cluster.expected_dead.add("worker")
    cluster.processes["worker"].wait(DEADLINE_SECONDS)
    eventually(lambda: not cluster.nodes(), "the worker has left")
    end = schedule.status()
    ended = end.runs - end.running
    # The kill may have cost a task that was on its way to the worker.
    assert ended - end.failures <= len(lines(log)) <= ended
    assert (end.every, end.cron, end.skipped) == (0.2, None, 0)
    assert end.next - start.next == (end.runs - start.runs) * INTERVAL
    assert (schedule.remove(), client.unschedule("beat")) == (True, False)


def test_time_zones_and_failures(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    yearly = client.schedule("yearly", "30 3 1 1 *", print, timezone="Asia/Tokyo")
    assert yearly.next.timetuple()[1:5] == (12, 31, 18, 30)
    with pytest.raises(isthmus.ServiceError, match="position 3: expected an hour"):
        client.schedule("wrong", "0 24 * * *", print)

    failing = client.schedule("failing", INTERVAL, divmod, 1, 0, overlap="skip")
    eventually(lambda: failing.status().failures >= 2, "the schedule goes on after a failure")
    assert "ZeroDivisionError" in failing.status().last_error
    assert [one.name for one in client.schedules()] == ["failing", "yearly"]
