"""`isthmus queues`, `locks` and `schedules`."""

from __future__ import annotations

import datetime as dt
import json
import re
import unicodedata

import pytest
from kit.cluster import eventually, temporary_cluster
from kit.grpc_broker import SECONDS, Broker

#: It would clear the screen in two ways, and begin a line of its own.
HOSTILE = "a\x1b[2J\x9b2J\nb"
ESCAPED = r"a\u{1B}[2J\u{009B}2J\nb"


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        cluster.scheduler()
        yield cluster


@pytest.fixture
def client(shared):
    with shared.client() as client:
        yield client


@pytest.fixture
def broker(shared):
    with Broker(shared.directory / "control.sock") as broker:
        yield broker


def printed(cluster, *arguments):
    done = cluster.verb(*arguments)
    assert done.returncode == 0, done.stderr
    assert {c for c in done.stdout if unicodedata.category(c) == "Cc"} == {"\n"}
    return done.stdout


def rows(cluster, *arguments):
    """The cells of all tables, without their titles."""
    tables = printed(cluster, *arguments).split("\n\n")
    return [re.split(r"  +", line.strip()) for table in tables for line in table.splitlines()[1:]]


def names_in(value):
    if isinstance(value, dict):
        return set(value).union(*(names_in(inner) for key, inner in value.items() if key != "value"))
    return set().union(*map(names_in, value)) if isinstance(value, list) else set()


#: The names in the output of `--json`, on which users' scripts rely.
FIELDS = {
    "queues": "queues name ready delayed held dead size_bytes consumers waiting_puts served_by "
    "trouble max_deliveries max_messages max_bytes paused topics subscribers kept "
    "waiting_publishes",
    "queues NAME --peek": "messages id time_us deliveries priority reason value size_bytes pickled_bytes "
    "error",
    "locks": "locks name limit waiting holders token since_us session attempt events counters value",
    "schedules": "schedules name cron timezone every_us missed overlap function next_us last_us "
    "running runs failures skipped last_task last_error paused",
}


def fields(command):
    return set(FIELDS[command].split())


def test_queues_and_topics_are_listed(shared, broker):
    broker.put("listed", 1, 2, 3, 4)
    broker.put("listed", 5, delay_us=3_600_000_000)
    consumer = broker.consume("listed")
    consumer.nack(consumer.get().id, dead=True)
    consumer.get()
    broker.subscribe("listed")
    queue, topic = rows(shared, "queues", "listed")
    assert queue[:5] + queue[6:] == ["listed", "2", "1", "1", "1", "1", "0", "-"]
    assert topic[:3] == ["listed", "1", "0"]
    listing = shared.listing("queues")
    assert {"listed", "listed.dead"} <= {queue["name"] for queue in listing["queues"]}
    assert names_in(listing) == fields("queues")


def test_a_queue_is_peeked_refilled_and_purged(shared, broker):
    first = broker.put("work", {"orderId": 7}, b"raw", "x" * 5_000_000)
    broker.put("many", *range(12))
    assert len(rows(shared, "queues", "many", "--peek")) == 10
    assert len(shared.listing("queues", "many", "--peek", "11")["messages"]) == 11
    shown = [row[-1] for row in rows(shared, "queues", "work", "--peek")]
    assert shown == ['{"orderId": 7}', "3 bytes", '"' + "x" * 99 + "…"]
    listing = shared.listing("queues", "work", "--peek", "2")
    assert [(m["id"], m["value"]) for m in listing["messages"]] == [
        (first, {"orderId": 7}),
        (first + 1, list(b"raw")),
    ]
    assert names_in(listing) == fields("queues NAME --peek")

    consumer = broker.consume("work", max_messages=1)
    consumer.nack(consumer.get().id, dead=True, reason="no stock")
    assert "no stock" in rows(shared, "queues", "work.dead", "--peek")[0][-1]
    assert printed(shared, "queues", "work", "--refill") == "moved 1 dead letter back into work\n"
    assert shared.listing("queues", "work", "--purge") == {"purged": 3}
    assert "no message" in printed(shared, "queues", "work", "--peek")


