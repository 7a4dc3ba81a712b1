"""Actors on an embedded cluster. Tests/Cluster/actors has the loss of workers and leaders."""

from __future__ import annotations

import asyncio
import functools
import itertools
import os
import pickle
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from actor_classes import Gate, Notes, Saved, SavedAsync
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import RELEASE, eventually

import isthmus


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=RELEASE / "TestFunctions") as made:
        yield made


def test_calls_run_in_order_and_take_futures(client):
    with client.actor(Notes, client.submit(abs, -1)) as notes:
        notes.add(client.submit(asyncio.sleep, 0.05, 2))
        for number in range(3, 2_000):
            notes.add(note=number)
        assert client.submit(list, notes.all()).result(WAIT) == list(range(1, 2_000))
        assert isinstance(notes.run(int, "x").exception(WAIT), ValueError)
        assert notes.run(print, "said").output.stdout == "said\n"
        assert notes.run(len, notes.run(bytes, 3 << 20)).result(WAIT) == 3 << 20
        with pytest.raises(isthmus.TaskTimeout):
            notes.run.options(timeout=0.05)(time.sleep, 1_000).result(WAIT)
        assert notes.add(0).result(WAIT) == 2_000
        assert list(notes.count.stream(3)) == [0, 1, 2]


def test_changes_to_its_process_last_and_reach_no_task(client, tmp_path):
    with client.actor(Notes) as notes:
        notes.run(os.chdir, tmp_path)
        notes.run(lambda: os.environ.update(OF_ACTOR="1")).result(WAIT)
        with isthmus.Client(client.address, initializer=os.chdir, initargs=("/",)) as other:
            found = other.get_actor(notes.actor_id).run(lambda: (Path.cwd(), os.getenv("OF_ACTOR")))
            assert found.result(WAIT) == (tmp_path, "1")
    assert not any(client.map(os.getenv, ["OF_ACTOR"] * 20))


def test_a_method_that_does_not_exist(client):
    with client.actor(Notes) as notes:
        with pytest.raises(AttributeError, match="Notes has no method 'ad'; it has add, all, count"):
            notes.ad(1)
        with pytest.raises(AttributeError, match="Notes has no method 'notes'; it has add"):
            notes.method("notes")().result(WAIT)


def test_the_exception_of_the_constructor_is_that_of_every_call(client):
    broken = client.actor(int, "x", restarts=2)
    for _ in range(2):
        with pytest.raises(ValueError, match="invalid literal"):
            broken.bit_length().result(WAIT)


@pytest.mark.parametrize(
    ("make", "error", "words"),
    [
        (lambda c: c.actor(Notes()), TypeError, "made from a class"),
        (lambda c: c.actor(Notes, threading.Lock()), isthmus.NotSerializable, "lock"),
        (lambda c: c.actor(Notes, restarts=-1), ValueError, "restarts is between"),
        (lambda c: c.actor(Notes, name=""), ValueError, "name of an actor"),
        (lambda c: c.actor(Notes, get_if_exists=True), ValueError, "by its name"),
        (lambda c: c.actor(threading.Thread, name="a"), TypeError, "has such a parameter too"),
        (lambda c: c.actor(type("Half", (), {"__checkpoint__": id})), TypeError, "method __restore__"),
        (lambda c: c.options(mode="thread").actor(Notes), ValueError, "does not apply to actors"),
        (lambda c: c.options(retries=1).actor(Notes), ValueError, "idempotent=True"),
        (lambda c: c.actor_pool(Notes, size=0), ValueError, "size is between"),
        (lambda c: c.get_actor("nobody"), isthmus.UnknownActor, "no actor is named 'nobody'"),
    ],
)
def test_bad_requests(client, make, error, words):
    with pytest.raises(error, match=words):
        make(client)


def test_close_waits_for_the_calls_and_kill_does_not(client, tmp_path):
    notes = client.actor(Notes, stopped=tmp_path / "stopped")
    futures = [notes.run(time.sleep, 0.05), notes.options(timeout=WAIT).add(1)]
    notes.close()
    assert [future.result(0) for future in futures] == [None, 1]
    eventually(lambda: (tmp_path / "stopped").exists(), "it has cleaned up")
    busy = client.actor(Notes)
    running, waiting = busy.run(time.sleep, 1_000), busy.all()
    eventually(running.running, "the call runs")
    busy.kill()
    for future in (running, waiting, busy.all(), notes.all()):
        with pytest.raises(isthmus.ActorEnded, match="was killed"):
            future.result(WAIT)


def test_methods_of_the_class_have_precedence(client):
    class Door:
        def close(self):
            return "closed"

    with client.actor(Door) as door:
        assert door.close().result(WAIT) == "closed"
        with pytest.raises(ValueError, match="runs where its actor is"):
            door.options(resources={"gpu": 1})
    assert isinstance(door.close().exception(WAIT), isthmus.ActorEnded)


