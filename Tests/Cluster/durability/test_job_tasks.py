"""What a job submits runs, and what a lost client holds becomes free."""

from __future__ import annotations

import collections
import os
import shutil
import signal
import subprocess
import sys

import job_tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, IMPORT_PATH, RELEASE, STORED, eventually
from kit.ports import free_port
from kit.state import lines

import isthmus

SWIFT = ("--swift", str(RELEASE / "TestFunctions"))
HOLDING_PROGRAM = """
import functools, sys, threading, isthmus, isthmus.ml, job_tasks, optuna
client, log = isthmus.Client(sys.argv[1], keys=sys.argv[2]), sys.argv[3]
actor = client.options(resources={"cpu": 1}).actor(dict)
actor.copy().result()
threading.Thread(target=lambda: client.gang(job_tasks.train, log, size=1)).start()
isthmus.ml.optimize(optuna.create_study(), functools.partial(job_tasks.objective, log), 1, client=client)
"""


def unfinished(client):
    return {batch.name: batch.unfinished for batch in client.batches()}


def test_the_detached_jobs_of_a_handler_that_waits_all_run(cluster):
    cluster.scheduler()
    cluster.worker(slots=2)
    log, queue = cluster.directory / "log", cluster.client().queue("requests")
    queue.serve(job_tasks.handle, concurrency=8)
    queue.put_many([(str(log), number) for number in range(60)]).result()
    eventually(lambda: len(lines(log)) == 60, "all jobs have run")
    assert sorted(map(int, lines(log))) == list(range(60))


@pytest.mark.parametrize(
    ("durable", "depth", "how"),
    [(True, 1, signal.SIGTERM), (True, 2, signal.SIGKILL), (False, 1, signal.SIGKILL)],
)
def test_the_tasks_of_a_job_outlive_its_worker(cluster, durable, depth, how):
    state = ("--state", str(cluster.directory / "state")) if durable else ()
    cluster.scheduler(*state)
    worker = cluster.worker()
    client, gate, log = cluster.client(), cluster.directory / "gate", cluster.directory / "log"
    with client.detached("night") as batch:
        batch.submit(job_tasks.fan_out, str(gate), str(log), depth)
    eventually(lambda: lines(log.with_suffix(".submitted")), "the job has submitted")
    eventually(lambda: unfinished(client) == {"night": 10}, "the batch counts the tasks")

    cluster.expected_dead.add("worker")
    worker.send_signal(how)
    if how == signal.SIGTERM:
        eventually(lambda: "drain" in cluster.log("worker"), "the worker drains")
        gate.touch()
    worker.wait(DEADLINE_SECONDS)
    cluster.wait_until_gone("worker")
    if depth == 2:
        cluster.kill("scheduler")
        cluster.scheduler(*state)
        assert unfinished(client) == {"night": 10}
    gate.touch()
    cluster.worker(name="next")
    eventually(lambda: unfinished(client) == {"night": 0}, "the batch is done")
    assert set(map(int, lines(log))) == set(range(10))
    assert [future.result() for future in client.attach("night")] == [None]


def test_forgetting_a_batch_cancels_the_tasks_of_its_jobs(cluster):
    cluster.scheduler()
    cluster.worker()
    client, gate, log = cluster.client(), cluster.directory / "gate", cluster.directory / "log"
    with client.detached("night", discard_results=True) as batch:
        batch.submit(job_tasks.fan_out, str(gate), str(log)).result(DEADLINE_SECONDS)
    eventually(lambda: not client.batches()[0].connected, "the client has left")
    assert unfinished(client) == {"night": 10}
    client.forget("night")
    eventually(lambda: not client.batches(), "the batch is gone")
    assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    assert not lines(log)


@pytest.mark.parametrize("version", [None, "1"])
def test_the_tasks_of_a_swift_job_run_after_a_restart(cluster, version):
    state = cluster.directory / "state"
    if version:
        shutil.copytree(STORED / "job-tasks" / version, state)
        state.chmod(0o700)
    else:
        cluster.scheduler("--state", str(state))
        cluster.worker(*SWIFT)
        with cluster.client() as client, client.detached("night") as batch:
            batch.submit(isthmus.swift("submitRelays"), 3).result(DEADLINE_SECONDS)
        cluster.kill("worker")
        cluster.kill("scheduler")
    cluster.scheduler("--state", str(state), "--results-expiry", "never")
    client = cluster.client()
    assert unfinished(client) == {"night": 3}
    client.queue("go").put_many([9, 10, 11]).result()
    cluster.worker(*SWIFT, name="next")
    messages = [client.queue("done").get(timeout=DEADLINE_SECONDS) for _ in range(3)]
    assert sorted(message.value for message in messages) == [10, 11, 12]


@pytest.mark.timing
def test_what_a_vanished_client_holds_is_free_after_its_lease(cluster):
    keys, address, log = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}", cluster.directory / "log"
    state = str(cluster.directory / "state")
    cluster.scheduler("--state", state, "--listen", address, "--keys", str(keys), "--client-lease", "3")
    cluster.worker(slots=3)
    client = cluster.client()
    command = [sys.executable, "-c", HOLDING_PROGRAM, address, str(keys / "client.key"), str(log)]
    with subprocess.Popen(command, env=os.environ | {"PYTHONPATH": IMPORT_PATH}) as program:
        try:
            eventually(lambda: sorted(lines(log)) == ["rank", "trial"], "all three run")
            assert len(client.actors()) == 2
            program.send_signal(signal.SIGSTOP)
            eventually(lambda: list(unfinished(client).values()) == [0], "its tasks have ended")
        finally:
            program.kill()
    assert not client.actors()
    assert client.options(resources={"cpu": 3}).submit(abs, -1).result(DEADLINE_SECONDS) == 1


def test_an_actor_that_waits_for_the_only_cpu_names_the_holder(cluster, caplog):
    cluster.scheduler()
    cluster.worker(*SWIFT)
    client = cluster.client()
    first = client.options(resources={"cpu": 1}).actor(collections.Counter, name="first")
    first.total().result(DEADLINE_SECONDS)
    second = client.options(resources={"cpu": 1}).actor(collections.Counter)
    task = client.submit(abs, -1)
    holder = f"held by the actor {first.actor_id} (Counter first)"
    eventually(lambda: holder in caplog.text, "the client warns")
    assert second.actor_id in caplog.text
    assert holder in cluster.verb("explain", task.task_id).stdout
    task.cancel()
    first.kill()
    assert second.total().result(DEADLINE_SECONDS) == 0
