"""The awaitable forms. Most waits here can only end if the event loop runs meanwhile."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import itertools
import threading
import uuid
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import pytest
from client_support import eventually

import isthmus
from isthmus import Client
from isthmus._base import limits
from isthmus._services import limits as service_limits


def in_loop(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def run(**fixtures: Any) -> None:
        asyncio.run(asyncio.wait_for(test(**fixtures), 100))

    return run


async def given_up(wait: Awaitable[Any]) -> None:
    with pytest.raises(asyncio.TimeoutError):
        await asyncio.wait_for(wait, 0.05)


@pytest.fixture
def gate(cluster: Client) -> isthmus.Event:
    return cluster.event(uuid.uuid4().hex)


@in_loop
async def test_the_end_of_a_block_waits_for_its_tasks(cluster: Client, gate: isthmus.Event) -> None:
    async with await Client.open_async(cluster.address) as client:
        assert isthmus.get_client() is client
        future = client.submit(gate.wait)
        opening = asyncio.create_task(gate.set_async())
    assert (future.result(0), client.is_open) == (True, False)
    await opening


@pytest.mark.parametrize("at_end", [False, True])
@in_loop
async def test_a_cancelled_block_ends_its_tasks(at_end: bool) -> None:
    client = await Client.open_async(slots=1)
    future = client.submit(client.event("never").wait)

    async def block() -> None:
        async with client:
            if not at_end:
                await asyncio.Event().wait()

    running = asyncio.create_task(block())
    await asyncio.sleep(0)
    await given_up(running)
    assert future.cancelled()
    assert not client.is_open


@in_loop
async def test_watching_takes_no_thread_and_cancels_nothing(cluster: Client, gate: isthmus.Event) -> None:
    first = cluster.submit(gate.wait)
    futures = [cluster.submit(max, first, number) for number in range(2, 200)]
    completed = isthmus.as_completed_async(futures)
    threads = set(threading.enumerate())
    for wait in (isthmus.wait_async(futures), cluster.gather_async(futures), anext(completed)):
        await given_up(wait)
        assert set(threading.enumerate()) <= threads
    with pytest.raises(concurrent.futures.TimeoutError) as raised:
        await cluster.gather_async(futures, timedelta(milliseconds=1))
    assert raised.type is concurrent.futures.TimeoutError
    failed = cluster.submit(divmod, 1, 0)
    for rule in (isthmus.FIRST_EXCEPTION, isthmus.FIRST_COMPLETED):
        assert await isthmus.wait_async([first, failed], return_when=rule) == ({failed}, {first})
    with pytest.raises(ZeroDivisionError):
        await cluster.gather_async([first, failed])
    await gate.set_async()
    assert sorted([await future async for future in completed]) == list(range(2, 200))
    large = cluster.submit(bytes, 20 << 20)
    assert await cluster.gather_async({"a": (first, large)}) == {"a": (True, bytes(20 << 20))}
    put = cluster.topic("nobody").publish(1)
    assert await cluster.gather_async([put, put]) == [0, 0]


def test_tasks_that_await_lend_their_slots(cluster: Client) -> None:
    async def parent() -> int:
        client = isthmus.get_client()
        values = await client.gather_async(client.submit(abs, -number) for number in range(4))
        return sum([value async for value in client.map_async(abs, values)])

    assert cluster.gather([cluster.submit(parent) for _ in range(3)], 100) == [6, 6, 6]


@in_loop
async def test_a_map_keeps_the_result_of_a_cancelled_wait(cluster: Client, gate: isthmus.Event) -> None:
    results = cluster.map_async(lambda number: gate.wait() and 6 // number, [1, 2, 3, 0])
    await given_up(anext(results))
    await gate.set_async()
    assert [await anext(results) for _ in range(3)] == [6, 3, 2]
    with pytest.raises(ZeroDivisionError):
        await anext(results)
    assert [value async for value in results] == []


@in_loop
async def test_an_endless_map_can_be_left(cluster: Client, gate: isthmus.Event) -> None:
    async for value in cluster.map_async(abs, itertools.count()):
        if value == 100:
            break
    eventually(lambda: not cluster._engine.feeds, "the dropped map ends")
    results = cluster.map_async(lambda _: gate.wait(), itertools.count(), buffersize=1)
    await given_up(anext(results))
    await results.aclose()
    eventually(lambda: not cluster._engine.feeds, "the closed map ends")
    gate.set()


@in_loop
async def test_graphs_and_gangs_end_with_their_coroutine(cluster: Client, gate: isthmus.Event) -> None:
    assert await cluster.get_async({"a": -1, "b": (abs, "a")}, "b") == 1
    assert await cluster.gang_async(lambda rank: rank.index, size=2) == [0, 1]
    begun = cluster.counter(gate.name)

    def work(_: object) -> None:
        begun.add()
        gate.wait()

    for count, wait in enumerate(
        [cluster.get_async({"a": (work, 1)}, "a"), cluster.gang_async(work, size=1)]
    ):
        running = asyncio.create_task(wait)
        await begun.wait_async(count + 1)
        await given_up(running)
        eventually(lambda: not cluster._engine.table, "its tasks end")


@in_loop
async def test_puts_wait_for_a_consumer_in_their_loop(
    cluster: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service_limits, "WINDOW_CALLS_MAX", 8)
    queue = await cluster.queue_async("narrow", max_messages=2)
    puts = [asyncio.create_task(queue.put_async(number)) for number in range(50)]
    many = asyncio.create_task(queue.put_many_async(range(50, 100)))
    await asyncio.sleep(0)
    await given_up(puts.pop(40))
    consumer = queue.consume()
    for number in range(100):
        message = await anext(consumer)
        assert message.value == number
        await message.ack()
    await consumer.aclose()
    assert (len(set(await asyncio.gather(*puts))), await many) == (49, 50)


@in_loop
async def test_requests(cluster: Client) -> None:
    counter, queue = cluster.counter("sum"), cluster.queue("asked")
    assert await asyncio.gather(*(counter.add_async() for _ in range(200))) == list(range(1, 201))
    await queue.put_async("x")
    threads = threading.active_count()
    assert {one.ready for one in await asyncio.gather(*(queue.status_async() for _ in range(200)))} == {1}
    assert threading.active_count() <= threads + limits.AWAIT_THREADS_MAX
    for _ in range(2):
        await (await cluster.lock("door").acquire_async(0)).release_async()
    async with await cluster.topic("news").subscribe_async() as news:
        assert (await cluster.topic("news").publish_async("hi"), await anext(news)) == (1, "hi")
    schedule = await cluster.schedule_async("daily", timedelta(days=1), print)
    assert ((await schedule.status_async()).every, await schedule.remove_async()) == (86_400, True)
    async with await cluster.detached_async("later") as batch:
        batch.submit(abs, -3)
    assert await cluster.gather_async(await cluster.attach_async("later")) == [3]
    with pytest.raises(isthmus.UnknownBatch):
        await cluster.forget_async("never")
    async with await cluster.actor_async(dict, {1: 2}, name="table") as actor:
        assert await cluster.get_actor_async("table") == actor
        assert [value async for value in actor.get.map_async([1, 3])] == [2, None]
    assert await cluster.actors_async() == []
