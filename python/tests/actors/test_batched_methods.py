"""`@isthmus.batched` in a Python pool."""

from __future__ import annotations

import time

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import eventually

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
        def rank(self, text: str): ...

    with pytest.raises(TypeError, match="passes a list for text, but its hint is str"):
        client.actor_pool(Ranker, size=1)


def test_calls_share_a_batch_only_if_their_settings_are_equal(client, tmp_path):
    class Chooser:
        def hold(self):
            (tmp_path / "began").touch()
            while not (tmp_path / "gate").exists():
                time.sleep(0.002)

        @isthmus.batched(8, columns=["text"])
        def choose(self, labels: list[str], text: list[str], end: object = ""):
            return [(f"{labels[len(one) % len(labels)]}{end}", len(text)) for one in text]

    with client.actor_pool(Chooser, size=1) as pool:
        pool.submit("hold")
        eventually((tmp_path / "began").exists, "the actor is busy")
        calls = [
            pool.submit("choose", ["even", "odd"], "tea"),
            pool.submit("choose", ["even", "odd"], "mate"),
            pool.submit("choose", ["any"], "tea"),
            *(pool.submit("choose", text="tea", labels=["any"], end=end) for end in (1, True, 1.0)),
            pool.submit("choose", client.submit(str.split, "even odd"), "tea"),
        ]
        (tmp_path / "gate").touch()
        found = [one.result(WAIT) for one in calls]
        assert [label for label, _ in found] == ["odd", "even", "any", "any1", "anyTrue", "any1.0", "odd"]
        assert [size for _, size in found] == [2, 2, 1, 1, 1, 1, 1]
        first = pool.submit("choose", ["any"], "tea")
        assert pool.submit("choose", first, "mate").result(WAIT) == ("any", 1)

    pool = client.actor_pool(lambda: Chooser(), size=1, serving=isthmus.Serving({"choose": 8}))
    with pytest.raises(TypeError, match="choose is batched and has settings"):
        pool.ready(WAIT)
    pool.kill()


def test_a_method_with_several_lists_has_to_name_its_columns(client):
    def joiner(**options):
        class Joiner:
            @isthmus.batched(4, **options)
            def join(self, text: list[str], end):
                return [one + other for one, other in zip(text, end, strict=True)]

        return Joiner

    with pytest.raises(TypeError, match=r'which of text, end .* @isthmus.batched\(4, columns=\["text"\]\)'):
        client.actor_pool(joiner(), size=1)
    with pytest.raises(TypeError, match="ends is not"):
        client.actor_pool(joiner(columns=["text", "ends"]), size=1)
    with pytest.raises(TypeError, match="names of parameters"):
        joiner(columns="text")
    with client.actor_pool(joiner(columns=["text", "end"]), size=1) as pool:
        assert pool.submit("join", "tea", "!").result(WAIT) == "tea!"


def test_an_actor_reports_a_marker_that_the_client_cannot_see(client):
    def make():
        return classes()[1]()

    pool = client.actor_pool(make, size=1)
    for wait in (lambda: pool.submit("size", "tea").result(WAIT), lambda: pool.ready(WAIT)):
        with pytest.raises(TypeError, match=r'Serving\(batching=\{"size": 4\}\)'):
            wait()
    pool.kill()
    with client.actor_pool(make, size=1, serving=isthmus.Serving({"size": 4})) as pool:
        assert pool.submit("size", "tea").result(WAIT) == 3


@pytest.mark.parametrize("size", [0, limits.BATCH_SIZE_MAX + 1, True, 2.0, len])
def test_the_size_is_checked(size):
    with pytest.raises((TypeError, ValueError), match="size of a batch"):
        isthmus.batched(size)
