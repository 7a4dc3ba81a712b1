"""Queues, locks, counters and topics while the scheduler and consumers are killed, seen from outside."""

from __future__ import annotations

import itertools
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.state import lines, up
from kit.stores import note

MESSAGES = 100_000


def test_nothing_confirmed_is_lost_and_nothing_is_put_twice(cluster: Cluster, tmp_path: Path) -> None:
    log, program = tmp_path / "log", str(Path(__file__).with_name("consumer_program.py"))
    log.touch()
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    jobs = cluster.client().queue("jobs", max_deliveries=100, max_messages=20_000)

    def start_consumer(number: int) -> None:
        cluster.start(f"consumer{number}", program, cluster.address, str(log), binary=Path(sys.executable))

    start_consumer(0)
    start_consumer(1)
    futures, quarter = [], MESSAGES // 4
    with ThreadPoolExecutor() as pool:
        for turn in range(4):
            # A consumer that died without a scheduler would keep its messages for ten seconds.
            eventually(lambda: jobs.status().consumers == 2, "both consumers are there")
            producer = pool.submit(list, map(jobs.put, range(turn * quarter, (turn + 1) * quarter)))
            passed = b"got %d " % (turn * quarter + 2_000)
            eventually(lambda passed=passed: passed in log.read_bytes(), "the consumers are at work")
            if turn % 2:
                cluster.kill("scheduler")
                cluster.scheduler(*state)
            else:
                cluster.kill(f"consumer{turn // 2}")
                eventually(
                    lambda: "client lost" in cluster.log("scheduler").rpartition("leads")[2], "it is gone"
                )
                start_consumer(2 + turn // 2)
            futures += producer.result(DEADLINE_SECONDS)
    ids = [future.result(DEADLINE_SECONDS) for future in futures]

    def is_empty() -> bool:
        status = jobs.status()
        return status.ready + status.held + status.dead == 0

    eventually(is_empty, "all messages are acknowledged")
    assert ids == sorted(set(ids))
    got, acknowledged = set(), set()
    for what, value, number in map(str.split, log.read_text().splitlines()):
        assert int(number) == ids[int(value)], "it was put twice"
        assert value not in acknowledged, "it has come again after its ack was confirmed"
        (got if what == "got" else acknowledged).add(value)
    assert len(got) == MESSAGES
    assert acknowledged


def test_locks_counters_topics_and_serve_go_on(cluster: Cluster, tmp_path: Path) -> None:
    up(cluster, slots=1)
    client, other, log = cluster.client(), cluster.client(), tmp_path / "log"
    held, counter, served = client.lock("ledger").acquire(), client.counter("hits"), client.queue("served")
    served.serve(lambda value, log=str(log): note(log, value))
    served.put(0)
    eventually(lambda: lines(log) and not served.status().held, "the queue is served")
    prices = other.topic("prices").subscribe(timeout=DEADLINE_SECONDS)
    client.topic("prices").publish("before")
    assert next(prices) == "before"

    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(other.lock("ledger").acquire)
        eventually(lambda: other.lock("ledger")._ask("list")[0]["waiting"], "the other client waits")
        adder = pool.submit(lambda: [counter.add() for _ in range(300)])
        counter.wait(20, DEADLINE_SECONDS)
        cluster.processes["up"].send_signal(signal.SIGSTOP)
        sent = served.put_many([1, 2])
        cluster.kill("up")
        eventually(lambda: client._engine.link.session.phase != "established", "the client has noticed")
        unsent = [served.put(3), client.topic("prices").publish("during")]
        with pytest.raises(TimeoutError):
            other.queue("empty").get(timeout=0.01)
        up(cluster, slots=1)

        assert adder.result(DEADLINE_SECONDS) == list(range(1, 301))
        assert not waiter.done()
        held.release()
        assert waiter.result(DEADLINE_SECONDS).token > held.token
    assert sent.result(DEADLINE_SECONDS) == 2
    assert [future.exception(DEADLINE_SECONDS) for future in unsent] == [None, None]
    eventually(lambda: not served.status().ready + served.status().held, "all messages have had their tasks")
    assert set(lines(log)) == {"0", "1", "2", "3"}
    assert other.queue("empty").status().consumers == 0
    client.topic("prices").publish("after")
    assert list(itertools.takewhile("after".__ne__, prices)) == ["during"]


def test_a_task_keeps_what_it_holds_and_lends_its_slot(cluster: Cluster) -> None:
    state = ("--state", str(cluster.directory / "state"))
    cluster.scheduler(*state)
    cluster.worker()
    client = cluster.client()
    jobs, lock, holds = client.queue("jobs"), client.lock("ledger"), client.event("holds")

    def consume() -> list[tuple[str, int]]:
        with lock, jobs.consume() as messages:
            first = next(messages)
            holds.set()
            both = [first, next(messages)]
            jobs.ack(both).result()
        return [(message.value, message.deliveries) for message in both]

    jobs.put("before")
    consumer = client.options(idempotent=False).submit(consume)
    assert holds.wait(DEADLINE_SECONDS)
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    with pytest.raises(TimeoutError):
        lock.acquire(0)
    client.submit(lambda: jobs.put("after").result()).result(DEADLINE_SECONDS)
    assert consumer.result(DEADLINE_SECONDS) == [("before", 1), ("after", 1)]
    lock.acquire(0).release()
