"""The operations of a cache, on each level, over a line to the worker and through the scheduler."""

from __future__ import annotations

import asyncio
import gc
import os
import pickle
import platform
import random
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from decimal import Decimal
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from client_support import eventually

import isthmus
from isthmus._services.cache import line, units

ORDERED = ["strong", "sequential", "weak"]
LEVELS = [*ORDERED, "eventual"]


@pytest.fixture(params=["line", "relay"])
def make(request, cluster, monkeypatch):
    if request.param == "relay":
        monkeypatch.setattr(platform, "node", lambda: "another machine")
    made = []

    def make(**settings):
        made.append(cluster.cache(uuid.uuid4().hex, **settings))
        assert bool(made[-1]._link.memory.nodes) == (request.param == "line")
        return made[-1]

    yield make
    for cache in made:
        cache.destroy()


@pytest.mark.parametrize("level", [*ORDERED, "eventual"])
def test_the_time_left_is_read_and_renewed(make, level):
    cache = make(consistency=level)
    assert (cache.ttl("a"), cache.touch("a", 60), "a" in cache) == (0, False, False)
    for value in (7, bytes(range(256)) * 20, bytes(range(256)) * 5000):
        cache.put("a", value, ttl=1000)
        assert 500 < cache.ttl("a") <= 1000
        assert cache.touch("a", timedelta(hours=1))
        assert 3000 < asyncio.run(cache.ttl_async("a")) <= 3600
        assert asyncio.run(cache.touch_async("a", None))
        assert (cache.ttl("a"), cache["a"]) == (None, value)
    cache.touch("a", 0.01)
    eventually(lambda: cache.get("a") is None, "it expires")


def test_a_task_does_not_wait_for_a_node_that_is_refused_for_its_user(cluster, monkeypatch):
    cache, tries = cluster.cache(uuid.uuid4().hex), []
    cache.put("a", 1)
    own = cache._link.memory.nodes[0]

    def refuse(node):
        tries.append(node)
        raise PermissionError("the node belongs to the user 65534")

    monkeypatch.setenv("ISTHMUS_CACHE_NODE", str(own))
    monkeypatch.setattr(line, "take_line", refuse)
    monkeypatch.setattr(line, "Line", refuse)
    assert cache.get("b", 2) == 2
    assert tries.count(own) == 1
    cache.destroy()


@pytest.mark.parametrize("level", LEVELS)
def test_it_behaves_like_a_dict(make, level):
    cache, model, dice = make(consistency=level), {}, random.Random(1)
    for turn in range(400):
        key, draw = dice.choice(["", "a", "ab", "b", "zwölf", "<b>\n"]), dice.random()
        if draw < 0.3:
            cache[key] = model[key] = [turn]
        elif draw < 0.4:
            assert cache.delete(key) == (model.pop(key, None) is not None)
        elif draw < 0.42:
            cache.clear()
            model.clear()
        elif draw < 0.5:
            assert cache.keys(key) == sorted(name for name in model if name.startswith(key))
            assert (len(cache), key in cache, list(cache)) == (len(model), key in model, sorted(model))
        else:
            assert cache.get(key, "none") == model.get(key, "none")
    for missing in (cache.__getitem__, cache.__delitem__):
        with pytest.raises(KeyError):
            missing("never")


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_many_at_once(make, level):
    cache, values = make(consistency=level), {f"k{number}": number for number in range(3000)}
    cache.put_many(values)
    assert cache.get_many(["missing", *values]) == values
    assert cache.delete_many(["missing", "k1", "k1", "k2"]) == 2
    assert len(cache) == 2998


@pytest.mark.parametrize("codec", [None, "pickle"])
def test_values_keep_their_types(make, codec):
    cache = make(codec=codec)
    plain = [None, True, 0, -1, 2**64, 2.5, "", "é", b"", (1, 2), {1}, {"a": [None]}, Decimal("1.10")]
    for value in [*plain, "x" * 300_000, bytes(5 << 20), {"text": "y" * (2 << 20)}]:
        cache["key"] = value
        for found in (cache["key"], cache["key"]):
            assert (found, type(found)) == (value, type(value))


