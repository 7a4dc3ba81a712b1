"""The cache of an `lru_cache` function lasts in an executor, and never outlasts what it was computed from."""

from __future__ import annotations

import functools
import sys
import types
from collections.abc import Iterator

import pytest

from isthmus import Client
from isthmus_bridge.base.limits import CACHES_KEPT_MAX

PROGRAM = """
import functools, os
from functools import partial
import numpy

version, weights = 0, numpy.zeros(20_000)

@functools.lru_cache
def load():
    return version + weights[0], os.urandom(8)

def predict(i):
    return load()

def logged(function):
    @functools.wraps(function)
    def wrapper(*args):
        return function(*args)
    return wrapper

@logged
@functools.cache
@logged
def decorated():
    return version, os.urandom(8)

class Model:
    offset = 0
    def __init__(self, i=0):
        self.i = i
    def __call__(self):
        return load()
    @classmethod
    @functools.cache
    def shared(cls):
        return version + cls.offset, os.urandom(8)
    @functools.cache
    def own(self):
        return version, os.urandom(8)
    def predict(self):
        return self.shared()

model = Model()

def loader(settings):
    @functools.cache
    def local():
        return version + settings["offset"], os.urandom(8)
    return local

def closure(local, i):
    return lambda: (local(), i)[0]

def fresh(local):
    return lambda: local()

locals_ = [loader({"offset": 0})]

@functools.cache
def depth(n):
    return depth(n - 1) if n else (version, os.urandom(8))
"""

CALLS = [
    "client.submit(predict, i)",
    "client.submit(partial(predict, i))",
    "client.submit(lambda: predict(i))",
    "client.submit(lambda i=i: predict(i))",
    "client.submit(lambda function, i: function(i), predict, i)",
    "client.submit(partial(load))",
    "client.submit(Model(i))",
    "client.submit(Model(i).predict)",
    "client.submit(lambda i=i: model.own())",
    "client.submit(lambda i=i: decorated())",
    "client.submit(closure(locals_[0], i))",
    "client.submit(partial(depth, 30 * i))",
    "client.submit(partial(predict, client.put(i)))",
]


@pytest.fixture(scope="module")
def single() -> Iterator[Client]:
    with Client(slots=1) as client:
        yield client


@pytest.fixture
def program(single: Client, monkeypatch: pytest.MonkeyPatch) -> dict:
    module = types.ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", module)
    exec(PROGRAM, vars(module))
    module.client = single
    return vars(module)


def submitted(program: dict, call: str, count: int = 8) -> list:
    exec(f"futures = []\nfor i in range({count}): futures.append({call})", program)
    return program["futures"]


def results(program: dict, call: str, count: int = 8) -> set:
    return {future.result(60) for future in submitted(program, call, count)}


@pytest.mark.parametrize("call", CALLS)
def test_it_loads_once_for_each_state_of_the_program(program: dict, call: str) -> None:
    for version in (0, 1, 2):
        program["version"] = version
        assert [found for found, _ in results(program, call)] == [version]


def test_all_ways_to_call_it_share_the_cache(program: dict) -> None:
    found = set().union(*(results(program, call) for call in CALLS[:7]))
    exec("mapped = set(client.map(predict, range(8)))", program)
    assert len(found | program["mapped"]) == 1


@pytest.mark.parametrize(
    ("call", "change"),
    [
        ("client.submit(partial(predict, i))", "weights[0] = 1"),
        ("client.submit(predict, i)", "weights[0] = 1"),
        ("client.submit(Model(i).predict)", "Model.offset = 1"),
        (
            "client.submit(fresh(locals_[0]))",
            "locals_[0].__wrapped__.__closure__[0].cell_contents['offset'] = 1",
        ),
    ],
)
def test_a_task_sees_the_state_of_its_submission(program: dict, call: str, change: str) -> None:
    before = submitted(program, call)
    exec(change, program)
    after = submitted(program, call)
    assert [future.result(60)[0] for future in before + after] == [0] * 8 + [1] * 8


def test_a_definition_that_runs_again_starts_empty(program: dict) -> None:
    before = results(program, CALLS[1])
    exec("load = functools.lru_cache(load.__wrapped__)", program)
    assert len(before | results(program, CALLS[1])) == 2


def test_a_captured_future_is_not_taken_for_another(program: dict) -> None:
    for version in (1, 2):
        program["version"] = program["client"].put(version)
        assert {found for found, _ in results(program, CALLS[1], 2)} == {version}


def test_a_kept_function_shares_its_closure_with_the_task(single: Client) -> None:

    seen = []

    @functools.cache
    def note(n):
        seen.append(n)

    assert [single.submit(lambda n: (note(n), seen)[1], n).result(60) for n in range(3)] == [[0], [1], [2]]


def test_caches_that_nothing_refers_to_are_bounded(program: dict) -> None:
    first = results(program, "client.submit(closure(locals_[0], i))", 1)
    results(program, "client.submit(closure(loader({'offset': 0}), i))", CACHES_KEPT_MAX)
    assert results(program, "client.submit(closure(locals_[0], i))", 1) != first
