"""One caller's options, bad input or leaving cost the other callers of a pool nothing."""

from __future__ import annotations

import asyncio
import os
import signal
from concurrent.futures import CancelledError, ThreadPoolExecutor
from functools import partial

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import RELEASE, eventually
from pool_classes import Model, Unreadable, wait_for

import isthmus
from isthmus import Serving


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=3, swift=RELEASE / "TestFunctions") as made:
        yield made


@pytest.fixture(scope="module")
def threes(client):
    """Its calls run when three of a method have come."""
    serving = Serving({"each": 3, "inverse": 3}, batch_wait=WAIT)
    with client.actor_pool(Model, size=1, serving=serving) as pool:
        pool.ready(WAIT)
        yield pool


@pytest.fixture(scope="module")
def source(client):
    with client.actor_pool(Model, size=1, serving=Serving({"inverse": 4}, max_waiting=5)) as pool:
        pool.ready(WAIT)
        yield pool


def began(gate):
    path = gate.with_suffix(".began")
    return int(eventually(lambda: path.exists() and path.read_text(), "the call begins"))


def seen(pool):
    return pool.submit("seen").result(WAIT)


def test_requests_pass_a_running_map_which_does_not_count_for_the_limit(source, tmp_path):
    seen(source)
    source.submit("hold", gate := tmp_path / "gate")
    began(gate)
    with ThreadPoolExecutor(1) as threads:
        mapped = threads.submit(lambda: list(source.map("inverse", range(100, 120))))
        try:
            eventually(lambda: source.status().waiting >= 4, "the map waits")
            for value in (1, 2, 3):
                source.submit("inverse", value)
            source.options(priority=1).submit("inverse", 4)
            source.submit("about")
            with pytest.raises(isthmus.PoolFull):
                source.submit("inverse", 5)
        finally:
            gate.touch()
        assert mapped.result(WAIT) == [1 / value for value in range(100, 120)]
    assert seen(source)[:2] == [[4], [1, 2, 3, 100]]


def test_calls_with_deadlines_of_their_own_share_a_batch_and_a_late_one_leaves_alone(threes, tmp_path):
    seen(threes)
    calls = [(WAIT, int), (WAIT + 1, partial(wait_for, tmp_path / "gate")), (0.2, int)]
    *others, late = (threes.options(deadline=seconds).submit("each", one) for seconds, one in calls)
    try:
        assert isinstance(late.exception(WAIT), isthmus.DeadlineExceeded)
    finally:
        (tmp_path / "gate").touch()
    assert [future.result(WAIT) for future in others] == [0, None]
    assert seen(threes) == [3]


@pytest.mark.parametrize(("size", "restarts"), [(3, 0), (2, 1)])
def test_an_input_that_ends_its_actor_for_good_fails_alone(client, size, restarts):
    serving = Serving({"each": 4}, batch_wait=WAIT)
    with client.actor_pool(Model, size=size, restarts=restarts, repeat_calls=True, serving=serving) as pool:
        pool.ready(WAIT)
        first, bad, *rest = (pool.submit("each", one) for one in (int, partial(os._exit, 1), str, list))
        assert client.gather([first, *rest], WAIT) == [0, "", []]
        with pytest.raises(isthmus.IsthmusError, match="exited with code 1") as caught:
            bad.result(WAIT)
        assert "was not run" not in str(caught.value)
        assert pool.submit("about").result(WAIT)[0] == 1


@pytest.mark.parametrize("size", [1, 3 << 20])
def test_a_result_that_cannot_be_read_fails_alone(threes, size):
    first, bad, last = (threes.submit("each", one) for one in (int, Unreadable, partial(bytes, size)))
    assert isinstance(bad.exception(WAIT), isthmus.ResultNotLoadable)
    assert (first.result(WAIT), last.result(WAIT)) == (0, bytes(size))