@pytest.mark.parametrize("size", [3, 20_000, 700_000])
def test_arrays_are_writable_and_a_change_stays_with_its_reader(make, size):
    cache, array = make(), np.arange(2.0 * size).reshape(2, size)
    frame = pd.DataFrame({"x": array[0]})
    cache.put_many({"array": array, "strided": array.T, "nested": (array,), "frame": frame, "list": [1]})
    for _ in range(3):
        for found, expected in [
            (cache["array"], array),
            (cache["strided"], array.T),
            (cache["nested"][0], array),
        ]:
            assert found.flags.aligned
            assert np.array_equal(found, expected)
            found[...] += 1
        assert cache["frame"].equals(frame)
        cache["list"].append(2)
        assert cache["list"] == [1]


def test_a_large_array_is_shared_memory(cluster):
    cache = cluster.cache("shared")
    cache["array"] = np.ones(1 << 20)

    def file_of(cache):
        array = cache["array"]
        with open("/proc/self/maps") as maps:
            for fields in map(str.split, maps):
                start, end = (int(bound, 16) for bound in fields[0].split("-"))
                if start <= array.ctypes.data < end:
                    return fields[4:6]
        return None

    assert file_of(cache) == cluster.submit(file_of, cache).result()
    assert "memfd" in file_of(cache)[1]
    cache.destroy()


@pytest.mark.parametrize("level", LEVELS)
def test_an_entry_expires(make, level):
    cache, start = make(consistency=level), time.monotonic()
    cache.put_many({"read": 1, "unread": 2}, ttl=0.3)
    cache.put("later", 3, ttl=timedelta(hours=1))
    eventually(lambda: cache.get("read") is None, "it expires")
    assert time.monotonic() - start >= 0.3
    eventually(lambda: cache.keys() == ["later"], "the other one expires")


@pytest.mark.parametrize("level", ORDERED)
def test_changes_in_one_step_lose_nothing(make, level):
    cache = make(consistency=level)

    def change(_):
        cache.increment("count", 3)
        while not cache.compare_and_set("list", old := cache.get("list"), [*(old or []), 0]):
            pass

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(change, range(60)))
    assert (cache.increment("count", -200), len(cache["list"])) == (-20, 60)


def test_compare_and_set_compares_values_and_not_bytes(make):
    cache = make()
    assert not cache.compare_and_set("key", 1, 2)
    assert cache.compare_and_set("key", None, {"a": 1, "b": 2.0})
    assert cache.compare_and_set("key", {"b": 2, "a": 1}, np.arange(3))
    assert not cache.compare_and_set("key", np.arange(4), 0)
    assert cache.compare_and_set("key", np.arange(3), "done")
    assert cache["key"] == "done"


def test_increment_takes_every_integer_of_64_bits_and_nothing_else(make):
    cache = make()
    for start in (0, 127, 128, 70_000, 2**40, -1, -33, -200, -70_000, -(2**63), 2**63 - 2):
        cache["n"] = start
        assert cache.increment("n") == cache["n"] == start + 1
    with pytest.raises(OverflowError, match="exceeds 64 bits"):
        cache.increment("n")
    for value in (1.0, "1", True, None, 2**63):
        cache["n"] = value
        with pytest.raises(TypeError, match="not an integer"):
            cache.increment("n")
        assert cache["n"] == value


def test_an_increment_keeps_the_time_to_live(make):
    cache = make()
    cache.increment("window", ttl=0.2)
    eventually(lambda: cache.increment("window", ttl=60) == 1, "the window ends")


def test_an_eventual_cache_refuses_what_needs_an_order(make):
    cache = make(consistency="eventual")
    for name, arguments in {"increment": (), "compare_and_set": (1, 2), "get_or_compute": (list,)}.items():
        with pytest.raises(isthmus.ServiceError, match=f"{name} needs one order.*is eventual"):
            getattr(cache, name)("key", *arguments)


def test_one_task_computes_and_the_others_wait_without_their_slots(cluster):
    cache, runs = cluster.cache("computed"), cluster.counter("computations")

    def load():
        runs.add()
        # It needs a slot, while the other tasks wait.
        return isthmus.current().submit(pow, 2, 10).result()

    futures = [cluster.submit(lambda: cache.get_or_compute("model", load)) for _ in range(4)]
    assert [future.result(60) for future in futures] == [1024] * 4
    assert runs.get() == 1
    cache.destroy()


