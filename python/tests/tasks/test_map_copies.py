"""The calls of a `map` do not share their results or their arguments."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import pydantic
import pytest

from isthmus import Client, NotSerializable
from isthmus._tasks.maps.copies import separated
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


def shapes():
    """For each kind, how to put a list into an argument, and how to find it there."""

    @dataclass
    class Box:
        content: Any

    class Model(pydantic.BaseModel, extra="allow"):
        content: Any = None
        _hidden: Any = None

    def hidden(content):
        model = Model()
        model._hidden = content
        return model

    return {
        "dict": (lambda x: {"a": (1, 2), "b": x}, lambda x: x["b"]),
        "tuple": (lambda x: (1, x), lambda x: x[1]),
        "records": (lambda x: Box([Box(x)]), lambda x: x.content[0].content),
        "field": (lambda x: Model(content=x), lambda x: x.content),
        "extra": (lambda x: Model(other=x), lambda x: x.other),
        "private": (hidden, lambda x: x._hidden),
    }


@pytest.mark.parametrize("kind", shapes())
def test_arguments_are_pickled_together_only_if_they_share_nothing(cluster, kind):
    wrap, find = shapes()[kind]

    def append(argument):
        find(argument).append(1)
        return len(find(argument))

    shared = []
    own = ([wrap([]) for _ in range(CALLS)],)
    assert separated(own) is own
    for arguments in (own[0], [wrap(shared) for _ in range(CALLS)], [wrap([])] * CALLS):
        assert list(cluster.map(append, arguments)) == [1] * CALLS
    # The same object may be in different columns of different calls.
    pairs = cluster.map(lambda one, other: append(one) + append(other), own[0], own[0][1:])
    assert list(pairs) == [2] * (CALLS - 1)


@pytest.mark.parametrize("kind", ["field", "extra", "private"])
def test_a_model_that_is_reused_is_what_its_call_returned(cluster, kind):
    wrap, find = shapes()[kind]
    buffer = lru_cache(lambda: wrap([]))
    flat = lru_cache(lambda: type(wrap(0))())

    def append(number):
        find(buffer())[:] = [number]
        return buffer()

    def assign(number):
        flat().content = number
        return flat()

    assert [find(model) for model in cluster.map(append, range(CALLS))] == [[n] for n in range(CALLS)]
    assert [model.content for model in cluster.map(assign, range(CALLS))] == list(range(CALLS))


def test_a_result_that_cannot_be_pickled_is_reported(cluster: Client) -> None:
    with pytest.raises(NotSerializable, match=r"cannot be pickled.*generator"):
        list(cluster.map(lambda n: [(n for _ in range(1))] if n == 3 else [[n]], range(CALLS)))
