"""`map` warns if its calls modify an object that they share through their function."""

from __future__ import annotations

import logging
import random
from functools import cached_property, partial

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

from isthmus_bridge.runtime import guests
from isthmus_bridge.tasks.chunks import run_chunk

SCRIPT = """
class Tally:
    def __init__(self):
        self.seen = {"count": 0}

    def __call__(self, number):
        self.seen["count"] += 1
        return number
"""


def tally():
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    return script["Tally"]()


class Slotted:
    __slots__ = ("last",)

    def __init__(self):
        self.last = 0

    def __call__(self, number):
        self.last = number


class Lazy:
    def __init__(self):
        self.model, self.missing, self.log = None, float("nan"), logging.getLogger("lazy")

    @cached_property
    def table(self):
        return [1, 2]

    def __call__(self, number):
        self.model = self.model or {"weight": 2}
        self.log.debug("called")
        return self.table[0] + number


MODIFYING = {
    "self.seen['count']": tally,
    "self.seen['count'],": lambda: tally().__call__,
    "self.last": Slotted,
    "argument 1": lambda: partial(lambda seen, number: seen.append(number), []),
    "argument out": lambda: partial(lambda number, out: out.fill(number), out=np.zeros(3)),
    "argument rng": lambda: partial(lambda _, rng: rng.random(), rng=np.random.default_rng(0)),
    "argument source": lambda: partial(lambda _, source: source.random(), source=random.Random(0)),
}


def warnings_of(function):
    guests.take_warnings()
    for number in (1, 2, 3):
        assert run_chunk(function, [[number]])[1] is None
    return guests.take_warnings()


@pytest.mark.parametrize("place", MODIFYING)
def test_a_modified_object_is_named_once(place):
    assert warnings_of(MODIFYING[place]()).count(place) == 1


def test_reading_and_loading_on_first_use_are_not_reported():
    for function in (Lazy(), partial(np.add, np.full(3, np.nan)), abs):
        assert warnings_of(function) == ""


@pytest.mark.parametrize(
    "options", [{}, {"idempotent": False}, {"concurrency": 2, "mode": "thread"}], ids=str
)
def test_the_warning_reaches_the_client(cluster, caplog, options):
    guests.warn_once.cache_clear()
    assert list(cluster.options(**options).map(tally(), range(4), timeout=WAIT)) == [0, 1, 2, 3]
    assert "a call of map has modified self.seen['count']" in caplog.text
