"""Streams of generators and of Swift's sequences, with readers in both languages."""

from __future__ import annotations

import asyncio
import itertools
import threading
from concurrent.futures import CancelledError

import numpy as np
import pytest
import stream_tasks as tasks
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually

import isthmus
from isthmus import swift
from isthmus._services.handle import Handle

#: More than a producer may be ahead.
MANY = 5_000


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        yield client


class Listing(Handle):
    _service = "streams"


def streams_of(client):
    listing = Listing(client, "all")
    listing.name = ""
    return listing._ask("list")


async def collected(stream):
    return [item async for item in stream]


@pytest.mark.parametrize("function", [tasks.numbers, tasks.async_numbers, swift("numbers")])
@pytest.mark.parametrize("count", [0, MANY])
def test_all_items_arrive_in_order(client, function, count):
    assert list(client.stream(function, count)) == list(range(count))
    assert asyncio.run(collected(client.stream(function, count))) == list(range(count))


def test_a_stream_is_a_task(client):
    @isthmus.task(name="letters")
    def letters(word, *, times):
        print("spelling")
        yield from word * times
        return len(word)

    stream = client.options(mode="asyncio").stream(letters, client.submit(str.upper, "ab"), times=2)
    assert "".join(stream) == "ABAB"
    assert (stream.future.result(), stream.future.output.stdout) == (2, "spelling\n")
    assert list(stream) == []


def test_the_task_of_a_short_stream_ends_without_its_reader(client):
    stream = client.stream(tasks.numbers, 3)
    assert stream.future.result(DEADLINE_SECONDS) == "done"
    assert list(stream) == [0, 1, 2]


def test_an_item_is_encoded_when_it_is_yielded(client):
    def growing():
        items = []
        for number in range(100):
            items.append(number)
            yield items

    assert [len(items) for items in client.stream(growing)] == list(range(1, 101))


@pytest.mark.parametrize("function", [tasks.then_error, tasks.async_then_error, swift("numbersThenError")])
def test_an_exception_comes_after_the_items_before_it(client, function):
    stream = client.stream(function, MANY)
    assert list(itertools.islice(stream, MANY)) == list(range(MANY))
    with pytest.raises((KeyError, isthmus.RemoteError), match="no more"):
        next(stream)
    assert list(stream) == []


@pytest.mark.parametrize("function", [tasks.then_sleep, tasks.async_then_sleep, swift("numbersThenSleep")])
def test_items_do_not_wait_for_the_next_one_and_break_stops_the_task(client, function, tmp_path):
    marker = tmp_path / "stopped"
    for number in client.stream(function, 300, str(marker)):
        if number == 299:
            break
    eventually(marker.exists, "the generator has cleaned up")
    eventually(lambda: not streams_of(client), "the scheduler has forgotten the stream")


@pytest.mark.parametrize("function", [tasks.endless, tasks.async_endless])
@pytest.mark.parametrize(("size", "ahead"), [(0, 1_024), (300_000, 4), (2_000_000, 2)])
def test_the_producer_waits_for_its_reader(client, function, size, ahead, tmp_path):
    marker = tmp_path / "count"
    eventually(lambda: not streams_of(client), "the streams of other tests have gone")
    with client.stream(function, size, str(marker)) as stream:
        eventually(lambda: any(one["ahead"] >= ahead for one in streams_of(client)), "the producer is ahead")
        # It runs in the slot that the producer lends.
        assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    eventually(marker.exists, "the generator has cleaned up")
    assert ahead <= int(marker.read_text()) <= ahead * 1.25
    assert list(stream) == []


def test_streams_take_turns_on_one_slot(client):
    streams = [client.stream(function, MANY) for function in (tasks.numbers, swift("numbers"), tasks.doubled)]
    assert list(zip(*streams, strict=True)) == [(number, number, 2 * number) for number in range(MANY)]


