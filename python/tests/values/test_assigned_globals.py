"""A task starts with the program's globals and class attributes, whatever earlier tasks have assigned."""

from __future__ import annotations

from collections.abc import Iterator
from operator import methodcaller
from typing import Any

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

from isthmus import Client

SCRIPT = """
import enum, functools, os
import numpy as np

total, text, is_filled, rows, model, loads = 0, "", False, [], None, []
array = np.ones(100_000)
State = enum.Enum("State", "IDLE BUSY")
DEFAULT = {"level": 1}
state, seen, settings = State.IDLE, (), DEFAULT

class Counter:
    count = 0

    def add(self):
        global total
        total += 1
        return total

class Table:
    is_filled, rows = False, []

    def fill(self):
        if not Table.is_filled:
            Table.rows.append("row")
        was_filled, Table.is_filled = Table.is_filled, True
        return len(Table.rows) + was_filled

class Reader:
    def read(self):
        return loads

def raise_member():
    global state
    before, state = state, State.BUSY
    return before.value

def raise_tuple():
    global seen
    seen += (1,)
    return len(seen)

def raise_object():
    global settings
    before, settings = settings, {"level": 2}
    return before["level"]

def append():
    Table.rows.append("row")
    return len(Table.rows)

def raise_and_make():
    raise_attribute(), raise_number()
    return Counter()

def wrap():
    global is_filled, raise_text
    if not is_filled:
        raise_text, is_filled = lambda inner=raise_text: inner() + 1, True
    return raise_text()

def raise_number():
    global total
    total += 1
    return total

def raise_text():
    global text
    text += "x"
    return len(text)

def raise_attribute():
    Counter.count += 1
    return Counter.count

def fill():
    global is_filled
    if not is_filled:
        rows.append("row")
        is_filled = True
    return len(rows)

def double():
    global is_filled
    if not is_filled:
        array[:] *= 2
        is_filled = True
    return array[0]

def load():
    global model
    if model is None:
        model = os.urandom(8)
    return model, total

@functools.cache
def load_cached():
    return os.urandom(8)

def count_and_load():
    return raise_number(), load_cached()

def begin():
    global total
    total = 0
    loads.append("initializer")

def count_with_flag():
    return raise_number(), fill(), loads
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Client]:
    with Client(slots=1) as client:
        yield client


@pytest.fixture
def script() -> dict[str, Any]:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(SCRIPT, names)
    return names


def in_turn(client: Client, function: Any) -> list[Any]:
    """The first call contains the function, the second defines it, and the others use that definition."""
    return [client.submit(function).result(WAIT) for _ in range(4)]


@pytest.mark.parametrize(
    "name",
    [
        "raise_number",
        "raise_text",
        "raise_attribute",
        "raise_member",
        "raise_tuple",
        "raise_object",
        "append",
    ],
)
def test_a_value_that_the_program_sets_again_is_seen(
    cluster: Client, script: dict[str, Any], name: str
) -> None:
    for _ in range(4):
        exec("total, text, Counter.count, Table.rows = 0, '', 0, []", script)
        exec("state, seen, settings = State.IDLE, (), DEFAULT", script)
        assert cluster.submit(script[name]).result(WAIT) == 1


@pytest.mark.parametrize(("name", "expected"), [("fill", 1), ("double", 2), ("wrap", 2)])
def test_a_flag_agrees_with_what_it_guards(
    cluster: Client, script: dict[str, Any], name: str, expected: int
) -> None:
    futures = [cluster.options(idempotent=False).submit(script[name]) for _ in range(5)]
    assert [future.result(WAIT) for future in futures] == [expected] * 5


def count(counter: Any) -> int:
    type(counter).count += 1
    return int(counter.count)


@pytest.mark.parametrize("origin", ["put", "result"])
@pytest.mark.parametrize(
    ("name", "use"), [("Counter", count), ("Counter", methodcaller("add")), ("Table", methodcaller("fill"))]
)
def test_assignments_end_in_a_class_that_only_a_future_brings(
    cluster: Client, script: dict[str, Any], origin: str, name: str, use: Any
) -> None:
    future = cluster.put(script[name]()) if origin == "put" else cluster.submit(script[name])
    assert [cluster.submit(use, future).result(WAIT) for _ in range(4)] == [1] * 4


@pytest.mark.parametrize("tasks_per_executor", [None, 1])
def test_a_result_has_its_class_without_the_assignments_of_its_task(
    script: dict[str, Any], tasks_per_executor: int | None
) -> None:
    with Client(slots=1, max_tasks_per_child=tasks_per_executor) as client:
        future = client.submit(script["raise_and_make"])
        assert client.submit(lambda counter: (counter.count, counter.add()), future).result(WAIT) == (0, 1)


def test_a_model_is_loaded_once(cluster: Client, script: dict[str, Any]) -> None:
    assert len(set(in_turn(cluster, script["load"]))) == 1


def test_a_cached_function_keeps_its_results(cluster: Client, script: dict[str, Any]) -> None:
    ((count, _),) = set(in_turn(cluster, script["count_and_load"]))
    assert count == 1


def test_what_the_initializer_uses_persists(script: dict[str, Any]) -> None:
    with Client(slots=1, initializer=script["begin"]) as client:
        reader = client.put(script["Reader"]())
        assert client.submit(methodcaller("read"), reader).result(WAIT) == ["initializer"]
        results = in_turn(client, script["count_with_flag"])
    assert results == [(count, 1, ["initializer"]) for count in (1, 2, 3, 4)]


def test_the_globals_of_an_actor_persist(cluster: Client, script: dict[str, Any]) -> None:
    counter = cluster.actor(script["Counter"])
    assert [counter.add().result(WAIT) for _ in range(3)] == [1, 2, 3]
    counter.close()