GETTING = """
import dataclasses, functools, sys
import isthmus

@dataclasses.dataclass
class Rules:
    words: frozenset
    _limit: int

@dataclasses.dataclass
class Model:
    rules: Rules
    scale: int = 1
    def predict(self):
        return BODY

class Other(Model): ...

def get(kind, *args, **kwargs):
    client = isthmus.get_client()
    try:
        return client.actor(kind, *args, **kwargs, name="kept", detached=True, get_if_exists=True)
    except isthmus.ActorExists:
        return None

with isthmus.Client(sys.argv[1]) as client:
    rules = Rules(frozenset("abcdef"), 1)
    equal = [get(Model, rules), get(Model, scale=1, rules=rules), get(functools.partial(Model, rules), 1)]
    equal.append(client.submit(get, Model, rules).result())
    others = [get(Other, rules), get(Model, rules, 2), get(Model, Rules(rules.words, 2))]
    assert others == [None] * 3
    print(*{actor and actor.actor_id for actor in equal})
"""


def test_get_if_exists_needs_the_same_class_and_equal_arguments(client):
    def run(body, seed):
        command = [sys.executable, "-c", GETTING.replace("BODY", body), client.address]
        variables = os.environ | {"PYTHONHASHSEED": seed}
        return subprocess.check_output(command, env=variables, timeout=WAIT, text=True).strip()

    found = [run("1", "1"), run("1", "2"), run("2", "1")]
    with client.get_actor("kept") as kept:
        assert found == [kept.actor_id, kept.actor_id, "None"]
    with client.actor(Notes, client.put(1), name="of a future"), pytest.raises(isthmus.ActorExists):
        client.actor(Notes, client.put(2), name="of a future", get_if_exists=True)


def test_names(client):
    with client.actor(Notes, 1, name="notes", restarts=2) as notes:
        with pytest.raises(isthmus.ActorExists, match="'notes' exists already"):
            client.actor(Notes, name="notes")
        assert client.actor(Notes, 1, name="notes", get_if_exists=True) == client.get_actor("notes") == notes
        client.cancel_all(running=True)
        assert notes.all().result(WAIT) == [1]
        (status,) = (one for one in client.actors() if one.name)
        assert (status.actor, status.type, status.state, status.restarts_left) == (
            notes,
            "Notes",
            "running",
            2,
        )
    with client.actor(functools.partial(Notes, 2), name="notes") as second:
        assert second.all().result(WAIT) == [2]


def test_handles_work_in_tasks_and_in_actors(client):
    with client.actor(Notes) as notes, client.actor(Notes) as other:
        assert client.submit(lambda handle: handle.add(1).result(), notes).result(WAIT) == 1
        assert other.run(lambda add: add(2).result(), notes.add).result(WAIT) == 2
        assert client.submit(lambda handle: handle, notes).result(WAIT).all().result(WAIT) == [1, 2]
        assert pickle.loads(pickle.dumps(notes)) == notes


def test_actors_that_wait_for_each_other(client):
    def ask_back(first, second):
        return second.run(lambda: first.all().result()).result()

    with client.actor(Notes) as first, client.actor(Notes) as second:
        with pytest.raises(isthmus.TaskRefused, match="waiting for this one"):
            first.run(ask_back, first, second).result(WAIT)
        assert first.add(1).result(WAIT) == second.add(1).result(WAIT) == 1


def test_concurrent_methods_up_to_the_limit(client):
    with client.actor(Gate, concurrency=50) as gate:
        client.gather([gate.enter(50) for _ in range(200)], WAIT)
        assert gate.facts().result(WAIT) == (50, False)
        assert list(gate.count.stream(3)) == [0, 1, 2]
    with client.actor(threading.Barrier, 4, concurrency=4) as barrier:
        assert sorted(barrier.wait.map([WAIT] * 4)) == [0, 1, 2, 3]


def test_a_crash_without_restarts_ends_it(client, tmp_path):
    notes = client.actor(Notes)
    assert isinstance(notes.crash_once(tmp_path / "crashed").exception(WAIT), isthmus.TaskLost)
    error = notes.all().exception(WAIT)
    assert isinstance(error, isthmus.ActorEnded)
    assert isinstance(error.__cause__, isthmus.ExecutorCrashed)


@pytest.mark.parametrize(("kind", "kept"), [(Notes, [0]), (Saved, [0, 1]), (SavedAsync, [0, 1])])
def test_a_restart_begins_at_the_last_checkpoint(client, tmp_path, kind, kept):
    with client.actor(kind, 0, restarts=1, repeat_calls=True) as notes:
        notes.add(1).result(WAIT)
        assert notes.crash_once(tmp_path / "crashed").result(WAIT) == kept


