"""The queue of a pool, its batches, and the futures of its calls."""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from concurrent.futures import CancelledError, ThreadPoolExecutor
from functools import partial

import numpy as np
import pytest
from actor_classes import Notes
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import RELEASE, eventually
from pool_classes import Keywords, Model, wait_for
from signal_injector import SignalInjector

import isthmus
from isthmus import PoolStatus, Serving, hooks
from isthmus.swift_bindings import ActorBase

BATCHING = {"inverse": 4, "each": 4, "whole": 4, "doubled": 8}


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=RELEASE / "TestFunctions") as made:
        yield made


@pytest.fixture(scope="module")
def pool(client):
    with client.actor_pool(Model, size=1, serving=Serving(BATCHING, max_waiting=10)) as made:
        made.ready(WAIT)
        yield made


@pytest.fixture(scope="module")
def pair(client):
    with client.actor_pool(Model, size=2) as made:
        made.ready(WAIT)
        yield made


@pytest.fixture
def held(tmp_path):
    """Keeps a member of a pool busy during a block."""
    gates = (tmp_path / f"gate{number}" for number in range(100))

    @contextlib.contextmanager
    def hold(pool):
        gate = next(gates)
        future = pool.submit("hold", gate)
        eventually(gate.with_suffix(".began").exists, "the call begins")
        try:
            yield future
        finally:
            gate.touch()
        future.exception(WAIT)

    return hold


def seen(pool):
    return pool.submit("seen").result(WAIT)


def test_a_free_member_takes_what_waits_and_each_caller_gets_its_own(client, pool, held):
    assert pool.submit("inverse", 2).result(WAIT) == 0.5
    with held(pool):
        futures = [pool.submit("inverse", value) for value in range(1, 7)]
        scaled = [pool.submit("inverse", 2, scale=scale) for scale in (4, 6)]
        assert pool.status() == PoolStatus(size=1, ready=1, waiting=8, running=1)
        assert futures[0].task_id == ""
    assert client.gather(futures + scaled, WAIT) == [1 / value for value in range(1, 7)] + [2, 3]
    assert seen(pool) == [[2], [1, 2, 3, 4], [5, 6], [2, 2]]
    assert futures[0].task_id == futures[3].task_id != futures[4].task_id
    assert futures[0].outcome.status == "value"
    assert list(pool.map("inverse", range(1, 200))) == [1 / value for value in range(1, 200)]
    assert max(map(len, seen(pool))) == 4


def test_a_bad_input_fails_alone(client, pool, held):
    with held(pool):
        futures = [pool.submit("inverse", value) for value in (1, 2, 0, 4)]
        unpicklable = [pool.submit("each", function) for function in (int, threading.Lock)]
        assert isinstance(pool.submit("inverse", threading.Lock()).exception(0), isthmus.NotSerializable)
    assert [type(future.exception(WAIT)).__name__ for future in futures + unpicklable] == [
        *["NoneType", "NoneType", "ZeroDivisionError", "NoneType", "NoneType", "NotSerializable"]
    ]
    assert seen(pool)[:5] == [[1, 2, 0, 4], [1, 2], [0, 4], [0], [4]]
    with pytest.raises(ZeroDivisionError):
        client.submit(abs, futures[2]).result(WAIT)


def test_a_batch_can_fail_as_a_whole(client, held):
    with client.actor_pool(Model, size=1, serving=Serving(BATCHING, split_failed_batches=False)) as pool:
        with held(pool):
            futures = [pool.submit("inverse", value) for value in (1, 0)]
        first, second = (future.exception(WAIT) for future in futures)
        assert type(first) is type(second) is ZeroDivisionError
        assert first is not second
        assert seen(pool) == [[1, 0]]


@pytest.mark.parametrize(
    ("result", "error", "words"),
    [(lambda n: [0] * (n + 1), ValueError, "3 results for a batch of 2"), (str, TypeError, "not str")],
)
def test_a_result_that_cannot_be_split_is_an_error_for_all(pool, held, result, error, words):
    with held(pool):
        futures = [pool.submit("whole", result) for _ in range(2)]
    for future in futures:
        with pytest.raises(error, match=words):
            future.result(WAIT)


@pytest.mark.parametrize("length", [3, 40_000])
def test_arrays_are_captured_at_submit_and_split_by_their_first_axis(pool, held, length):
    values, futures = np.zeros(length), []
    with held(pool):
        for _ in range(8):
            values += 1
            futures.append(pool.submit("doubled", values))
    assert [set(future.result(WAIT)) for future in futures] == [{2 * one} for one in range(1, 9)]


