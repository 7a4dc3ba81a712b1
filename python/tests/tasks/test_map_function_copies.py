"""Each call of a `map` has its own copy of the objects that its function holds."""

from __future__ import annotations

import multiprocessing
import threading
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

import isthmus

SCRIPT = """
def grow(seen, _):
    seen.append(0)
    return len(seen)

def by_default(_, seen=[]):
    return grow(seen, _)

def by_keyword(_, *, seen=[]):
    return grow(seen, _)

class Tally:
    def __init__(self):
        self.seen = []

    def __call__(self, _):
        return grow(self.seen, _)

    async def later(self, _):
        return grow(self.seen, _)

def counter():
    count = 0
    def add(depth):
        nonlocal count
        count += not depth
        return add(0) if depth else count
    return add

def fill(_, out):
    out[0] += 1
    return int(out[0])

calls = []
def with_global(_, seen=[]):
    return grow(seen, _), grow(calls, _)
"""
STATEFUL = [
    *("partial(grow, [])", "by_default", "by_keyword", "Tally()", "Tally().__call__", "Tally().later"),
    *("counter()", "partial(lambda call, x: call(x), counter())", "partial(fill, out=np.zeros(3))"),
    "partial(fill, out=np.zeros(100_000))",
]


def made(expression):
    script = {"__name__": "__main__", "partial": partial, "np": np}
    exec(SCRIPT, script)
    return eval(expression, script)


@pytest.mark.parametrize("expression", STATEFUL)
@pytest.mark.parametrize("options", [{}, {"idempotent": False}], ids=str)
def test_no_call_sees_the_changes_of_another(cluster, expression, options):
    assert list(cluster.options(**options).map(made(expression), range(40), timeout=WAIT)) == [1] * 40


def test_threads_and_cached_calls_have_copies_too(cluster, tmp_path):
    for options in ({"concurrency": 2, "mode": "thread"}, {"cache": tmp_path}):
        assert list(cluster.options(**options).map(made("by_default"), range(4), timeout=WAIT)) == [1] * 4


@pytest.mark.parametrize("chunksize", [1, 2])
def test_a_chunk_has_one_copy_as_in_a_process_pool(cluster, chunksize):
    function = partial(next, iter([1, 2, 3, 4]))
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        expected = list(pool.map(function, range(4), chunksize=chunksize))
    assert list(cluster.map(function, range(4), chunksize=chunksize, timeout=WAIT)) == expected


def test_the_copies_share_their_globals():
    with isthmus.Client(slots=1) as client:
        assert sorted(client.map(made("with_global"), range(3), timeout=WAIT)) == [(1, 1), (1, 2), (1, 3)]


def test_what_cannot_be_pickled_is_named(cluster):
    with pytest.raises(isthmus.NotSerializable, match="argument 1 of max"):
        list(cluster.map(partial(max, [threading.Lock()]), range(3), timeout=WAIT))
