"""The forms that the arguments of services may have, and those that are most likely mistakes."""

from __future__ import annotations

import dataclasses
import datetime as dt
from functools import partial
from zoneinfo import ZoneInfo

import pytest
from service_support import PATIENCE, counts, fresh

import isthmus

MOMENT = dt.timedelta(milliseconds=10)


@pytest.mark.parametrize("values", ["abc", b"abc", bytearray(b"abc"), {"a": 1}])
def test_one_value_is_not_taken_for_many(cluster, values):
    queue = cluster.queue(fresh())
    for send in (queue.put_many, cluster.topic(fresh()).publish_many):
        with pytest.raises(TypeError, match="list of the messages"):
            send(values)
    assert counts(queue) == (0, 0)


def generator(value=None):
    yield value


async def async_generator(value=None):
    yield value


@pytest.mark.parametrize("fn", [generator, async_generator, partial(generator), isthmus.task(generator)])
def test_a_generator_function_is_refused(cluster, fn):
    for define in (cluster.queue(fresh()).serve, partial(cluster.schedule, fresh(), 60)):
        with pytest.raises(TypeError, match="would never run"):
            define(fn)


def test_a_delay_and_a_timeout_may_be_a_timedelta(cluster):
    name = fresh()
    queue = cluster.queue(name)
    queue.put("late", delay=dt.timedelta(days=1))
    queue.put("soon", delay=MOMENT)
    queue.get(dt.timedelta(seconds=PATIENCE)).nack(dt.timedelta(hours=1)).result()
    assert queue.status().delayed == 2
    assert list(queue.consume(timeout=MOMENT)) == list(cluster.topic(name).subscribe(timeout=MOMENT)) == []
    assert not cluster.event(name).wait(MOMENT)
    with pytest.raises(TimeoutError):
        cluster.counter(name).wait(1, MOMENT)
    with cluster.lock(name), pytest.raises(TimeoutError, match=r"0\.01 seconds"):
        cluster.lock(name, MOMENT).acquire()
    with pytest.raises(ValueError, match="at least 0"):
        queue.get(-MOMENT)


@pytest.mark.parametrize(("zone", "name"), [(ZoneInfo("Asia/Tokyo"), "Asia/Tokyo"), (dt.timezone.utc, "UTC")])
def test_a_time_zone_may_be_an_object(cluster, zone, name):
    schedule = cluster.schedule(fresh(), "@yearly", print, timezone=zone)
    assert schedule.status().timezone == name
    schedule.remove()
    with pytest.raises(TypeError, match="ZoneInfo"):
        cluster.schedule(fresh(), "@yearly", print, timezone=dt.timezone(dt.timedelta(hours=1)))


def test_max_bytes_may_be_a_text(cluster):
    assert cluster.queue(fresh(), max_bytes="1MiB").status().max_bytes == 1 << 20
    with pytest.raises(ValueError, match="max_bytes"):
        cluster.queue(fresh(), max_bytes="much")


def test_a_dead_letter_shows_its_reason(cluster):
    queue = cluster.queue(fresh())
    queue.put(1)
    message = queue.get()
    assert "dead" not in repr(message)
    message.nack(dead=True, reason="no stock").result()
    assert "no stock" in repr(queue.dead_letters.peek()[0])


def test_retry_is_taken_for_retries(cluster):
    with pytest.raises(TypeError, match="did you mean 'retries'"):
        cluster.queue(fresh()).serve(print, retry=3)


def test_the_status_has_the_trouble_if_the_scheduler_tells_it(cluster, monkeypatch):
    queue = cluster.queue(fresh(), max_messages=1)
    told = dataclasses.asdict(queue.status())
    assert told.pop("trouble") is None
    monkeypatch.setattr(queue, "_ask", lambda _: [told])
    assert queue.status().trouble is None
    told["trouble"] = "no worker"
    assert queue.status().trouble == "no worker"
