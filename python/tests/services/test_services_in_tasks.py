"""Tasks that use queues, topics and locks, and tasks that queues and schedules submit."""

from __future__ import annotations

import datetime as dt
import itertools
import os
import signal

import cloudpickle
import pytest
from kit.cluster import RELEASE, eventually
from service_support import PATIENCE, counts, drained, fresh

import isthmus


@pytest.fixture(scope="module")
def single():
    """A cluster with one slot."""
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions", shutdown_grace=0) as client:
        yield client
        client.cancel_all(running=True)


def test_three_consumers_and_a_producer_share_one_slot(single):
    queue = single.queue(fresh(), max_messages=2)

    def consume():
        total = 0
        for message in queue.consume():
            message.ack()
            if message.value is None:
                break
            total += message.value
        return total

    def produce(name):
        for value in [*range(30), None, None, None]:
            isthmus.current().queue(name).put(value)

    consumers = [single.submit(consume) for _ in range(3)]
    single.submit(produce, queue.name).result(PATIENCE)
    assert sum(one.result(PATIENCE) for one in consumers) == sum(range(30))
    assert counts(queue) == (0, 0)


def test_waits_for_locks_events_and_topics_lend_the_slot(single):
    lock, event, topic = single.lock(fresh()), single.event(fresh()), single.topic(fresh())
    ready = single.counter(fresh())

    async def wait_for_lock():
        ready.add()
        async with lock as held:
            return held.token

    def listen():
        with topic.subscribe() as values:
            ready.add()
            return next(values)

    held = lock.acquire()
    waiting = [single.submit(wait_for_lock), single.submit(listen), single.submit(event.wait)]
    ready.wait(2, PATIENCE)
    single.submit(lambda: (event.set(), topic.publish("news"))[0]).result(PATIENCE)
    held.release()
    token, news, is_set = (one.result(PATIENCE) for one in waiting)
    assert (token > held.token, news, is_set) == (True, "news", True)


@pytest.mark.parametrize("fails", [False, True])
def test_puts_and_acks_are_confirmed_before_the_outcome(single, fails):
    source, target = single.queue(fresh()), single.queue(fresh())

    def move():
        for message in itertools.islice(source.consume(), 300):
            target.put(message.value)
            message.ack()
        return 1 / (not fails)

    source.put_many(range(400)).result()
    assert isinstance(single.submit(move).exception(PATIENCE), ZeroDivisionError) == fails
    assert (counts(source), counts(target)) == ((100, 0), (300, 0))


def test_a_task_fails_with_a_put_that_it_has_not_looked_at(single):
    queue = single.queue(fresh(), max_messages=1)
    queue.put(0).result()

    def put(looks):
        future = queue.put(1, when_full="fail")
        return looks and future.exception().code

    assert single.submit(put, True).result(PATIENCE) == "full"
    with pytest.raises(isthmus.QueueFull):
        single.submit(put, False).result(PATIENCE)


def test_what_a_task_holds_is_free_when_it_has_ended(single):
    queue, lock = single.queue(fresh()), single.lock(fresh())

    def take():
        isthmus.kept_by_test = queue.get(), lock.acquire()

    def acknowledge_late():
        kept = vars(isthmus).pop("kept_by_test", None)
        return kept is None or isinstance(kept[0].ack().exception(), isthmus.NotHeld)

    queue.put("held")
    single.submit(take).result(PATIENCE)
    lock.acquire(PATIENCE).release()
    message = queue.get(PATIENCE)
    assert message.deliveries == 2
    assert single.submit(acknowledge_late).result(PATIENCE)
    message.ack().result()


def test_acks_have_left_when_the_next_message_kills_the_consumer(single):
    queue = single.queue(fresh())

    def consume():
        for message in queue.consume(prefetch=10):
            if message.value == 5:
                os.kill(os.getpid(), signal.SIGKILL)
            message.ack()

    queue.put_many(range(8)).result()
    with pytest.raises(isthmus.ExecutorCrashed):
        single.options(idempotent=False).submit(consume).result(PATIENCE)
    eventually(lambda: counts(queue)[1] == 0, "its messages are back")
    assert drained(queue) == [5, 6, 7]


def test_a_handle_needs_a_current_client_after_pickling(single):
    copy = cloudpickle.loads(cloudpickle.dumps(single.counter(fresh())))
    with isthmus.Client(single.address) as other:
        assert copy.add() == other.counter(copy.name).get() == 1


def test_a_queue_is_served_without_its_client(single):
    jobs, results = single.queue(fresh(), max_deliveries=1), single.queue(fresh())

    @isthmus.task(retries=1, backoff=0)
    def invert(value):
        results.put((1 / value[0], isthmus.get_task().attempt))
        if isthmus.get_task().attempt == 1:
            raise ValueError("once more")

    with isthmus.Client(single.address) as other:
        other.queue(jobs.name).serve(invert, concurrency=1, priority=1)
    assert jobs.status().served_by.endswith("invert")
    jobs.put_many([[2], (4,), [0]])
    letter = jobs.dead_letters.get(PATIENCE)
    assert (letter.value, "ZeroDivisionError" in letter.reason) == ([0], True)
    letter.ack()
    assert drained(results) == [(0.5, 1), (0.5, 2), (0.25, 1), (0.25, 2)]
    assert (jobs.unserve(), jobs.unserve()) == (True, False)


def test_a_swift_function_serves_a_queue(single):
    jobs = single.queue(fresh(), max_deliveries=1)
    jobs.serve(isthmus.swift("add1"))
    jobs.put_many([1, "no number"])
    letter = jobs.dead_letters.get(PATIENCE)
    assert letter.value == "no number"
    letter.ack()
    eventually(lambda: counts(jobs) == (0, 0), "both have ended")
    assert jobs.status().dead == 0


def test_a_job_cannot_use_futures_or_what_cannot_be_pickled(single):
    future, stream = single.submit(abs, -1), (number for number in range(2))
    with pytest.raises(TypeError, match="pass the results"):
        single.queue(fresh()).serve(lambda _: future)
    with pytest.raises(isthmus.NotSerializable, match="stream"):
        single.queue(fresh()).serve(lambda _: stream)


def test_a_schedule_runs_its_function(single):
    counter, name = single.counter(fresh()), fresh()
    schedule = single.schedule(
        name,
        dt.timedelta(seconds=1),
        lambda one, amount: one.add(amount),
        counter,
        kwargs={"amount": 5},
    )
    assert counter.wait(5, PATIENCE) % 5 == 0
    status = schedule.status()
    assert (status.every, status.cron, status.runs > 0) == (1, None, True)
    assert status.last < schedule.next
    assert [one.name for one in single.schedules()] == [name]
    assert (schedule.remove(), single.unschedule(name)) == (True, False)


def test_a_schedule_by_cron_expression(single):
    schedule = single.schedule(fresh(), "30 3 1 1 *", print, timezone="Asia/Tokyo", overlap="skip", retries=1)
    assert schedule.next.timetuple()[1:5] == (12, 31, 18, 30)
    assert schedule.remove()
    with pytest.raises(isthmus.ServiceError, match="61"):
        single.schedule(fresh(), "61 * * * *", print)
