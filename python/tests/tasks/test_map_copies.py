"""The calls of a `map` do not share their results."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import pytest

from isthmus import Client, NotSerializable
from isthmus._tasks.maps.pace import Pace

CALLS = 40


@pytest.fixture(autouse=True)
def long_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Chunks have several calls from the start, however slow the machine is."""
    monkeypatch.setattr(Pace, "next_length", lambda pace: pace.fixed or 20)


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