@pytest.mark.parametrize("level", ORDERED)
def test_a_computed_value_does_not_undo_a_write_that_was_confirmed_meanwhile(make, level):
    cache = make(consistency=level)
    writes = [
        (12, lambda: cache.put("k", 12)),
        (1, lambda: cache.increment("k")),
        (12, lambda: cache.compare_and_set("k", None, 12)),
        (None, lambda: cache.delete("k")),
        (None, lambda: (cache.put("k", 12), cache.delete_many(["k"]))),
        (None, cache.clear),
        (None, cache.destroy),
        (10, lambda: cache.compare_and_set("k", 11, 12)),
        (10, lambda: (cache.put("another", 12), cache.delete("another"))),
    ]
    for left, write in writes:

        def compute(write=write):
            write()
            return 10

        assert (cache.get_or_compute("k", compute), cache.get("k")) == (10, left)
        cache.delete("k")
        assert (asyncio.run(cache.get_or_compute_async("k", compute)), cache.get("k")) == (10, left)
        cache.delete("k")


def test_a_caller_that_waits_for_an_outdated_computation_computes_again(make):
    cache, later = make(), []
    with ThreadPoolExecutor(1) as threads:

        def compute():
            cache.delete("k")
            later.append(threads.submit(cache.get_or_compute, "k", lambda: 12))
            return 10

        assert (cache.get_or_compute("k", compute), later[0].result(60), cache["k"]) == (10, 12, 12)


def test_a_computation_that_asks_for_its_own_key_fails(make):
    cache = make()
    with pytest.raises(isthmus.ServiceError, match="asks for its own value"):
        cache.get_or_compute("a", lambda: cache.get_or_compute("a", list))
    assert cache.get_or_compute("a", lambda: cache.get_or_compute("b", list)) == []


def test_ended_clusters_leave_no_descriptors():
    def read_in_a_new_cluster():
        with isthmus.Client(slots=1) as client:
            cache = client.cache("c")
            assert (cache.increment("key", np.int64(2)), cache["key"]) == (2, 2)
        gc.collect()
        links = [os.path.realpath(path) for path in Path("/proc/self/fd").iterdir()]
        return sum("isthmus-counters" in link for link in links)

    counts = [read_in_a_new_cluster() for _ in range(3)]
    assert 0 < counts[2] <= counts[0]


def test_after_a_failed_computation_the_next_caller_computes(make):
    cache = make()
    with pytest.raises(ZeroDivisionError):
        cache.get_or_compute("key", lambda: 1 / 0)
    assert cache.get_or_compute("key", lambda: None) is None
    assert cache.get_or_compute("key", lambda: 1 / 0) is None


def test_coroutines(make):
    cache, runs = make(), []

    async def compute():
        runs.append(1)
        return await cache.increment_async("n", 0)

    async def main():
        await asyncio.gather(*(cache.increment_async("n") for _ in range(300)))
        assert (
            await asyncio.gather(*(cache.get_or_compute_async("c", compute) for _ in range(50))) == [300] * 50
        )
        await cache.put_async("big", bytes(6 << 20))
        await cache.put_many_async({"a": 1, "b": 2})
        assert await cache.get_async("big") == bytes(6 << 20)
        assert await cache.compare_and_set_async("a", 1, 3)
        assert await cache.get_many_async(["a", "b"]) == {"a": 3, "b": 2}
        assert await cache.delete_async("a")
        assert await cache.delete_many_async(["a", "b"]) == 1
        assert await cache.keys_async() == ["big", "c", "n"]
        waiting = asyncio.ensure_future(cache.get_async("big"))
        await asyncio.sleep(0)
        waiting.cancel()
        await cache.clear_async()
        assert await cache.get_async("n", "none") == "none"

    asyncio.run(main())
    assert runs == [1]


@pytest.mark.parametrize("level", LEVELS)
def test_a_near_copy_ends_with_another_process_s_write(cluster, level):
    cache = cluster.cache(f"near-{level}", consistency=level)
    for turn in range(20):
        cluster.submit(cache.put, "key", turn).result()
        assert [cache["key"] for _ in range(5)] == [turn] * 5
    assert cache._link.memory.hits > 0
    cache.destroy()