@pytest.mark.parametrize(("kind", "concurrency"), [(Saved, 1), (Saved, 4), (SavedAsync, None)])
def test_what_a_caller_has_seen_is_in_the_checkpoint(client, kind, concurrency):
    with client.actor(kind, restarts=2, concurrency=concurrency) as notes:
        process = notes.run(os.getpid).result(WAIT)
        stream = notes.add_and_stall.stream("item")
        assert next(stream) == 1
        os.kill(process, signal.SIGKILL)
        with pytest.raises(isthmus.TaskLost):
            next(stream)
        process = notes.run(os.getpid).result(WAIT)
        assert notes.add("value").result(WAIT) == 2
        os.kill(process, signal.SIGKILL)
        assert notes.all.options(idempotent=True)().result(WAIT) == ["item", "value"]


def test_an_idle_actor_saves_its_checkpoint_in_time(client, tmp_path):
    class Periodic(Saved):
        checkpoint_seconds = 0.02

    with client.actor(Periodic, restarts=1_000, repeat_calls=True) as notes:

        def survives(markers=itertools.count()):  # noqa: B008
            notes.add(1).result(WAIT)
            time.sleep(0.1)
            return notes.crash_once(tmp_path / str(next(markers))).result(WAIT)

        assert set(eventually(survives, "a note survives a crash")) == {1}


def test_a_checkpoint_that_is_too_large_fails_its_call(client):
    with client.actor(Saved) as notes, pytest.raises(isthmus.LimitExceeded, match="checkpoint_bytes_max"):
        notes.add(bytes(9 << 20)).result(WAIT)


@pytest.mark.parametrize("kind", [Saved, SavedAsync])
def test_calls_fail_while_periodic_checkpoints_fail(client, kind):
    class Unsaved(kind):
        checkpoint_seconds = 0.02

        def __checkpoint__(self):
            raise OSError("the disk is full")

    with client.actor(Unsaved) as notes:
        error = eventually(lambda: notes.add(1).exception(WAIT), "a call reports the failed checkpoint")
        assert "the disk is full" in str(error)


def test_a_pool(client):
    with client.actor_pool(Notes, size=2) as pool:
        pool.ready(WAIT)
        results = pool.map("run", itertools.repeat(abs), itertools.count(0, -1))
        assert list(itertools.islice(results, 2_000)) == list(range(2_000))
        results.close()
        assert len({pool.submit("run", os.getpid).result(WAIT) for _ in range(20)}) == 2
        results = pool.map("run", [int] * 3, ["1", "x", "3"])
        assert next(results) == 1
        with pytest.raises(ValueError, match="invalid literal"):
            next(results)
        with pytest.raises(AttributeError, match="no method 'nothing'"):
            pool.map("nothing", [1])


def test_a_closing_client_ends_its_actors_after_their_calls(client, tmp_path):
    with isthmus.Client(client.address) as own:
        notes = own.actor(Notes, stopped=tmp_path / "stopped")
        futures = [notes.add(number) for number in range(100)]
        lasting = own.actor(Notes, 7, name="lasting", detached=True)
    assert futures[-1].result(0) == 100
    assert (tmp_path / "stopped").read_text() == "100"
    with client.get_actor("lasting") as found:
        assert found == lasting
        assert found.all().result(WAIT) == [7]


def test_swift_actors_and_handles_in_both_languages(client):
    with client.actor(isthmus.swift("Counter"), 5) as counter, client.actor(Notes) as notes:
        assert counter.add(2).result(WAIT) == 7
        with pytest.raises(isthmus.RemoteError, match="no method"):
            counter.nothing().result(WAIT)
        assert client.submit(isthmus.swift("addTo"), counter, 3).result(WAIT) == 10
        assert client.submit(isthmus.swift("addTo"), notes, 3).result(WAIT) == 1
        assert client.options(result="neutral").submit(lambda handle: handle, notes).result(WAIT) == notes


def test_closing_stops_an_unread_stream(client):
    with client.actor(Notes) as notes:
        stream = notes.count.stream(10**9)
        assert next(stream) == 0
        behind = notes.add("last")
    assert behind.result(WAIT) == 1
    with pytest.raises(RuntimeError, match="the actor was closed"):
        list(stream)


def test_calls_say_why_their_actor_was_refused(client):
    notes = client.options(resources={"quantum": 1}).actor(Notes)
    with pytest.raises(isthmus.ActorEnded, match=r"was refused: .*quantum"):
        notes.all().result(WAIT)


def test_a_pool_goes_on_without_a_member_that_has_ended(client):
    with client.actor_pool(Notes, size=2) as pool:
        pool.actors[0].kill()
        assert [pool.submit("add", n).result(WAIT) for n in range(4)] == [1, 2, 3, 4]
        assert list(pool.map("add", range(3), timeout=WAIT)) == [5, 6, 7]
        pool.actors[1].kill()
        with pytest.raises(isthmus.ActorEnded):
            list(pool.map("add", range(3), timeout=WAIT))


def test_a_handle_refuses_assignments(client):
    with client.actor(Notes) as notes, pytest.raises(AttributeError, match="call a method"):
        notes.notes = []


def test_a_task_can_return_the_module_builtins(client):
    assert client.submit(__import__, "builtins").result(WAIT) is __import__("builtins")