def test_large_items_keep_their_place_and_are_freed(client):
    sizes = [10, 100 << 20, 200_000, 2 << 20, 3 << 20, 1, 2 << 20]
    for number, array in enumerate(client.stream(tasks.arrays, sizes)):
        assert (array.size, array[0], array[-1]) == (sizes[number], number, number)
        array[0] = 0
    assert number == len(sizes) - 1
    blocks = asyncio.run(collected(client.stream(swift("blocks"), sizes[2:])))
    assert blocks == [bytes([number]) * size for number, size in enumerate(sizes[2:])]
    eventually(lambda: not client.batches(), "the cluster has dropped them")


@pytest.mark.timing
def test_a_timeout_ends_the_stream_after_its_items(client, tmp_path):
    # The imports of an executor's first stream must not use up the timeout.
    assert list(client.stream(iter, [0])) == [0]
    client.submit(callable, tasks.then_sleep).result()
    stream = client.options(timeout=0.5).stream(tasks.then_sleep, 3, str(tmp_path / "stopped"))
    assert [next(stream) for _ in range(3)] == [0, 1, 2]
    with pytest.raises(isthmus.TaskTimeout):
        next(stream)


def test_a_reader_can_give_up_one_wait_or_be_stopped_by_another_thread(client, tmp_path):
    stream = client.stream(tasks.then_sleep, 0, str(tmp_path / "stopped"))
    with pytest.raises(asyncio.TimeoutError):
        asyncio.run(asyncio.wait_for(anext(stream), 0.01))
    assert not stream.future.done()
    threading.Timer(0.01, stream.close).start()
    assert list(stream) == []
    stream = client.stream(tasks.then_sleep, 0, str(tmp_path / "stopped"))
    stream.future.cancel(running=True)
    with pytest.raises(CancelledError):
        next(stream)


def test_a_client_that_ends_stops_its_streams(client, tmp_path):
    marker = tmp_path / "count"
    with isthmus.Client(client.address) as other:
        stream = other.stream(tasks.endless, 0, str(marker))
        next(stream)
    assert marker.exists()
    with pytest.raises(RuntimeError, match="shut down before the stream had ended"):
        list(stream)


def test_a_retry_repeats_no_item(client):
    again = client.options(retries=1, backoff=0)
    assert list(again.options(idempotent=True).stream(tasks.fails_once, MANY)) == list(range(MANY))
    assert list(again.stream(tasks.fails_once, 1)) == [0]
    stream = again.stream(tasks.fails_once, 4)
    assert [next(stream), next(stream)] == [0, 1]
    with pytest.raises(isthmus.TaskLost, match=r"delivered 2 items.*idempotent=True"):
        next(stream)


@pytest.mark.parametrize(
    ("function", "first", "second", "words"),
    [
        (tasks.twice, [0, 1], [5, 1, 2], "after 2 items, because they differ"),
        (tasks.twice, [0, 1], [1, 0], "they differ"),
        (tasks.async_twice, [np.zeros(2)], [np.ones(2)], "after 1 items, because they differ"),
        (tasks.twice, [np.zeros(1 << 18), 1], [np.ones(1 << 18), 1], "they differ"),
        (tasks.twice, [0, 1], [0], "it has ended after 1 items"),
        (tasks.async_twice, [0, 1], [], "it has ended after 0 items"),
        (tasks.twice, [*range(3000), np.ones(1 << 18), {"a": np.nan}], None, None),
        (swift("twice"), [{"a": "0"}, {}], [{"a": "5"}, {}, {}], "after 2 items, because they differ"),
        (swift("twice"), [{"a": "0"}, {}], [{}, {"a": "0"}], "they differ"),
        (swift("twice"), [{"a": "0" * (2 << 20)}, {}], [{"a": "1" * (2 << 20)}, {}], "they differ"),
        (swift("twice"), [{}, {}], [{}], "it has ended after 1 items"),
        (swift("twice"), [*[dict.fromkeys("abcdefgh", "")] * 300, {"a": "0" * (2 << 20)}], None, None),
    ],
)
def test_a_resumed_stream_fails_if_it_does_not_repeat_itself(client, function, first, second, words):
    second = first if second is None else second
    stream = client.options(retries=1, backoff=0, idempotent=True).stream(function, first, second)
    if words is None:
        assert len(list(stream)) == len(first)
    else:
        with pytest.raises(isthmus.IsthmusError, match=words):
            list(stream)


