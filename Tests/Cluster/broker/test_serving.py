"""What a served queue takes, and what counts as done."""

from __future__ import annotations

import json
import sys
import threading
from pathlib import Path

import cluster_tasks as tasks
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.state import lines, up


def test_a_value_that_cannot_be_pickled_is_no_failure(cluster):
    up(cluster)
    client = cluster.client()
    jobs, done = client.queue("jobs"), client.queue("done")
    jobs.serve(lambda value: (done.put(value), threading.Lock()))
    jobs.put(7)
    assert done.get(DEADLINE_SECONDS).value == 7
    eventually(lambda: not jobs.status().held, "its task has ended")
    assert (jobs.status().ready, jobs.status().dead) == (0, 0)


def test_few_long_tasks_are_taken_ahead(cluster):
    up(cluster, slots=1)
    log, gate = cluster.directory / "log", cluster.directory / "gate"
    jobs = cluster.client().queue("jobs")
    jobs.serve(lambda _: tasks.append_and_wait(str(log), str(gate)))
    jobs.put_many(range(100))
    eventually(lambda: lines(log), "the first task runs")
    assert jobs.purge() == 98
    gate.touch()


def test_a_queue_says_why_no_worker_serves_it(cluster):
    up(cluster, "--unservable-grace", "0")
    jobs = cluster.client().queue("jobs")
    jobs.serve(abs, resources={"gpu": 1})
    jobs.put(-1)
    assert "gpu" in eventually(
        lambda: json.loads(cluster.verb("queues", "--json").stdout)["queues"][0].get("trouble"), "it says why"
    )
    assert "the messages of jobs wait: " in cluster.verb("queues").stdout
    jobs.serve(abs)
    eventually(lambda: not jobs.status().ready + jobs.status().held, "the message is served")
    assert "wait: " not in cluster.verb("queues").stdout


def test_a_consumer_that_dies_with_its_scheduler_keeps_nothing_beyond_its_lease(cluster):
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    client = cluster.client(lease=3)
    jobs = client.queue("jobs")
    jobs.put_many(["mine", "theirs"])
    mine = jobs.get(DEADLINE_SECONDS)
    program = "import isthmus, signal, sys; held = isthmus.Client(sys.argv[1], lease=3).queue('jobs').get()"
    cluster.start(
        "consumer", "-c", f"{program}; signal.pause()", cluster.address, binary=Path(sys.executable)
    )
    eventually(lambda: jobs.status().held == 2, "the consumer has its message")
    cluster.kill("scheduler")
    cluster.kill("consumer")
    cluster.scheduler(*state)
    assert jobs.get(DEADLINE_SECONDS).value == "theirs"
    assert mine.ack().exception(DEADLINE_SECONDS) is None
