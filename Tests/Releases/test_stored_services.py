"""Today's product goes on with the handles, jobs and actors that stored_services.py has left in a release."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from kit.cluster import DEADLINE_SECONDS
from stored_kit import PYTHON, STORED, restored, temporary_cluster

import isthmus

STATES = [
    pytest.param((state, store), id=f"{state.parents[1].name}-{store}")
    for state in sorted(STORED.glob(f"*/{PYTHON}/services"))
    for store in ("journal", "redis")
]


@pytest.fixture(params=STATES)
def client(request: pytest.FixtureRequest) -> Iterator[isthmus.Client]:
    with temporary_cluster() as cluster, restored(cluster, *request.param):
        cluster.worker("--label", "late=yes", slots=2)
        with cluster.client() as current:
            yield current
        # A drain would take as long as the test.
        cluster.stop_everything(drain=False)


def test_the_served_queue_and_the_schedule_run_their_functions(client: isthmus.Client) -> None:
    client.queue("served").put(3)
    doubled = [client.queue("doubled").get(DEADLINE_SECONDS) for _ in range(3)]
    assert sorted(message.value for message in doubled) == [2, 4, 6]
    assert client.event("ticked").wait(DEADLINE_SECONDS)
    assert [(each.name, each.every, each.failures) for each in client.schedules()] == [("ticks", 1, 0)]


def test_each_kind_of_handle_works_in_a_pending_task_and_from_a_message(client: isthmus.Client) -> None:
    assert [each.result(DEADLINE_SECONDS) for each in client.attach("with-handles")] == [(8, 101), 9]
    handles = client.queue("handles").get(DEADLINE_SECONDS).value

    assert handles["queue"].get(DEADLINE_SECONDS).value == "from a task"
    assert handles["queue"].status().max_deliveries == 3
    with client.topic("news").subscribe(timeout=DEADLINE_SECONDS) as news:
        handles["topic"].publish("today")
        assert next(news) == "today"
    with handles["lock"], pytest.raises(TimeoutError):
        client.lock("ledger").acquire(timeout=0)
    with handles["semaphore"], client.semaphore("doors", 2), pytest.raises(TimeoutError):
        client.semaphore("doors", 2).acquire(timeout=0)
    assert handles["counter"].get() == 8
    assert handles["event"].wait(DEADLINE_SECONDS)
    assert handles["schedule"].status().overlap == "skip"
    # What the task has put may be lost with the replicas of the release's worker.
    handles["cache"].put("key", "today")
    assert client.cache("prices").get("key") == "today"

    deposits = [handles["actor"].deposit, handles["method"], client.get_actor("account").deposit]
    assert [deposit(1).result(DEADLINE_SECONDS) for deposit in deposits] == [102, 103, 104]
    assert client.counter("deposits").get() == 5

    assert handles["metric"] is isthmus.metrics.counter("stored_total")
    assert (handles["command"], handles["swift"]) == (isthmus.command("echo"), isthmus.swift("add1"))
    assert handles["task"](4) == 16
    # Their server is gone, and its port may be somebody else's.
    assert repr(handles["redis queue"]).startswith("<RedisQueue 'outer-jobs' at redis://127.0.0.1:")
    assert repr(handles["redis topic"]).startswith("<RedisTopic 'outer-news' at redis://127.0.0.1:")