def test_the_least_recently_used_entries_are_evicted(make):
    cache = make(max_bytes="100KB")
    cache["favourite"] = bytes(1000)
    for number in range(300):
        cache[f"k{number}"] = bytes(1000)
        assert "favourite" in cache
    kept = {key for key in cache if key != "favourite"}
    assert 70 < len(kept) < 100
    assert kept == {f"k{number}" for number in range(300 - len(kept), 300)}
    with pytest.raises(isthmus.MessageTooLarge, match=r"at most 100000 bytes\. Raise its max_bytes"):
        cache["favourite"] = bytes(100_000)
    assert cache["favourite"] == bytes(1000)


def test_settings_are_shared_and_a_destroyed_cache_begins_anew(cluster):
    first = cluster.cache("settings", consistency="weak", max_staleness=5)
    first.put_many({str(number): bytes(1000) for number in range(100)})
    second = cluster.cache("settings", max_bytes="20KB")
    assert second.consistency == "weak"
    eventually(lambda: len(first) < 20, "the cache shrinks")
    with pytest.raises(isthmus.ServiceError, match="has the consistency weak, not strong"):
        cluster.cache("settings", consistency="strong")
    second.destroy()
    eventually(lambda: cluster.submit(len, first).result() == 0, "a task makes it again")
    assert (len(second), cluster.cache("settings").consistency) == (0, "weak")
    first.destroy()


@pytest.mark.parametrize(
    ("settings", "error", "text"),
    [
        ({"consistency": "Strong"}, ValueError, "one of strong, sequential"),
        ({"replicas": 0}, ValueError, "replicas is between 1"),
        ({"replicas": "every"}, ValueError, '"all"'),
        ({"max_bytes": "much"}, ValueError, "2GiB"),
        ({"max_bytes": 100}, isthmus.ServiceError, "max_bytes must be a whole number from 16384"),
        ({"max_staleness": 1}, isthmus.ServiceError, "for weak caches"),
        ({"timeout": 0}, ValueError, "above 0"),
        ({"codec": "json"}, ValueError, "codec"),
    ],
)
def test_wrong_settings(cluster, settings, error, text):
    with pytest.raises(error, match=text):
        cluster.cache("wrong", **settings)


def test_wrong_arguments_write_nothing(make):
    cache = make()
    for error, text, call in [
        (TypeError, "is a string, not int", lambda: cache.get(1)),
        (TypeError, "is a string, not list", lambda: cache.get([])),
        (ValueError, "at most 1024", lambda: cache.put("é" * 513, 1)),
        (ValueError, "ttl is above 0", lambda: cache.put("a", 1, ttl=0)),
        (TypeError, "one string", lambda: cache.get_many("abc")),
        (TypeError, "needs a function", lambda: cache.get_or_compute("a", 1)),
        (isthmus.NotSerializable, "lock", lambda: cache.put_many({"a": 1, "b": threading.Lock()})),
        (isthmus.MessageTooLarge, "Nothing was sent", lambda: cache.put("a", np.empty(3 << 30, "u1"))),
    ]:
        with pytest.raises(error, match=text):
            call()
    assert len(cache) == 0


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_has_requests_of_its_own(cluster):
    cache = cluster.cache("forked")
    cache.increment("n")
    child = os.fork()
    try:
        for _ in range(200):
            cache.increment("n")
    finally:
        if child == 0:
            os._exit(0)
    os.waitpid(child, 0)
    assert pickle.loads(pickle.dumps(cache))["n"] == 401
    cache.destroy()


def test_a_reply_is_read_however_it_is_cut():
    large, tail = units.encode_items([(b"a", [b"12", b"345"]), (b"b", b"6")])
    message = bytes([2, 0]) + bytes(56) + tail
    stream = b"".join(large) + len(message).to_bytes(8, "little") + message
    for cut in range(1, len(stream)):
        reader = units.ReplyReader()
        assert reader.read(stream[:cut]) is None
        assert reader.read(stream[cut:]).items == [(b"a", b"12345"), (b"b", b"6")]