def test_a_full_queue_refuses_and_a_call_that_was_left_never_runs(client, pool, held):
    with held(pool):
        futures = [pool.submit("inverse", value) for value in range(1, 11)]
        for refused in (partial(pool.submit, "inverse", 99), partial(pool.stream, "count", 1)):
            with pytest.raises(isthmus.PoolFull, match=r"max_waiting \(10\)"):
                refused()
        assert all(future.cancel() for future in futures[1:])
        with pool.stream("count", 5) as stream:
            pass
        eventually(stream.future.cancelled, "the stream leaves the queue")
    assert futures[0].result(WAIT) == 1
    assert seen(pool) == [[1]]
    with client.actor_pool(Model, size=1, serving=Serving(max_waiting=0)) as strict:
        strict.ready(WAIT)
        with held(strict), pytest.raises(isthmus.TaskRefused):
            strict.submit("about")
        assert [strict.submit("run", abs, -one).result(WAIT) for one in range(50)] == list(range(50))
        assert list(strict.map("run", [abs] * 50, range(50))) == list(range(50))


def test_a_caller_leaves_its_batch_alone(pool, held, tmp_path):
    began, gate = tmp_path / "began", tmp_path / "gate"
    with held(pool):
        futures = [pool.submit("each", one) for one in (began.touch, partial(wait_for, gate), int)]
    eventually(began.exists, "the batch begins")
    assert not futures[0].cancel()
    assert futures[0].cancel(running=True)
    gate.touch()
    assert futures[2].result(WAIT) == 0
    began.unlink()
    with held(pool):
        futures = [pool.submit("each", one) for one in (began.touch, partial(wait_for, tmp_path / "never"))]
    eventually(began.exists, "the batch begins")
    assert all(future.cancel(running=True) for future in futures)
    assert seen(pool) == [3, 2]


def test_a_batch_can_wait_to_be_filled(client):
    with client.actor_pool(Model, size=1, serving=Serving({"inverse": 2}, batch_wait=WAIT)) as pool:
        first = pool.submit("inverse", 1)
        assert seen(pool) == []
        assert client.gather([first, pool.submit("inverse", 2)], WAIT) == [1, 0.5]
    with client.actor_pool(Model, size=1, serving=Serving({"inverse": 2}, batch_wait=0.02)) as pool:
        assert pool.submit("inverse", 1).result(WAIT) == 1


def test_a_call_waits_for_its_futures_outside_the_queue(client, pool, tmp_path):
    late = client.submit(lambda: wait_for(tmp_path / "gate") or 4)
    futures = [pool.submit("inverse", late), pool.submit("run", abs, late)]
    assert pool.submit("inverse", 2).result(WAIT) == 0.5
    (tmp_path / "gate").touch()
    del late
    assert client.gather(futures, WAIT) == [0.25, 4]
    assert client.submit(sum, [pool.submit("inverse", futures[0]), futures[1]]).result(WAIT) == 8
    assert seen(pool) == [[2], [4], [0.25]]


def test_a_waiting_call_has_all_that_a_future_has(client, pair, held):
    with held(pair), held(pair):
        named, passed, printing, large, flushed = (
            pair.submit("run", *call)
            for call in [(int,), (abs, -2), (print, "said"), (bytes, 3 << 20), (int,)]
        )
        assert "pending" in repr(named)
        assert pair.status().waiting == 5
        assert named.task_id
        dependent, called = client.submit(abs, passed), threading.Event()
        large.add_done_callback(lambda _: called.set())
        assert pair.status().waiting == 3
        client.flush(WAIT)
        assert pair.status().waiting == 0
    assert not isthmus.wait([named, flushed], WAIT).not_done
    assert (dependent.result(WAIT), printing.output.stdout) == (2, "said\n")
    assert called.wait(WAIT)
    assert len(large.result(0)) == 3 << 20


def test_cancel_all_reaches_waiting_calls(client, pair, held):
    with held(pair), held(pair):
        future = pair.submit("about")
        client.cancel_all()
        assert future.cancelled()


