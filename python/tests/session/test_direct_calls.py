"""A call that goes straight to its executor behaves like one that goes through the scheduler."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import queue
import random
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import numpy as np
import pytest
from direct_support import WAIT, AsyncLog, Log, Tracer, direct, hold, stopped, warm
from kit.cluster import RELEASE, eventually, temporary_cluster
from signal_injector import SignalInjector

import isthmus
from isthmus import hooks

KINDS = {"serial": (Log, 1), "threads": (Log, 3), "async": (AsyncLog, 3)}


@pytest.fixture(scope="module")
def servers():
    with temporary_cluster() as made:
        made.scheduler()
        made.worker("--swift", str(RELEASE / "TestFunctions"), slots=2)
        yield made


@pytest.fixture(scope="module")
def client(servers):
    return servers.client()


@pytest.fixture(scope="module")
def logs(client):
    return {name: client.actor(kind, concurrency=count) for name, (kind, count) in KINDS.items()}


@pytest.fixture(params=KINDS)
def log(request, logs):
    return logs[request.param]


@pytest.fixture(params=["direct", "scheduled"])
def call(request, client, monkeypatch):
    if request.param == "direct":
        return direct
    monkeypatch.setattr(client._engine.outbox, "allows_direct", False)
    return lambda method, *args: method(*args)


def without_scheduler(servers, prepare, work):
    """Tries again if a call was slow, because such a call needs the scheduler."""

    def attempt():
        prepare()
        with ThreadPoolExecutor(1) as pool, stopped(servers.processes["scheduler"].pid):
            return isthmus.wait([pool.submit(work)], 0.5).done

    return eventually(attempt, "calls end without the scheduler").pop().result()


def awaited(future):
    async def wait():
        return await future

    return asyncio.run(wait())


def called_back(future):
    values = queue.SimpleQueue()
    future.add_done_callback(lambda ended: values.put(ended.result()))
    return values.get(timeout=WAIT)


WAITS = {
    "result": lambda future: future.result(),
    "await": awaited,
    "callback": called_back,
    "wait": lambda future: isthmus.wait([future]).done.pop().result(0),
    "as_completed": lambda future: next(isthmus.as_completed([future])).result(0),
    "done": lambda future: eventually(future.done, "it ends") and future.result(0),
}


@pytest.mark.parametrize("how", WAITS)
def test_calls_need_no_scheduler(servers, log, how):
    def work():
        return [WAITS[how](log.do(abs, -number)) for number in range(3)]

    assert without_scheduler(servers, partial(warm, log.do), work) == [0, 1, 2]


def test_nor_do_small_arrays(servers, logs):
    do, values = logs["serial"].do, np.arange(4_000.0)
    do(np.negative, values).result(WAIT)
    found = without_scheduler(servers, partial(warm, do), lambda: do(np.negative, values).result())
    assert (found == -values).all()
    assert found.flags.writeable


def test_nor_do_swift_actors_and_pools(servers, client):
    with client.actor_pool(isthmus.swift("Counter"), 7, size=3) as pool:
        found = without_scheduler(
            servers,
            lambda: [warm(one.add, 0) for one in pool.actors],
            lambda: [client.gather([one.add(0) for one in pool.actors]), pool.submit("add", 0).result()],
        )
        assert found == [[7, 7, 7], 7]


def test_no_call_overtakes_another(client, logs):
    log, chance = logs["serial"], random.Random(1)
    other = client.get_actor(log.actor_id).options(priority=1)
    ways = [
        lambda note: log.do("add", note),
        lambda note: other.do("add", note),
        lambda note: log.do("add", note, bytes(100_000)),
        lambda note: log.do("add", client.submit(abs, note)),
        lambda note: log.do("add", client.submit(abs, note), bytes(100_000)),
        lambda note: list(log.do.map(["add"], [note])),
        log.items.stream,
    ]
    first, kept = log.do().result(WAIT), []
    for note in range(0, 120, 3):
        kept.append(direct(log.do, "add", note))
        if chance.random() < 0.5:
            kept[-1].result(WAIT)
        kept += chance.choice(ways)(note + 1), log.do("add", note + 2)
    assert log.do("all").result(WAIT)[first:] == list(range(120))
    for _ in range(4):
        last = client._engine.ledger.direct.last_call
        assert len(list(log.items.stream(0))) == 1
        assert client._engine.ledger.direct.last_call == last


def test_threads(logs):
    def work(log):
        return [log.do(abs, -number).result(WAIT) for number in range(150)]

    with ThreadPoolExecutor(6) as pool:
        assert list(pool.map(work, [*logs.values()] * 2)) == [list(range(150))] * 6


def test_coroutines(logs, tmp_path):
    async def work(log):
        return [await log.do(abs, -number) for number in range(50)]

    async def main():
        assert await asyncio.gather(*map(work, [*logs.values()] * 2)) == [list(range(50))] * 6
        future = direct(logs["async"].do, hold, tmp_path / "started")
        waiting = asyncio.ensure_future(future)
        await asyncio.sleep(0)
        waiting.cancel()
        await asyncio.wait([waiting])
        assert future.cancelled()

    asyncio.run(main())


def test_values(client, log, call):
    future = call(log.do, abs, -3)
    assert client.submit(pow, future, 2).result(WAIT) == 9
    outcome = future.result(WAIT) and future.outcome
    assert (outcome.status, outcome.backend, outcome.attempt) == ("value", "native", 1)
    assert (outcome.choice, log.do(abs, future).result(WAIT)) == ("only option", 3)
    assert int(outcome.worker, 16)
    for size in (65_000, 65_536, 3 << 20):
        assert call(log.do, bytes, size).result(WAIT) == bytes(size)
    assert called_back(call(log.do, bytes, 3 << 20)) == awaited(call(log.do, bytes, 3 << 20))
    assert call(log.do, len, bytes(65_400)).result(WAIT) == 65_400


def test_exceptions_and_retries(log, call, tmp_path):
    with pytest.raises(ValueError, match="invalid literal"):
        awaited(call(log.do, int, "x"))

    def fail_twice():
        with (tmp_path / "tries").open("a") as file:
            return 1 / (file.write("x") and file.tell() == 3)

    future = call(log.do.options(retries=2, idempotent=True), fail_twice)
    assert (future.result(WAIT), future.outcome.attempt) == (1, 3)


def test_output_and_log(log, call):
    assert call(log.do, print, "said").output.stdout == "said\n"
    assert "noted" in call(log.do, logging.getLogger("app").warning, "noted").output.log
    assert call(log.do).output.stdout == ""


def test_input_that_is_reported_after_the_end_of_the_session_is_ignored(servers):
    with servers.client() as other:
        warm(other.actor(Log).do)
        answers = other._engine.ledger.direct
    assert answers._epoll.closed
    answers.has_input = True
    answers.tend()
    assert not answers.has_input


def test_forwarded_output_and_counts_of_a_client_that_closes(servers, client, capsys):
    with client.actor(Log, name="counted"):
        with servers.client(forward_output=True) as other:
            last = direct(other.get_actor("counted").do, print, "said")
        assert capsys.readouterr().out == "[Log.do] said\n"

        def counts():
            return [(one.ended_calls, one.waiting_calls) for one in client.actors() if one.name]

        eventually(lambda: counts() == [(last.sequence, 0)], "all calls are counted")
        with servers.client() as idle:
            total = last.sequence + direct(idle.get_actor("counted").do).sequence
            eventually(lambda: counts() == [(total, 0)], "also those of an idle client")


@pytest.mark.full
def test_metrics(servers, logs):
    def succeeded():
        return [
            one["value"]
            for one in servers.listing("status")["metrics"]
            if one["name"] == "isthmus_function_tasks_total"
            and {"measured", "succeeded"} <= {*one["labels"].values()}
        ]

    with servers.client() as other:
        last = direct(other.get_actor(logs["serial"].actor_id).do.options(name="measured"))
        eventually(lambda: succeeded() == [last.sequence], "all calls are counted")


def test_trace_context(log, call, monkeypatch):
    log.do(hooks.add, Tracer()).result(WAIT)
    monkeypatch.setattr(Tracer, "seen", "abc")
    hooks.add(Tracer())
    try:
        future = call(log.do, getattr, Tracer, "seen")
    finally:
        hooks.remove(Tracer)
    assert future.result(WAIT) == f"abc {future.task_id}"
    log.do(hooks.remove, Tracer).result(WAIT)


def test_cancelling(client, log, call, tmp_path):
    future = call(log.do, hold, tmp_path / "started")
    eventually((tmp_path / "started").exists, "it runs")
    assert not future.cancel()
    assert future.cancel(running=True)
    size = log.do().result(WAIT)
    for _ in range(10):
        future = call(log.do, "add", 0)
        size = size if future.cancel() else future.result(WAIT)
        call(log.do).cancel(running=True)
        assert log.do().result(WAIT) == size
    ledger = client._engine.ledger
    eventually(lambda: not ledger.given_up and not ledger.unanswered, "the credit is back")


@pytest.mark.parametrize(
    ("limit", "error"), [("timeout", isthmus.TaskTimeout), ("deadline", isthmus.DeadlineExceeded)]
)
def test_time_limits(logs, limit, error, tmp_path):
    def ends():
        try:
            futures = [direct(log.do.options(**{limit: 0.2}), hold, tmp_path / "a") for log in logs.values()]
        except error:
            # On a busy machine, the limit may end one of the calls before.
            return None
        return {type(future.exception(WAIT)) for future in futures}

    assert eventually(ends, "the calls are made") == {error}


def test_a_call_that_uses_the_cluster(client, logs, call):
    def locked():
        with isthmus.get_client().lock("direct"):
            return 1

    log, other = logs["serial"], logs["threads"]
    for _ in range(3):
        assert call(log.do, lambda: isthmus.get_client().submit(abs, -2).result()).result(WAIT) == 2
        assert call(log.do, locked).result(WAIT) == 1
        assert call(log.do, lambda: other.do(abs, -3).result()).result(WAIT) == 3
    assert call(log.do, lambda: direct(other.do, abs, -4).result()).result(WAIT) == 4
    with pytest.raises(isthmus.TaskRefused):
        call(log.do, lambda: log.do().result()).result(WAIT)
    assert client.submit(lambda: direct(log.do, abs, -5).result()).result(WAIT) == 5
    size = log.do().result(WAIT)
    client.submit(lambda: direct(log.do, "add", 0) and None).result(WAIT)
    # The task's call is one of another client. If the actor is still busy, it arrives through the scheduler.
    eventually(lambda: log.do().result(WAIT) == size + 1, "the call that nobody awaits has run")


def test_a_wrong_key_is_turned_away(logs):
    offer = warm(logs["serial"].do).offer
    assert offer.key.decode() not in repr(offer)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as stranger:
        stranger.settimeout(WAIT)
        stranger.connect(offer.address())
        stranger.send(offer._replace(key=b"0" * 32).hello())
        assert stranger.recv(100) == b""


def test_an_executor_of_another_user_is_not_called(servers, logs, monkeypatch):
    with servers.client() as other:
        log = other.get_actor(logs["serial"].actor_id)
        monkeypatch.setattr(os, "geteuid", lambda: 4_242)
        assert [log.do(abs, -1).result(WAIT) for _ in range(5)] == [1] * 5
        assert not other._engine.ledger.direct.last_call


def test_after_a_kill_no_call_succeeds_and_no_descriptor_stays(servers, client, logs):
    with servers.client() as other:
        for _ in range(5):
            counter = client.actor(isthmus.swift("Counter"), 0)
            line = warm(counter.add, 0)
            other.get_actor(counter.actor_id).kill()
            assert isinstance(counter.add(1).exception(WAIT), isthmus.ActorEnded)
            eventually(lambda line=line: line._socket.fileno() < 0, "it is closed")
        line = warm(other.get_actor(logs["serial"].actor_id).do)
    assert (line._socket.fileno(), line._epoll.closed) == (-1, True)


def test_a_fork_and_a_killed_client(servers, logs, tmp_path):
    program = f"""
