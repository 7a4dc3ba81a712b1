"""`@isthmus.batched` in a Python pool."""

from __future__ import annotations

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

import isthmus
from isthmus_bridge.values.hints import limits


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2) as made:
        yield made


def classes():
    class Plain:
        def size(self, text):
            return len(text)

    class Marked:
        @isthmus.batched(4)
        def size(self, text: list[str]) -> list[int]:
            return [len(one) for one in text]

    return Plain, Marked


def test_a_marked_method_gets_lists_without_any_option(client):
    with client.actor_pool(classes()[1], size=1) as pool:
        calls = [pool.submit("size", "x" * number) for number in range(10)]
        assert [one.result(WAIT) for one in calls] == list(range(10))


def test_a_replacement_cannot_add_or_drop_the_marker(client):
    for first, second in (classes(), classes()[::-1]):
        with client.actor_pool(first, size=1) as pool:
            with pytest.raises(TypeError, match=r"size.*make another pool"):
                pool.replace(second)
            pool.replace(first)
            assert pool.submit("size", "tea").result(WAIT) == 3


def test_a_parameter_that_cannot_take_a_list_is_refused(client):
    class Ranker:
        @isthmus.batched(4)
        def rank(self, text: list[str], top: int = 3): ...

    with pytest.raises(TypeError, match="passes a list for top, but its hint is int"):
        client.actor_pool(Ranker, size=1)


@pytest.mark.parametrize("size", [0, limits.BATCH_SIZE_MAX + 1, True, 2.0, len])
def test_the_size_is_checked(size):
    with pytest.raises((TypeError, ValueError), match="size of a batch"):
        isthmus.batched(size)
