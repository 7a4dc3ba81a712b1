"""Who owns a task, a lock, a stream and a program; see docs/concepts/failures.md."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import itertools
import uuid
from concurrent.futures import CancelledError
from concurrent.futures import TimeoutError as FutureTimeoutError
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually
from kit.redis_server import RedisServer
from owning_tasks import AsyncKeeper, Keeper, await_script, run_script

import isthmus
from isthmus._session.awaiting import blocked_on


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=RELEASE / "TestFunctions") as client:
        yield client
        client.cancel_all(running=True)


@pytest.fixture
def name():
    return uuid.uuid4().hex


async def give_up_on(future):
    for wrap in (lambda one: one, asyncio.wrap_future, asyncio.gather):
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(wrap(future), 0.01)


def test_watching_never_cancels_a_job(client, name):
    go = client.event(name)
    with client.detached(name) as batch:
        asyncio.run(give_up_on(batch.submit(go.wait)))
        with pytest.raises(FutureTimeoutError):
            next(batch.map(go.wait, [None], timeout=0.01))
        batch.submit(client.event("never").wait)
    job, mapped, endless = client.attach(name)
    asyncio.run(give_up_on(job))
    assert not job._done_callbacks
    assert endless.cancel(running=True)
    go.set()
    assert client.gather([job, mapped], timeout=DEADLINE_SECONDS) == [True, True]
    with pytest.raises(CancelledError):
        client.attach(name)[2].result(DEADLINE_SECONDS)


@pytest.mark.parametrize("other", ["coroutine", "thread", "leaves too"])
def test_a_task_goes_on_while_anyone_waits(client, name, other):
    future = client.submit(client.event(name).wait)

    async def main():
        waiting = asyncio.ensure_future(asyncio.to_thread(future.result) if other == "thread" else future)
        await asyncio.sleep(0)
        eventually(lambda: other != "thread" or id(future) in blocked_on, "the thread waits")
        await give_up_on(future)
        assert not future.done()
        (waiting.cancel if other == "leaves too" else client.event(name).set)()
        await asyncio.wait([waiting])

    asyncio.run(main())
    assert future.cancelled() if other == "leaves too" else future.result() is True


def check_keeping(client, keeper, name, **where):
    lock, queue = client.lock(name), client.queue(name, **where)
    queue.put_many([1, 2]).result()
    keeper.begin(name, **where).result(DEADLINE_SECONDS)
    with pytest.raises(TimeoutError):
        lock.acquire(0.1)
    client.topic(name, **where).publish(7).result()
    assert list(keeper.commit().result(DEADLINE_SECONDS)) == [1, 7]
    keeper.begin(name, **where).result(DEADLINE_SECONDS)
    keeper.close()
    lock.acquire(DEADLINE_SECONDS).release()
    message = queue.get(DEADLINE_SECONDS)
    assert (message.value, message.deliveries) == (2, 2)
    message.ack().result()


@pytest.mark.parametrize(
    ("kind", "concurrency"),
    [(Keeper, 1), (Keeper, 2), (AsyncKeeper, 2), (isthmus.swift("Keeper"), 1), (isthmus.swift("Keeper"), 2)],
)
def test_what_an_actor_acquires_is_the_actors(client, name, kind, concurrency):
    check_keeping(client, client.actor(kind, concurrency=concurrency), name)


def test_an_actor_keeps_what_it_has_from_redis(client, name, tmp_path):
    with RedisServer(tmp_path) as server, isthmus.Client(client.address) as own:
        check_keeping(own, own.actor(Keeper), name, broker=server.url)


@pytest.fixture(scope="module")
def actor(client):
    with client.actor(Keeper) as actor:
        yield actor


@pytest.mark.parametrize("error", [asyncio.CancelledError, BrokenPipeError])
def test_a_stream_stops_with_the_asyncio_task_that_loops_over_it(actor, error):
    stream = actor.words.stream()

    async def respond():
        async for _ in (f"data: {word}" async for word in stream):
            raise error

    with pytest.raises(error):
        asyncio.run(respond())
    assert actor.run("exit 3").result(DEADLINE_SECONDS) == 3
    with pytest.raises(CancelledError, match="looped over it"):
        list(stream)


def test_a_stream_is_read_on_after_a_break(actor):
    async def first(stream):
        async for word in stream:
            return word
        return None

    with actor.words.stream() as stream:
        assert [asyncio.run(first(stream)) for _ in range(2)] == [0, 1]
        assert list(itertools.islice(stream, 5_000))[-1] == 5_001


def test_a_stream_in_a_dropped_cycle_stops_in_an_idle_program(actor):
    gc.disable()
    try:
        response = [(f"data: {word}" for word in actor.words.stream())]
        response.append(response)
        assert next(response[0]) == "data: 0"
        del response
        assert actor.run("exit 3").result(DEADLINE_SECONDS) == 3
    finally:
        gc.enable()


def is_alive(process):
    with contextlib.suppress(OSError):
        return bool(Path(f"/proc/{process}/cmdline").read_bytes())
    return False


def started(submit, path):
    """The future of a script, and its processes: the shell, a child and a daemon."""
    path.touch()
    note = f"echo $! >> {path}"
    future = submit(f"echo $$ >> {path}; (setsid sleep 600 & {note}); sleep 600 & {note}; wait")
    eventually(lambda: len(path.read_text().split()) == 3, "the programs run")
    return future, path.read_text().split()


def check_stop(future, processes):
    eventually(lambda: all(map(is_alive, processes)), "the programs are there")
    future.cancel(running=True)
    eventually(lambda: not any(map(is_alive, processes)), "the programs have ended")


@pytest.mark.parametrize(
    ("function", "options"),
    [
        (run_script, {}),
        (await_script, {}),
        (run_script, {"mode": "thread", "concurrency": 4}),
        (await_script, {"mode": "asyncio", "concurrency": 4}),
        (isthmus.swift("runScript"), {}),
    ],
)
def test_programs_end_with_their_task_and_not_with_another(client, function, options, tmp_path):
    view = client.options(grace=600, **options)
    for task in [started(lambda script: view.submit(function, script), tmp_path / one) for one in "ab"]:
        check_stop(*task)


def test_a_call_that_times_out_spares_the_programs_of_earlier_calls(actor, tmp_path):
    server = actor.start("exec sleep 600")
    future, processes = started(actor.run.options(timeout=2), tmp_path / "ids")
    assert isinstance(future.exception(DEADLINE_SECONDS), TimeoutError)
    eventually(lambda: not any(map(is_alive, processes)), "the programs have ended")
    assert is_alive(server.result())
