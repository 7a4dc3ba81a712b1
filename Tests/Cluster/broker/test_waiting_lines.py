"""More tasks wait for one lock, queue or event than a worker may have processes."""

from __future__ import annotations

import concurrent.futures
import os
import time

import pytest
from kit.cluster import DEADLINE_SECONDS, RELEASE, eventually

import isthmus

MANY = 300
#: On a quiet machine they are about six. A line takes more when it stands still, as it does under load.
FEW = 30


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=RELEASE / "TestFunctions") as client:
        yield client
        client.cancel_all(running=True)


def values_of(futures):
    values, processes = zip(*(future.result(DEADLINE_SECONDS) for future in futures), strict=True)
    assert len(set(processes)) <= FEW
    return list(values)


@pytest.mark.parametrize("has_subtask", [False, True])
def test_tasks_take_one_semaphore(client, has_subtask):
    def take_turn(number):
        with isthmus.current().semaphore("turns", 1):
            if has_subtask:
                return isthmus.current().submit(abs, -number).result(), os.getpid()
            time.sleep(0.005)
            return number, os.getpid()

    with client.semaphore("turns", 1):
        futures = [client.submit(take_turn, number) for number in range(MANY)]
        assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    assert values_of(futures) == list(range(MANY))


def test_swift_tasks_take_one_semaphore(client):
    with client.semaphore("swift", 1):
        futures = [client.submit(isthmus.swift("takeTurn"), "swift") for _ in range(MANY)]
        assert client.submit(isthmus.swift("add1"), 1).result(DEADLINE_SECONDS) == 2
    assert len({future.result(DEADLINE_SECONDS) for future in futures}) <= FEW


def test_the_producer_is_submitted_after_its_consumers(client):
    queue = client.queue("late")

    def consumer(number):
        def consume():
            message = queue.get()
            message.ack()
            return message.value - number, os.getpid()

        return consume

    futures = [client.submit(consumer(number)) for number in range(MANY)]
    client.submit(lambda: queue.put_many(range(MANY)).result())
    assert sum(values_of(futures)) == 0


def test_the_last_task_of_the_same_function_ends_the_wait(client):
    def play(number):
        event = isthmus.current().event("last")
        (event.set if number == MANY - 1 else event.wait)()
        return number, os.getpid()

    assert values_of([client.submit(play, number) for number in range(MANY)]) == list(range(MANY))


def test_a_line_that_stands_still_grows_and_its_tasks_can_be_cancelled(client):
    def gather(number):
        isthmus.current().counter("gathered").add()
        isthmus.current().event("go").wait()
        return number, os.getpid()

    futures = [client.submit(gather, number) for number in range(MANY)]
    client.counter("gathered").wait(8, DEADLINE_SECONDS)
    assert all(future.cancel() for future in futures[100:200])
    del futures[100:200]
    client.event("go").set()
    assert values_of(futures) == [*range(100), *range(200, MANY)]


@pytest.mark.parametrize(("slots", "callers"), [(2, 1), (2, 8), (6, 1)])
@pytest.mark.long_cases("2-8", "6-1")
def test_equal_cached_calls_do_not_reach_the_limit_of_waiting_tasks(cluster, slots, callers):
    cluster.scheduler()
    cluster.worker("--waiting-max", "2", slots=slots)
    begun = cluster.directory / "begun"
    begun.mkdir()

    def slow():
        while not isthmus.current().event("over").is_set():
            time.sleep(0.01)
        return os.getpid()

    clients = [cluster.client(initializer=lambda: (begun / str(os.getpid())).touch()) for _ in range(callers)]
    futures = [clients[number % callers].options(cache=True).submit(slow) for number in range(16)]
    eventually(lambda: len(os.listdir(begun)) > slots, "one call has lent its slot, and all slots are taken")
    # A call that was refused would end within this time.
    assert not concurrent.futures.wait(futures, 1.5, concurrent.futures.FIRST_COMPLETED).done
    clients[0].event("over").set()
    assert len({future.result(DEADLINE_SECONDS) for future in futures}) == 1


@pytest.mark.parametrize("options", [{}, {"mode": "thread", "concurrency": 2}], ids=["alone", "in threads"])
@pytest.mark.long_cases("alone")
def test_jobs_wait_to_start_while_a_worker_holds_enough_that_wait_for_steps(cluster, options):
    cluster.scheduler()
    cluster.worker("--waiting-max", "2", slots=4)
    client = cluster.client()
    begun = client.counter("begun")

    def job():
        begun.add()
        # No worker has this label yet, so the step waits.
        return isthmus.step("far", abs, -7, affinity={"site": "far"}).result()

    jobs = [client.enqueue(job, **options) for _ in range(24)]
    begun.wait(4, DEADLINE_SECONDS)
    assert client.enqueue(abs, -1).result(DEADLINE_SECONDS) == 1
    assert begun.get() < len(jobs)
    cluster.worker("--label", "site=far", name="far", slots=1)
    assert {job.result(DEADLINE_SECONDS) for job in jobs} == {7}
    assert begun.get() == len(jobs)