import isthmus, os, pathlib, sys
from direct_support import *
client = isthmus.Client({servers.address!r}, lease=3)
client.submit(abs, 1).result()
assert "isthmus._session.direct" not in sys.modules
log = client.get_actor({logs["serial"].actor_id!r})
line = warm(log.do)
if not os.fork():
    assert line._socket.fileno() < 0 and direct(log.do, abs, -1).result() == 1
    client.shutdown()
    os._exit(0)
assert os.wait()[1] == 0 and warm(log.do) is line
direct(log.do, hold, pathlib.Path({str(tmp_path / "started")!r}))
os.kill(os.getpid(), 9)
"""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    ended = subprocess.run([sys.executable, "-c", program], env=environment, timeout=WAIT, check=False)
    assert ended.returncode == -9
    assert logs["serial"].do(abs, -1).result(WAIT) == 1


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("raises", [True, False])
def test_a_signal_at_any_point_neither_repeats_nor_loses_a_call(client, logs, raises):
    log, futures = logs["serial"], {}
    first, numbers = log.do().result(WAIT), iter(range(1_000_000))

    def add():
        number = next(numbers)
        futures[number] = log.do("add", number)
        return futures[number]

    def handler(_):
        if raises:
            # It is an `OSError`, like that of a failed send.
            raise TimeoutError
        add()

    injector, is_left = SignalInjector(handler), True
    while is_left:
        warm(log.do)
        with contextlib.suppress(TimeoutError):
            is_left = injector(lambda: add().result(WAIT))
        assert not isthmus.wait(futures.values(), WAIT).not_done, injector.place
    notes = log.do("all").result(WAIT)
    assert len(injector) > 100
    assert len(set(notes[first:])) == len(notes[first:])
    assert [notes[future.result() - 1] for future in futures.values()] == list(futures)
    eventually(lambda: not any(one.waiting_calls for one in client.actors()), "no answer is missing")