def test_a_deadline_counts_while_a_call_waits(client, tmp_path):
    (tmp_path / "hold").touch()
    pool = client.options(deadline=0.05).actor_pool(Model, hold=tmp_path / "hold", size=1)
    with pool, pytest.raises(isthmus.DeadlineExceeded, match=r"0\.05 s"):
        pool.submit("about").result(WAIT)


def test_many_threads_and_coroutines(pool, pair):
    def calls(first):
        for value in range(first, first + 100):
            assert pair.submit("run", abs, -value).result(WAIT) == value
            assert pool.submit("inverse", value).result(WAIT) == 1 / value

    async def awaited(first):
        for value in range(first, first + 100):
            assert await pair.submit("run", abs, -value) == value
            assert await pool.submit("inverse", value) == 1 / value

    async def main():
        await asyncio.wait_for(asyncio.gather(*map(awaited, range(1, 500, 100))), WAIT)

    with ThreadPoolExecutor(4) as threads:
        results = threads.map(calls, range(1, 400, 100))
        asyncio.run(main())
        assert len(list(results)) == 4
    seen(pool)


def test_a_cancelled_coroutine_takes_its_call_along(pool, held):
    async def main():
        with held(pool):
            future = pool.submit("inverse", 1)

            async def caller():
                await future

            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(caller(), 0.01)
            assert future.cancelled()
        with pytest.raises(ZeroDivisionError):
            await pool.submit("inverse", 0)

    asyncio.run(main())
    assert seen(pool) == [[0]]


def test_a_callback_may_wait_for_a_call(pair, held):
    results = []
    with held(pair) as future:
        future.add_done_callback(lambda _: results.extend(pair.map("run", [abs] * 9, range(9))))
    eventually(lambda: results == list(range(9)), "the callback gets its results")


def test_a_short_call_passes_a_stream_and_a_member_that_another_client_holds(client, pair, tmp_path):
    with pair.stream("count", 10**9) as stream:
        assert next(stream) == 0
        assert len({pair.submit("about").result(WAIT) for _ in range(10)}) == 1
    gate = tmp_path / "gate"
    busy = pair.actors[0].hold(gate)
    eventually(gate.with_suffix(".began").exists, "the call begins")
    try:
        found = {pair.submit("about").result(WAIT) for _ in range(10)}
    finally:
        gate.touch()
    assert busy.result(WAIT) not in found


def test_a_call_has_the_context_of_its_submit(pool, held):
    class Tracer:
        name = ""

        def inject(self, headers):
            headers["name"] = self.name

        @contextlib.contextmanager
        def around(self, arrival):
            print(arrival.headers["name"])
            yield

    pool.submit("run", hooks.add, Tracer()).result(WAIT)
    hooks.add(tracer := Tracer())
    try:
        with held(pool):
            tracer.name = "first"
            futures = [pool.submit("about"), pool.submit("whole", np.zeros)]
            tracer.name = "second"
    finally:
        hooks.remove(Tracer)
    assert [future.output.stdout for future in futures] == ["first\n"] * 2
    pool.submit("run", hooks.remove, Tracer).result(WAIT)


def test_a_task_uses_a_pool_and_leaves_no_call_behind(client, tmp_path):
    def inside():
        pool = isthmus.get_client().actor_pool(Model, size=1, serving=Serving(BATCHING))
        values = list(pool.map("inverse", [1, 2, 4]))
        for number in range(5):
            pool.submit("run", (tmp_path / str(number)).touch)
        return values

    assert client.submit(inside).result(WAIT) == [1, 0.5, 0.25]
    eventually((tmp_path / "4").exists, "the last call runs")


def test_a_shutdown_waits_for_waiting_calls_but_not_for_probes(client, tmp_path):
    (tmp_path / "hold").touch()
    with isthmus.Client(client.address) as own:
        own.actor_pool(Model, hold=tmp_path / "hold", size=1)
        pool = own.actor_pool(Model, size=1, serving=Serving(BATCHING))
        futures = [pool.submit("inverse", value) for value in range(20)]
    assert isinstance(futures[0].exception(0), ZeroDivisionError)
    assert futures[-1].result(0) == 1 / 19
    with pytest.raises(RuntimeError, match="after shutdown"):
        pool.submit("about")


def test_a_detached_client_sends_at_once(client):
    with client.detached("of-a-pool") as detached:
        pool = detached.actor_pool(Model, size=1)
        assert pool.submit("about").sequence
    host, call = client.attach("of-a-pool")
    assert call.result(WAIT)[0] == 1
    client.forget("of-a-pool")
    with contextlib.suppress(CancelledError):
        host.exception(WAIT)