@pytest.mark.parametrize(
    ("function", "argument", "error", "words"),
    [
        (sorted, "ab", TypeError, "sorted returned list, but a stream needs a generator"),
        (asyncio.sleep, 0, TypeError, "sleep returned NoneType"),
        (
            lambda _: (threading.Lock() for _ in "a"),
            0,
            isthmus.NotSerializable,
            "item 1 of the stream, a lock",
        ),
        (tasks.numbers, threading.Lock(), isthmus.NotSerializable, "lock"),
    ],
)
def test_what_is_no_stream_is_named(client, function, argument, error, words):
    with pytest.raises(error, match=words):
        list(client.stream(function, argument))


def test_what_cannot_work_is_refused(client):
    with pytest.raises(TypeError, match="generator function and its arguments"):
        client.stream(tasks.numbers(3))
    with pytest.raises(ValueError, match="not cached"):
        client.options(cache=True).stream(tasks.numbers, 3)
    with (
        client.detached(discard_results=True) as detached,
        pytest.raises(ValueError, match="needs its reader"),
    ):
        detached.stream(tasks.numbers, 3)
    with pytest.raises(isthmus.IsthmusError, match="call it with stream"):
        client.submit(swift("numbers"), 3).result()


def test_the_wrong_method_points_to_the_right_one(client):
    with pytest.raises(isthmus.NotSerializable, match="call it with stream instead of submit"):
        client.submit(tasks.numbers, 3).result()
    with pytest.raises(isthmus.IsthmusError, match="add1 returns one value, and yields no stream"):
        next(client.stream(swift("add1"), 1))


def test_swift_reads_streams(client, tmp_path):
    def read(name, *arguments, most=-1):
        source = None if name.startswith(("numbers", "blocks")) else f"from stream_tasks import {name}"
        return client.submit(swift("readStream"), name, source, list(arguments), most).result(
            DEADLINE_SECONDS
        )

    assert read("numbers", MANY) == read("async_numbers", MANY) == list(range(MANY))
    for name in ("numbersThenError", "then_error"):
        *items, error = read(name, 3)
        assert (items, "no more" in error) == ([0, 1, 2], True)
    for name in ("numbersThenSleep", "then_sleep"):
        assert read(name, 3, str(tmp_path / name), most=3) == [0, 1, 2]
        eventually((tmp_path / name).exists, "the producer has cleaned up")
    assert read("blocks", [1, 2 << 20]) == [b"\0", b"\1" * (2 << 20)]
    small, large = read("arrays", [1, 2 << 20])
    assert (small.tolist(), np.all(large == 1), large.size) == ([0], True, 2 << 20)


@pytest.mark.parametrize("mode", ["asyncio", "thread"])
@pytest.mark.long_cases("thread")
def test_many_streams_share_an_executor(client, mode, tmp_path):
    view = client.options(mode=mode, concurrency=20)
    functions = [tasks.with_process] * 10 + [tasks.numbers, tasks.async_numbers] * 2
    abandoned = view.stream(tasks.endless, 0, str(tmp_path / "count"))
    streams = [view.stream(function, 2_000) for function in functions]
    next(abandoned)
    abandoned.close()
    for number, row in enumerate(zip(*streams, strict=True)):
        assert row == (row[0],) * 10 + (number,) * 4
    eventually((tmp_path / "count").exists, "the generator has cleaned up")


def test_methods_of_actors(client):
    swift_actor, python_actor = client.actor(swift("Dispenser")), client.actor(tasks.Dispenser)
    assert list(swift_actor.take.stream(2)) == list(python_actor.take.stream(2)) == [1, 2]
    for actor in (swift_actor, python_actor):
        assert client.submit(swift("takeFrom"), actor, 2).result(DEADLINE_SECONDS) == [3, 4]
        assert next(actor.take.stream(10**9)) == 5
        assert len(list(actor.take.stream(1))) == 1
