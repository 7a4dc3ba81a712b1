"""The hash of a step's call is equal for equal calls, differs for others, and stays as it was stored."""

from __future__ import annotations

import dataclasses
import functools
import math
import operator

import numpy as np
import pytest

import isthmus
from isthmus._services.job_definitions import path_of
from isthmus._services.job_steps.fingerprints import fingerprint


@dataclasses.dataclass
class Cart:
    items: object


def of(function, *args, **kwargs):
    return fingerprint(path_of(function), function, args, kwargs, b"").hex()


def adder(amount):
    def add(number):
        return number + amount

    return add


def web(count):
    nodes = [Cart([]) for _ in range(count)]
    for node in nodes:
        node.items.extend(nodes)
    return nodes[0]


def test_equal_calls_have_one_hash():
    row, word = [1], "ab" * 20
    matrix = np.arange(6).reshape(2, 3)
    assert of(len, [row, row, word, word]) == of(len, [[1], [1], word, "".join(["ab"] * 20)])
    assert of(len, Cart({0, 8, 16}), a=1, b={1: 2, 3: 4}) == of(len, Cart({16, 8, 0}), b={3: 4, 1: 2}, a=1)
    assert of(len, matrix) == of(len, np.asfortranarray(matrix))
    assert of(adder(1), 2) == of(adder(1), 2)


def test_a_graph_with_many_paths_is_hashed_by_its_objects():
    assert of(len, web(30)) == of(len, web(30)) != of(len, web(31))


def test_different_calls_have_different_hashes():
    calls = [
        (math.pow, 2, 3), (operator.pow, 2, 3), (operator.pow, 2, 3.0), (operator.pow, (2, 3)),
        (isthmus.swift("pow"), 2, 3), (adder(1), 2), (adder(2), 2), (lambda: 1,), (lambda: 2,),
        (functools.partial(pow, 2), 3), (functools.partial(pow, 3), 3), ("a".upper,), ("b".upper,),
        (isthmus.command("echo", "a"),), (isthmus.command("echo", "b"),), (len, Cart(1)), (len, Cart(True)),
        (len, {"a": 1, "b": 2}), (len, {"a": 2, "b": 1}), (len, np.zeros(2)), (len, np.ones(2)),
    ]  # fmt: skip
    assert len({of(*call) for call in calls}) == len(calls)


@pytest.mark.parametrize(
    ("args", "stored"),
    [
        ((1, "a", 2.5, None), "bea28d8220662c03915eeb010e300e3e"),
        (({"b": [1, (2,)], "a": {3, "x"}}, Cart(b"x")), "9ffac1071832a1b7202179b4ef570e79"),
    ],
)
def test_the_hashes_of_version_1_stay(args, stored):
    assert of(isthmus.swift("route"), *args) == stored