def test_names_values_and_reasons_stay_text(shared, broker):
    broker.put(HOSTILE, HOSTILE, HOSTILE)
    consumer = broker.consume(HOSTILE, max_messages=1)
    consumer.nack(consumer.get().id, dead=True, reason=HOSTILE)
    broker.call("counters", "add", HOSTILE)
    assert rows(shared, "queues", HOSTILE)[0][0] == rows(shared, "locks", HOSTILE)[0][0] == ESCAPED
    assert printed(shared, "queues", f"{HOSTILE}.dead", "--peek").count(ESCAPED) == 2
    assert (
        json.loads(printed(shared, "queues", HOSTILE, "--peek", "--json"))["messages"][0]["value"] == HOSTILE
    )
    assert ESCAPED in printed(shared, "queues", HOSTILE, "--purge")


def test_a_pickle_is_shown_by_its_size(client, shared):
    client.queue("pickles", codec="pickle").put("secret").result(SECONDS)
    (message,) = shared.listing("queues", "pickles", "--peek")["messages"]
    assert message["value"] is None
    assert rows(shared, "queues", "pickles", "--peek")[0][-1] == f"(a pickle of {message['pickled_bytes']} B)"


def test_locks_events_and_counters_are_listed(client, shared, broker):
    assert "no lock" in printed(shared, "locks", "gpu")
    broker.call("events", "set", "gpu", value=1)
    broker.call("counters", "add", "gpu", amount=-3)
    with client.semaphore("gpu", 4) as one, client.semaphore("gpu", 4) as other:
        *holders, event, counter = rows(shared, "locks", "gpu")
        listing = shared.listing("locks", "gpu")
    assert sorted(row[:4] for row in holders) == sorted(["gpu", "4", "0", str(h.token)] for h in (one, other))
    assert (event, counter) == (["gpu", "set", "0"], ["gpu", "-3", "0"])
    assert names_in(listing) == fields("locks")
    eventually(lambda: shared.listing("locks")["locks"] == [], "the semaphore is free")


def test_schedules_are_listed_and_removed(client, shared):
    assert printed(shared, "schedules") == "there is no schedule\n"
    client.schedule("new year", "0 0 1 1 *", abs, -1, timezone="Europe/Berlin")
    client.schedule("often", dt.timedelta(minutes=90), abs, -1)
    yearly, often = rows(shared, "schedules")
    assert (yearly[:2], often[:2]) == (["new year", "0 0 1 1 * (Europe/Berlin)"], ["often", "every 90 min"])
    assert yearly[3].endswith("-12-31T23:00:00Z")
    assert names_in(shared.listing("schedules")) == fields("schedules")
    assert shared.listing("schedules", "often", "--remove") == {"removed": "often"}
    assert [schedule["name"] for schedule in shared.listing("schedules")["schedules"]] == ["new year"]
    for arguments in (["often"], ["often", "--remove"]):
        done = shared.verb("schedules", *arguments)
        assert (done.returncode, 'no schedule "often"' in done.stderr) == (1, True)


@pytest.mark.parametrize(
    ("arguments", "code", "words"),
    [
        (["queues", "--purge"], 2, "needs the name"),
        (["queues", "", "--purge"], 2, "is empty"),
        (["queues", "a", "--purge", "--refill"], 2, "exclude each other"),
        (["queues", "a", "--purge", "--watch"], 2, "exclude each other"),
        (["queues", "a", "--peek", "0"], 2, "at least 1"),
        (["queues", "a", "--peek", "99999999"], 2, "count"),
        (["schedules", "--remove"], 2, "needs the name"),
    ],
)
def test_mistakes_are_explained(shared, arguments, code, words):
    done = shared.verb(*arguments)
    assert (done.returncode, words in done.stderr) == (code, True), done.stderr