@pytest.mark.parametrize("cancel", ["cancel", "cancel_all"])
def test_a_call_that_was_too_late_to_cancel_is_repeated(client, tmp_path, cancel):
    with client.actor_pool(Model, size=1, restarts=1, repeat_calls=True, serving=Serving()) as pool:
        future = pool.submit("hold", gate := tmp_path / "gate")
        killed = began(gate)
        assert not (future.cancel() if cancel == "cancel" else client.cancel_all(running=False))
        os.kill(killed, signal.SIGKILL)
        eventually(lambda: future.done() or began(gate) != killed, "it runs again")
        gate.touch()
        assert future.result(WAIT)[1] != killed


def test_a_call_of_one_pool_is_an_argument_of_another_without_blocking(source, threes, tmp_path):
    async def main():
        held = source.submit("hold", gate := tmp_path / "gate")
        began(gate)
        try:
            inner = [source.submit("inverse", value) for value in (1, 2, 4, 0)]
            joined = [threes.submit("inverse", one) for one in inner]
            nested = threes.submit("run", sum, [inner[0], inner[1], inner[1]])
            whole = threes.submit("run", len, held)
            assert not any(future.done() for future in inner)
        finally:
            gate.touch()
        assert await asyncio.gather(*joined[:3], nested, whole) == [1, 2, 4, 2, 2]
        with pytest.raises(ZeroDivisionError):
            await joined[3]
        # Those that have ended join a batch too.
        assert await asyncio.gather(*(threes.submit("inverse", one) for one in inner[:3])) == [1, 2, 4]

    seen(threes)
    asyncio.run(asyncio.wait_for(main(), WAIT))
    assert list(map(sorted, seen(threes))) == [[0.25, 0.5, 1]] * 2


def test_small_values_of_single_calls_join_a_batch_and_others_stay_in_the_cluster(source, threes, tmp_path):
    seen(threes)
    source.submit("hold", gate := tmp_path / "gate")
    began(gate)
    try:
        small = [threes.submit("inverse", source.submit("run", abs, -value)) for value in (1, 2, 4)]
        large = threes.submit("each", source.submit("run", partial, len, bytes(3 << 20)))
        failed = threes.submit("inverse", source.submit("run", int, "no number"))
    finally:
        gate.touch()
    assert [future.result(WAIT) for future in (*small, large)] == [1, 0.5, 0.25, 3 << 20]
    assert isinstance(failed.exception(WAIT), ValueError)
    assert seen(threes) == [[1, 2, 4], 1]


def test_a_call_ends_with_the_cancelled_call_among_its_arguments(source, threes, tmp_path):
    source.submit("hold", gate := tmp_path / "gate")
    began(gate)
    try:
        inner = [source.submit("inverse", 1), source.submit("about")]
        outer = [threes.submit("inverse", inner[0]), threes.submit("run", len, inner[1])]
        assert all(future.cancel() for future in inner)
        for future in outer:
            with pytest.raises(CancelledError):
                future.result(WAIT)
    finally:
        gate.touch()


def test_a_callback_may_wait_for_a_call_that_takes_another(source, threes, tmp_path):
    results = []
    held = source.submit("hold", gate := tmp_path / "gate")
    held.add_done_callback(
        lambda _: results.append(threes.submit("run", abs, source.submit("inverse", -2)).result(WAIT))
    )
    gate.touch()
    eventually(lambda: results == [0.5], "the callback gets its result")


def test_a_swift_actor_takes_the_results_of_another_pool(client):
    serving = Serving({"addEach": 2}, batch_wait=WAIT)
    with (
        client.actor_pool(isthmus.swift("Counter"), 0, size=1, serving=Serving({"addEach": 2})) as first,
        client.actor_pool(isthmus.swift("Counter"), 0, size=1, serving=serving) as second,
    ):
        futures = [second.submit("addEach", first.submit("addEach", 1)) for _ in range(2)]
        assert max(client.gather(futures, WAIT)) == 3
        assert futures[0].task_id == futures[1].task_id
