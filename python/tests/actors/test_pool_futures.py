"""The future of a pool's call is an argument like any other, and nobody waits for it at `submit`."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import math
import operator
import os
import threading
from concurrent.futures import CancelledError
from functools import partial

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import RELEASE, eventually, temporary_cluster
from pool_classes import Model, wait_for

import isthmus
from isthmus import Serving

SERVING = Serving({"each": 4})


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=RELEASE / "TestFunctions") as made:
        yield made


@pytest.fixture(scope="module")
def pool(client):
    with client.actor_pool(Model, size=2, serving=SERVING) as made:
        made.ready(WAIT)
        yield made


@pytest.fixture(scope="module")
def plain_pool(client):
    with client.actor_pool(Model, size=2) as made:
        made.ready(WAIT)
        yield made


@pytest.fixture(scope="module")
def actor(client):
    with client.actor(Model) as made:
        yield made


@pytest.fixture
def busy(pool, tmp_path):
    """During this block, both actors of the pool are busy, so that its further calls wait."""

    @contextlib.contextmanager
    def block():
        gates = [tmp_path / "one", tmp_path / "other"]
        calls = [pool.submit("hold", gate) for gate in gates]
        eventually(lambda: all(gate.with_suffix(".began").exists() for gate in gates), "both calls begin")
        try:
            yield
        finally:
            for gate in gates:
                gate.touch()
        concurrent.futures.wait(calls, WAIT)

    return block


def test_a_loop_of_dependent_tasks_uses_all_actors_at_once(client, pool, tmp_path):
    def meet(own, other):
        own.touch()
        wait_for(other)
        return own.name

    one, other = tmp_path / "one", tmp_path / "other"
    pairs = [(one, other), (other, one)]
    futures = [client.submit(str.upper, pool.submit("run", meet, *pair)) for pair in pairs]
    assert client.gather(futures, WAIT) == ["ONE", "OTHER"]


def test_each_kind_of_future_is_an_argument_of_each_kind_of_call(client, pool, plain_pool, actor, busy):
    def generate(value):
        yield value

    sources = {
        "single call": lambda: pool.submit("run", abs, -3),
        "batched call": lambda: pool.submit("each", partial(abs, -3)),
        "held task": lambda: client.submit(abs, sources["single call"]()),
        "held call of an actor": lambda: actor.run(abs, sources["batched call"]()),
        "call of a plain pool": lambda: plain_pool.submit("run", abs, sources["single call"]()),
    }
    # Each submits its call at once, and returns a function that waits for the result.
    calls = {
        "positional": lambda future: client.submit(abs, future).result,
        "keyword": lambda future: client.submit(lambda *, number: number, number=future).result,
        "nested": lambda future: client.submit(lambda box: box["key"][0], {"key": [future]}).result,
        "twice": lambda future: client.submit(max, future, future).result,
        "beside a task": lambda future: client.submit(max, client.submit(int), future).result,
        "cached": lambda future: client.options(cache=True).submit(abs, future).result,
        "swift": lambda future: client.submit(isthmus.swift("add"), future, 0).result,
        "put": lambda future: client.submit(max, client.put([future])).result,
        "graph": lambda future: client.compute(isthmus.task(lambda one: one).delayed(future)).result,
        "map": lambda future: partial(max, client.map(lambda one: one, [future, 0, future])),
        "stream": lambda future: partial(max, client.stream(generate, future)),
        "actor": lambda future: actor.run(abs, future).result,
        "stream of an actor": lambda future: partial(len_of, actor.count.stream(future)),
        "pool": lambda future: pool.submit("run", abs, future).result,
        "batch": lambda future: pool.submit("each", partial(abs, future)).result,
        "plain pool": lambda future: plain_pool.submit("run", abs, future).result,
        "stream of a pool": lambda future: partial(len_of, plain_pool.stream("count", future)),
    }
    with busy():
        waits = {(source, call): calls[call](sources[source]()) for source in sources for call in calls}
    assert {key: wait() for key, wait in waits.items()} == dict.fromkeys(waits, 3)


def len_of(items):
    return len(list(items))


@pytest.mark.parametrize("method", ["run", "each"])
def test_failure_and_cancellation_pass_on(client, pool, actor, busy, method):
    def dependents(future):
        first = client.submit(abs, future)
        return [first, client.submit(abs, first), actor.run(abs, future), client.submit(max, future, first)]

    with busy():
        raised = dependents(pool.submit(method, partial(int, "no number")))
        unwanted = pool.submit(method, int)
        cancelled = dependents(unwanted)
        late = dependents(pool.options(deadline=0.01).submit(method, int))
        assert unwanted.cancel()
        for future in (*cancelled[:2], cancelled[3]):
            with pytest.raises(CancelledError):
                future.result(WAIT)
        assert isinstance(late[0].exception(WAIT), isthmus.DependencyFailed)
        assert isinstance(late[0].exception().__cause__, isthmus.DeadlineExceeded)
    assert [type(future.exception(WAIT)) for future in raised] == [ValueError] * 4
    assert [type(future.exception(WAIT)) for future in late] == [isthmus.DependencyFailed] * 4
    assert cancelled[2].cancelled()


def test_a_held_call_ends_early_like_a_task(client, pool, busy, tmp_path):
    with busy():
        source = pool.submit("run", str, tmp_path / "made")
        unwanted = client.submit(os.mkdir, source)
        assert "pending" in repr(unwanted)
        assert "waits" in unwanted.stack()
        assert unwanted.cancel()
        with pytest.raises(ZeroDivisionError):
            client.submit(max, source, client.submit(operator.truediv, 1, 0)).result(WAIT)
        with pytest.raises(isthmus.DeadlineExceeded):
            client.options(deadline=0.01).submit(os.mkdir, source).result(WAIT)
        awaited = client.submit(os.mkdir, source)
        with pytest.raises(asyncio.TimeoutError):
            asyncio.run(asyncio.wait_for(awaited, 0.01))
        assert awaited.cancelled()
        with pytest.raises(concurrent.futures.TimeoutError):
            next(client.map(os.mkdir, [source], timeout=0.01))
        client.stream(os.mkdir, source).close()
        kept = client.options(deadline=WAIT).submit(os.path.exists, source)
    client.flush(WAIT)
    assert kept.task_id
    assert kept.result(WAIT) is False
    assert not (tmp_path / "made").exists()


def test_the_calls_of_an_actor_keep_their_order_unless_it_is_unordered(client, pool, busy):
    with client.actor(list) as ordered, client.actor(list, ordered=isthmus.UNORDERED) as unordered, busy():
        for one in (ordered, unordered):
            one.append(pool.submit("run", abs, -1))
            skipped = one.append(pool.submit("run", abs, -2))
            one.append(3)
            assert skipped.cancel()
        assert unordered.copy().result(WAIT) == [3]
        last = ordered.copy()
    assert last.result(0) == [1, 3]


def test_a_held_task_can_be_replayed_and_awaited_by_a_callback(client, pool, busy):
    results = []
    with busy():
        source = pool.submit("run", int)
        failing = client.submit(operator.truediv, 1, source)
        source.add_done_callback(lambda _: results.append(failing.exception(WAIT)))
    assert isinstance(eventually(lambda: results, "the callback ends")[0], ZeroDivisionError)
    with pytest.raises(ZeroDivisionError):
        failing.replay()


def test_a_constructor_takes_the_future_of_a_pool(client, pool):
    with client.actor(Model, pool.submit("each", partial(abs, -3))) as made:
        assert made.about().result(WAIT)[0] == 3


@pytest.mark.parametrize("cancels", [False, True])
def test_a_shutdown_finishes_or_cancels_held_calls(client, tmp_path, cancels):
    with isthmus.Client(client.address) as own:
        pool = own.actor_pool(Model, size=1, serving=SERVING)
        source = pool.submit("each", partial(wait_for, tmp_path / "gate"))
        future = own.submit(str, source)
        own.map(lambda _: (tmp_path / "mapped").touch(), [source])
        own.shutdown(wait=False, cancel_futures=cancels)
        (tmp_path / "gate").touch()
    assert future.cancelled() if cancels else future.result(0) == "None"
    assert (tmp_path / "mapped").exists() != cancels


def test_the_held_calls_of_a_task_outlive_it(client, tmp_path):
    def inside():
        own = isthmus.current()
        pool = own.actor_pool(Model, size=1, serving=SERVING)
        own.submit(os.mkdir, pool.submit("run", str, tmp_path / "made"))
        return own.submit(str, pool.submit("each", int)).result()

    assert client.submit(inside).result(WAIT) == "0"
    eventually((tmp_path / "made").exists, "the nested task runs")


def test_what_cannot_take_a_future_says_so_without_waiting(client, pool, busy):
    with busy(), isthmus.Client(client.address) as other:
        source = pool.submit("each", int)
        assert "another client" in str(other.submit(abs, source).exception(0))
        with pytest.raises(TypeError, match="cannot use its futures"):
            client.enqueue(abs, source)
        assert isinstance(
            client.submit(abs, concurrent.futures.Future()).exception(0), isthmus.NotSerializable
        )


@pytest.mark.parametrize("settings", [{}, {"serving": SERVING}])
def test_a_wait_that_times_out_names_the_failing_constructor(client, tmp_path, settings):
    weights = tmp_path / "weights"

    class Fragile(Model):
        def __init__(self):
            weights.read_text()

    weights.touch()
    pool = client.actor_pool(Fragile, size=1, restarts=math.inf, **settings)
    try:
        pool.ready(WAIT)
        weights.unlink()
        pool.submit("run", os._exit, 1).exception(WAIT)
        eventually(lambda: "FileNotFoundError" in str(pool.status().problems), "the constructor has failed")
        future = pool.submit("run", int)
        waits = [
            partial(pool.ready, 0),
            partial(future.result, 0),
            partial(future.exception, 0),
            partial(client.gather, [future], 0),
            lambda: next(isthmus.as_completed([future], 0)),
            lambda: asyncio.run(client.gather_async([future], 0)),
            lambda: next(pool.map("run", [int], timeout=0)),
            lambda: client.submit(str, future).result(0),
        ]
        for wait in waits:
            with pytest.raises(concurrent.futures.TimeoutError, match=r"FileNotFoundError.*weights"):
                wait()
    finally:
        pool.kill()


def test_held_calls_end_with_their_session():
    with temporary_cluster() as servers:
        scheduler = servers.scheduler()
        servers.worker(slots=1)
        client = servers.client(reconnect_timeout=0.1)
        pool = client.actor_pool(threading.Event, size=1, serving=Serving())
        first = client.submit(str, pool.submit("wait"))
        second = client.submit(str, first)
        scheduler.kill()
        assert isinstance(second.exception(WAIT), isthmus.SessionLost)
        servers.stop_everything(drain=False)


def test_the_held_calls_of_a_task_are_cancelled_with_it(client, tmp_path):
    def inside():
        own = isthmus.current()
        pool = own.actor_pool(Model, size=1, serving=SERVING)
        held = own.submit(str, pool.submit("hold", tmp_path / "gate"))
        held.add_done_callback(lambda _: (tmp_path / f"cancelled-{held.cancelled()}").touch())
        (tmp_path / "submitted").touch()
        held.result()

    parent = client.options(grace=WAIT).submit(inside)
    eventually((tmp_path / "submitted").exists, "the call is held")
    assert parent.cancel(running=True)
    eventually((tmp_path / "cancelled-True").exists, "the call is cancelled")
