"""The calls of a `map` share neither the objects that are bound in their function, nor their results."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache, partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from isthmus import Client, NotSerializable
from isthmus._base.limits import BOUND_BYTES_COPIED_MAX
from isthmus._map.bound import may_change_itself
from isthmus._map.pace import Pace

CALLS = 40


@pytest.fixture(autouse=True)
def long_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Chunks have several calls from the start, however slow the machine is."""
    monkeypatch.setattr(Pace, "next_length", lambda pace: pace.fixed or 20)


def counting_functions() -> dict[str, Callable[[int], Any]]:
    """Each returns how many calls it has had, and counts them in an object that is bound in it."""
    items: list[int] = []
    number = 0

    def append(seen: list[int], item: int) -> int:
        seen.append(item)
        return len(seen)

    def increment(array: Any, _: int) -> int:
        array += 1
        return int(array[0])

    @dataclass
    class Counter:
        seen: list[int] = field(default_factory=list)

        def __call__(self, item: int) -> int:
            return append(self.seen, item)

    def assigning(_: int) -> int:
        nonlocal number
        number += 1
        return number

    def recursive(item: int, *, is_inner: bool = False) -> int:
        return append(items, item) if is_inner else recursive(item, is_inner=True)

    async def coroutine(item: int) -> int:
        return append(items, item)

    return {
        "partial": partial(append, []),
        "keyword": partial(lambda item, seen: append(seen, item), seen=[]),
        "array": partial(increment, np.zeros(3)),
        "method": Counter().__call__,
        "built-in method": partial(lambda add, seen, item: add(item) or len(seen), items.append, items),
        "object": Counter(),
        "closure": lambda item: append(items, item),
        "nonlocal": assigning,
        "recursive": recursive,
        "default": lambda item, seen=[]: append(seen, item),
        "coroutine": coroutine,
    }


@pytest.mark.parametrize("kind", counting_functions())
def test_each_call_has_its_own_bound_objects(cluster: Client, kind: str) -> None:
    function = counting_functions()[kind]
    assert [cluster.submit(function, n).result() for n in range(4)] == [1] * 4
    assert list(cluster.map(function, range(CALLS))) == [1] * CALLS


@pytest.mark.parametrize("options", [{"retries": 1}, {"mode": "thread", "concurrency": 2}])
def test_calls_that_are_not_chunked_have_their_own_too(cluster: Client, options: dict[str, Any]) -> None:
    assert list(cluster.options(**options).map(counting_functions()["object"], range(12))) == [1] * 12


def test_a_cached_call_stores_its_own_result(cluster: Client, tmp_path: Path) -> None:
    view, function = cluster.options(cache=str(tmp_path)), counting_functions()["partial"]
    assert list(view.map(function, range(CALLS))) == [1] * CALLS
    hit = view.submit(function, 5)
    assert (hit.result(), hit.outcome and hit.outcome.detail) == (1, "cached")


@pytest.mark.parametrize("size", [1, 3])
def test_with_a_chunksize_each_chunk_has_its_own(cluster: Client, size: int) -> None:
    results = cluster.map(counting_functions()["partial"], range(12), chunksize=size)
    assert list(results) == [n % size + 1 for n in range(12)]


@pytest.mark.parametrize("make", [np.zeros, bytearray, lambda size: list(range(size))])
def test_a_large_bound_object_is_loaded_once(cluster: Client, make: Callable[[int], Any]) -> None:
    def increment(model: Any, _: int) -> int:
        model[0] += 1
        return int(model[0])

    assert max(cluster.map(partial(increment, make(BOUND_BYTES_COPIED_MAX)), range(CALLS))) >= 20


def test_a_copy_keeps_its_caches_and_sentinels(cluster: Client) -> None:
    missing, state = object(), [0]

    @lru_cache
    def model() -> int:
        return 1

    def call(_: int, given: object = missing) -> tuple[int, bool]:
        state[0] += model()
        return model.cache_info().hits, given is missing and state == [1]

    hits, are_right = zip(*cluster.map(call, range(CALLS)), strict=True)
    assert max(hits) >= 19
    assert all(are_right)


def test_globals_persist_beside_bound_objects() -> None:
    program = """
from functools import partial
from isthmus import Client

calls = []

def count(own, item, memo=[]):
    for seen in (calls, memo, own):
        seen.append(item)
    return len(calls), len(memo), len(own)

def nested(own):
    return lambda item: own.append(item) or calls.append(item) or (len(calls), len(own))

with Client(max_workers=1) as client:
    assert list(client.map(partial(count, []), range(50))) == [(n + 1, n + 1, 1) for n in range(50)]
    assert list(client.map(nested([]), range(50))) == [(n + 51, 1) for n in range(50)]
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)


def test_functions_without_state_are_not_copied() -> None:
    factor = 2
    functions: list[Any] = [abs, int, str.upper, "a".join, partial(pow, 2), lambda n: n * factor]
    assert [function for function in functions if may_change_itself(function)] == []


def test_a_bound_object_that_cannot_be_pickled_is_named(cluster: Client) -> None:
    with pytest.raises(NotSerializable, match=r"argument 1 of .*generator"):
        cluster.map(partial(zip, (n for n in range(1))), range(CALLS))


def reused_results() -> dict[str, tuple[Callable[[], Any], Callable[[Any], Any], Callable[[Any], Any]]]:
    """For each kind, how to make the buffer, how to make a result of it, and how to find it there."""

    @dataclass
    class Box:
        content: Any

    def same(value: Any) -> Any:
        return value

    def read_only(array: Any) -> Any:
        view = array[:]
        view.flags.writeable = False
        return view

    return {
        "list": (lambda: [0], same, same),
        "dict": (dict, same, same),
        "bytearray": (lambda: bytearray(1), same, same),
        "array": (lambda: np.zeros(3), same, same),
        "large array": (lambda: np.zeros(10_000), same, same),
        "read-only view": (lambda: np.zeros(10_000), read_only, same),
        "in a new tuple": (lambda: [0], lambda x: (1, x), lambda x: x[1]),
        "in a new dict": (lambda: [0], lambda x: {"a": x}, lambda x: x["a"]),
        "in a class that is sent by value": (lambda: np.zeros(10_000), Box, lambda x: x.content),
    }


@pytest.mark.parametrize("is_async", [False, True], ids=["function", "coroutine"])
@pytest.mark.parametrize("kind", reused_results())
def test_a_result_is_what_its_call_returned(cluster: Client, kind: str, is_async: bool) -> None:
    make, wrap, find = reused_results()[kind]
    buffer = lru_cache(make)

    def fill(number: int) -> Any:
        buffer()[0] = number
        return wrap(buffer())

    async def fill_async(number: int) -> Any:
        return fill(number)

    results = list(cluster.map(fill_async if is_async else fill, range(CALLS)))
    assert [find(result)[0] for result in results] == list(range(CALLS))
    if isinstance(find(results[0]), np.ndarray):
        assert find(results[0]).flags.writeable == find(results[-1]).flags.writeable


def test_a_result_that_cannot_be_pickled_is_reported(cluster: Client) -> None:
    with pytest.raises(NotSerializable, match=r"cannot be pickled.*generator"):
        list(cluster.map(lambda n: [(n for _ in range(1))] if n == 3 else [[n]], range(CALLS)))
