"""Locks, semaphores, events and counters."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster import eventually
from service_support import PATIENCE, fresh

import isthmus


def test_a_lock_has_one_holder_and_growing_tokens(cluster):
    name = fresh()
    lock = cluster.lock(name)
    with lock as first:
        with pytest.raises(TimeoutError, match=name):
            lock.acquire(timeout=0)
        with pytest.raises(TimeoutError), cluster.lock(name, timeout=0.01):
            pytest.fail("it has two holders")
    second = lock.acquire(timeout=0)
    assert second.token > first.token
    second.release()
    with pytest.raises(isthmus.NotHeld):
        second.release()
    with lock as third:
        third.release()


def test_threads_take_turns(cluster):
    lock, counter = cluster.lock(fresh()), cluster.counter(fresh())

    def increase(_):
        with lock as held:
            counter.set(counter.get() + 1)
            return held.token

    with ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(increase, range(40)))) == 40
    assert counter.get() == 40


def test_a_semaphore_has_as_many_holders_as_its_limit(cluster):
    semaphore = cluster.semaphore(fresh(), 2, timeout=0)
    with semaphore as outer:
        with semaphore, pytest.raises(TimeoutError):
            semaphore.acquire()
        semaphore.acquire().release()
        outer.release()


def test_a_lock_is_free_when_its_client_has_ended(cluster):
    name = fresh()
    with isthmus.Client(cluster.address) as other:
        held = other.lock(name).acquire()
    cluster.lock(name).acquire(PATIENCE).release()
    with pytest.raises(isthmus.ClusterError, match="shut down"):
        held.release()


@pytest.mark.parametrize("has_succeeded", [False, True])
def test_a_cancelled_coroutine_does_not_keep_the_lock(cluster, has_succeeded):
    lock = cluster.lock(fresh())

    async def enter():
        async with lock:
            pytest.fail("it was cancelled")

    async def main():
        held = await lock.acquire_async()
        waiting = asyncio.create_task(enter())
        await asyncio.sleep(0)
        if has_succeeded:
            held.release()
            eventually(lambda: lock._ask("list")[0]["holders"], "the coroutine has its turn")
        waiting.cancel()
        await asyncio.wait([waiting])
        if not has_succeeded:
            held.release()
        async with cluster.lock(lock.name, timeout=PATIENCE) as last:
            assert last.token > held.token

    asyncio.run(main())


def test_a_counter(cluster):
    counter = cluster.counter(fresh())
    assert (counter.get(), counter.add(), counter.add(-3), counter.set(5)) == (0, 1, -2, -2)
    assert counter.wait(4, timeout=0) == 5
    with pytest.raises(TimeoutError, match="did not reach 6"):
        counter.wait(6, timeout=0.01)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(counter.wait, 7)
        counter.add(2)
        assert waiting.result(PATIENCE) == 7
    assert asyncio.run(counter.wait_async(7)) == 7


def test_an_event(cluster):
    event = cluster.event(fresh())
    assert not event.is_set()
    assert not event.wait(0.01)

    async def main():
        asyncio.get_running_loop().call_soon(event.set)
        return await event.wait_async()

    assert asyncio.run(main())
    assert event.is_set()
    assert event.wait(0)
    event.clear()
    assert not event.wait(0)


def test_the_lock_of_a_task_that_has_returned_is_free_at_once(cluster):
    lock = cluster.lock("never released")

    def take(*_after):
        return lock.acquire(timeout=0).token

    chain = [cluster.submit(take)]
    for _ in range(100):
        chain.append(cluster.submit(take, chain[-1]))
    chain[-1].result(30)
    for _ in range(30):
        cluster.submit(take).result(30)
        lock.acquire(timeout=0).release()
