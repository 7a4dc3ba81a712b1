"""Topics of the scheduler."""

from __future__ import annotations

import asyncio
import itertools

import pytest
from kit.cluster import eventually
from service_support import PATIENCE, fresh

import isthmus


@pytest.fixture
def topic(cluster):
    return cluster.topic(fresh())


class Unloadable:
    def __reduce__(self):
        return int, ("no number",)


def test_every_subscriber_gets_every_later_message(topic):
    assert topic.publish("early").result() == 0
    with topic.subscribe() as first, topic.subscribe(when_slow="wait") as second:
        assert topic.publish(None).result() == 2
        assert topic.publish_many(range(3_000)).result() == 3_000
        for subscription in (first, second):
            assert list(itertools.islice(subscription, 3_001)) == [None, *range(3_000)]
            assert subscription.missed == 0
    assert list(first) == []
    assert topic.publish("late").result() == 0


def test_a_subscription_ends_after_its_timeout_or_when_it_is_dropped(topic):
    assert list(topic.subscribe(timeout=0.01)) == []
    topic.subscribe()
    eventually(lambda: topic.publish(1).result() == 0, "it has ended")


def test_a_message_that_cannot_be_decoded_is_an_error_unless_it_may_be_dropped(topic):
    with topic.subscribe() as values, topic.subscribe("drop") as dropping:
        topic.publish_many([1, Unloadable(), 3])
        assert (next(dropping), next(dropping), dropping.missed) == (1, 3, 1)
        assert next(values) == 1
        with pytest.raises(isthmus.ServiceError, match="no number"):
            next(values)
        assert (next(values), values.missed) == (3, 1)


def test_an_idle_subscriber_lets_the_scheduler_free_its_messages(topic):
    with topic.subscribe() as values:
        topic.publish_many(range(5)).result()
        eventually(lambda: topic._ask("list")[0]["kept"] == 0, "the subscriber has reported")
        assert next(values) == 0


def test_a_coroutine_subscribes(topic):
    async def main():
        async with topic.subscribe(timeout=PATIENCE) as values:
            asyncio.get_running_loop().call_soon(topic.publish_many, ["a", "b", "c"])
            seen = ""
            async for value in values:
                seen += value
                if value == "c":
                    break
        return seen

    assert asyncio.run(main()) == "abc"


def test_a_slow_subscriber_gets_an_error_at_the_gap_unless_it_drops_messages(topic):
    # Its credit and the scheduler's log hold 64 of these each.
    with topic.subscribe() as values, topic.subscribe("drop") as dropping:
        topic.publish_many(bytes([number]) * (1 << 20) for number in range(140)).result()
        before = []
        with pytest.raises(isthmus.ServiceError, match="is too slow") as caught:
            before.extend(value[0] for value in values)
        assert (caught.value.code, before) == ("missed", list(range(len(before))))
        assert next(values)[0] == len(before) + values.missed
        seen = [value[0] for value in itertools.takewhile(lambda value: value[0] < 139, dropping)]
    assert seen == sorted(set(seen))
    assert 0 < dropping.missed == 139 - len(seen)