def test_an_interrupt_at_any_point_costs_other_calls_nothing(client):
    def interrupt(frame):
        # Other tests cover the link, which reconnects after each interrupt.
        if "queueing" in frame.f_code.co_filename:
            raise KeyboardInterrupt

    injector, others = SignalInjector(interrupt), []
    with client.actor_pool(Notes, size=1) as pool:
        pool.ready(WAIT)

        def call():
            with contextlib.suppress(KeyboardInterrupt):
                pool.submit("run", int).result(WAIT)

        while True:
            others += [pool.submit("add", len(others) + one) for one in range(2)]
            if not injector(call):
                break
            assert others[-1].result(WAIT) == len(others), injector.place
        assert pool.submit("all").result(WAIT) == list(range(len(others)))
    assert len(injector) > 100


def test_bindings_pass_lists_and_get_their_slices(client, pool, held):
    class Binding(ActorBase):
        def inverse(self, values):
            return self._call_of("inverse", tuple[float, ...], values=values)

    binding = Binding(pool)
    with held(pool):
        futures = [binding.inverse([1, 2]), Binding(pool).inverse([4]), binding.inverse([1] * 5)]
    assert client.gather(futures, WAIT) == [(1, 0.5), (0.25,), (1,) * 5]
    assert binding.options(timeout=WAIT).inverse(client.submit(list, [8])).result(WAIT) == (0.125,)
    assert seen(pool) == [[1, 2, 4], [1] * 5, [8]]


def test_a_swift_actor_takes_batches(client):
    serving = Serving({"addEach": 3}, batch_wait=WAIT)
    with client.actor_pool(isthmus.swift("Counter"), 0, size=1, serving=serving) as pool:
        futures = [pool.submit("addEach", amount) for amount in (1, 2, 3)]
        assert client.gather(futures, WAIT) == [1, 3, 6]
        assert len({future.task_id for future in futures}) == 1
        method = ActorBase(pool).handle.addEach
        assert client.gather([method([1]), method([1, 1])], WAIT) == [[7], [8, 9]]


def test_constructors_keep_their_keywords(client):
    with client.actor_pool(Keywords, size=1, serving=None) as pool:
        assert pool.submit("all").result(WAIT) == {"serving": None}
    with client.actor(Keywords, ordered=False) as actor:
        assert actor.all().result(WAIT) == {"ordered": False}


@pytest.mark.parametrize(("kind", "ordered"), [(Notes, False), (Keywords, isthmus.UNORDERED)])
def test_an_unordered_actor_lets_calls_pass(client, tmp_path, kind, ordered):
    late = client.submit(wait_for, tmp_path / "gate")
    with client.actor(kind, concurrency=2, ordered=ordered) as actor:
        first = actor.method("__eq__")(late)
        try:
            assert not actor.all().result(WAIT)
            assert not first.done()
        finally:
            (tmp_path / "gate").touch()


def test_a_detached_actor_says_why_it_takes_no_future(client):
    with pytest.raises(TypeError, match="detached actor or task, which would outlive"):
        client.actor(Notes, client.submit(os.getpid), detached=True)


@pytest.mark.parametrize(
    ("make", "error", "words"),
    [
        (lambda _: Serving(["embed"]), TypeError, "maps methods to sizes"),
        (lambda _: Serving({"embed": 0}), ValueError, "batch size of embed"),
        (lambda _: Serving(max_waiting=-1), ValueError, "max_waiting"),
        (lambda _: Serving(batch_wait=-1), ValueError, "batch_wait"),
        (lambda c: c.actor_pool(Model, size=1, serving=Serving({"x": 2})), AttributeError, "no method 'x'"),
        (lambda c: c.actor(Model, ordered=0), TypeError, "True or False"),
    ],
)
def test_bad_settings(client, make, error, words):
    with pytest.raises(error, match=words):
        make(client)


def test_a_method_of_the_class_stands_for_its_name(pool, pair):
    assert pair.submit(Model.inverse, [2]).result(WAIT) == [0.5]
    assert list(pair.map(Model.inverse, [[2], [4]])) == [[0.5], [0.25]]
    assert pair.actors[0].method(Model.inverse)([4]).result(WAIT) == [0.25]
    with pytest.raises(TypeError, match="inverse is batched"):
        pool.submit(Model.inverse, 2)
