"""Actors and concurrent tasks while executors, workers and schedulers are lost."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

import actor_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import eventually, is_alive
from kit.state import lines

import isthmus


def test_a_lost_worker_restarts_only_the_actors_that_allow_it(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker(name="first")
    client = cluster.client()
    saved, plain = client.actor(tasks.Saved, restarts=1), client.actor(tasks.Notes)
    client.gather([saved.add(1), plain.add(1)], WAIT)
    running = saved.hold(tmp_path / "started", tmp_path / "never")
    eventually((tmp_path / "started").exists, "the call runs")
    cluster.worker(name="second")
    cluster.kill("first")
    assert isinstance(running.exception(WAIT), isthmus.TaskLost)
    saved.add(2)
    assert saved.facts().result(WAIT)[1] == [1, 2]
    with pytest.raises(isthmus.ActorEnded, match="no restart left"):
        plain.facts().result(WAIT)
    assert [(one.actor, one.worker, one.restarts) for one in client.actors()] == [(saved, "second", 1)]


def test_a_drain_moves_an_actor_with_its_state(cluster):
    cluster.scheduler()
    cluster.worker(name="first")
    client = cluster.client()
    notes = client.actor(tasks.SavedWhenMoved, restarts=1)
    notes.add(0).result(WAIT)
    cluster.worker(name="second")
    cluster.expected_dead.add("first")
    for number in range(1, 500):
        notes.add(number)
    cluster.verb("drain", next(node["id"] for node in cluster.nodes() if node["name"] == "first"))
    for number in range(500, 1_000):
        notes.add(number)
    eventually(lambda: client.actors()[0].worker == "second", "it has moved")
    assert notes.facts().result(WAIT)[1] == list(range(1_000))
    assert client.actors()[0].restarts == 0


def test_actors_and_coroutines_go_on_through_a_restart_of_the_scheduler(cluster, tmp_path):
    state = "--state", str(tmp_path / "state")
    cluster.scheduler(*state)
    cluster.worker(slots=2)
    client = cluster.client()
    notes = client.actor(tasks.Saved, name="notes", restarts=1)
    notes.add(0)
    held = notes.hold(tmp_path / "started", tmp_path / "go")
    for number in range(1, 50):
        notes.add(number)
    view = client.options(mode="asyncio", concurrency=10)
    coroutines = [view.submit(tasks.hold, tmp_path / "log", tmp_path / "go") for _ in range(10)]
    eventually(lambda: (tmp_path / "started").exists() and len(lines(tmp_path / "log")) == 10, "all run")
    client.flush(WAIT)
    cluster.kill("scheduler")
    notes.add(50)
    cluster.scheduler(*state, name="next")
    (tmp_path / "go").touch()
    pid = held.result(WAIT)
    assert notes.facts().result(WAIT) == (pid, list(range(51)))
    assert all(client.gather(coroutines, WAIT))
    assert len(lines(tmp_path / "log")) == 10
    os.kill(pid, signal.SIGKILL)
    found = cluster.client().get_actor("notes").options(idempotent=True)
    again, kept = found.facts().result(WAIT)
    assert (again != pid, kept) == (True, list(range(51)))


def test_coroutines_of_a_lost_executor_or_worker_run_again(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker(name="first")
    view, log = cluster.client().options(mode="asyncio", concurrency=80), tmp_path / "log"
    futures = [view.submit(tasks.hold, log, tmp_path / "go") for _ in range(5)]
    eventually(lambda: len(lines(log)) == 5, "all run")
    os.kill(int(lines(log)[0]), signal.SIGKILL)
    eventually(lambda: len(lines(log)) > 5, "they run again")
    cluster.worker(name="second")
    cluster.kill("first")
    (tmp_path / "go").touch()
    assert all(future.result(WAIT) != int(lines(log)[0]) for future in futures)


def test_only_a_detached_actor_outlives_its_program(cluster):
    cluster.scheduler()
    cluster.worker()
    program = f"""
import isthmus, os
class Counter:
    value = 0
    def add(self):
        self.value += 1
        return os.getpid(), self.value
client = isthmus.Client({cluster.address!r})
print(client.actor(Counter, name="own").add().result()[0])
client.actor(Counter, name="lasting", detached=True).add().result()
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=WAIT, check=True)
    eventually(lambda: not is_alive(int(done.stdout)), "the process of the other one has ended")
    client = cluster.client()
    assert [status.name for status in client.actors()] == ["lasting"]
    lasting = client.get_actor("lasting")
    pid, value = lasting.add().result(WAIT)
    assert value == 2
    lasting.kill()
    eventually(lambda: not is_alive(pid) and not client.batches(), "its process and its batch are gone")
