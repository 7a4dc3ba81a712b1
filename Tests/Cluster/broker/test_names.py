"""Every service compares names as bytes, although Swift takes two spellings of a Unicode text for one."""

from __future__ import annotations

import shutil

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import temporary_cluster
from write_spellings import COMPOSED, DECOMPOSED, SPELLINGS

import isthmus

NAMES = (COMPOSED, DECOMPOSED)
DAY = 86_400


def job_keys(client, name):
    client.enqueue(len, name, key=name, delay=DAY)
    return [status.key for status in client.find_jobs(key=name).list()] == [name]


def held_keys(client, name):
    return client.enqueue(len, name, key=f"held {name}", keep_key=DAY).result(WAIT) == len(name)


def rates(client, name):
    return client.enqueue(len, name, rate=isthmus.Rate(name, 1, DAY)).result(WAIT)


def limits(client, name):
    def holder():
        isthmus.get_client().counter("holders").add(1)
        isthmus.sleep("hold", DAY)

    client.enqueue(holder, limit=isthmus.Limit(name, 1))
    return client.counter("holders").wait(NAMES.index(name) + 1, WAIT)


def steps(client, name):
    def job():
        return [isthmus.step(each, len, each).result() for each in NAMES]

    return client.enqueue(job).result(WAIT) == [4, 5]


def queues(client, name):
    client.queue(name).put(name).result(WAIT)
    return [message.value for message in client.queue(name).peek()] == [name]


def topics(client, name):
    subscription = client.topic(name).subscribe()
    return client.topic(name).publish(name).result(WAIT) == 1 and subscription


def locks(client, name):
    return client.lock(name).acquire(timeout=0)


def counters(client, name):
    return client.counter(name).add(1) == 1


def events(client, name):
    was_set = client.event(name).is_set()
    client.event(name).set()
    return not was_set


def schedules(client, name):
    client.schedule(name, "@yearly", len, name)
    return len(client.schedules()) == NAMES.index(name) + 1


def actors(client, name):
    return client.actor(list, name=name) == client.get_actor(name)


def batches(client, name):
    with client.detached(name) as batch:
        batch.submit(len, name)
    return client.gather(client.attach(name)) == [len(name)]


def caches(client, name):
    return client.cache(name).increment("hits") == client.cache("shared").increment(name) == 1


def labels(client, name):
    future = client.options(anti_affinity={"site": name}).submit(abs, 0)
    future.result(WAIT)
    return {node.session: node.labels["site"] for node in client.nodes()}[future.outcome.worker] != name


@pytest.fixture(scope="module")
def client():
    with temporary_cluster() as cluster:
        cluster.scheduler()
        for name in NAMES:
            cluster.worker("--label", f"site={name}", name=f"worker{len(name)}")
        with cluster.client() as made:
            yield made


@pytest.mark.parametrize(
    "use",
    [
        *(job_keys, held_keys, rates, limits, steps, queues, topics, locks, counters, events, schedules),
        *(actors, batches, caches, labels),
    ],
)
def test_the_second_spelling_is_a_new_name(client, use):
    """Each use is true if it has found its name unused, and returns what has to stay held."""
    assert all([use(client, name) for name in NAMES])  # noqa: C419


def test_spellings_that_were_stored_as_one_name_stay_together(cluster):
    cluster.expected_dead.add("scheduler")
    state = cluster.directory / "state"
    shutil.copytree(SPELLINGS, state).chmod(0o700)
    for number in (1, 2):
        scheduler = cluster.scheduler("--state", str(state))
        with cluster.client() as client:
            assert [message.value for message in client.queue(COMPOSED).peek()] == ["kept", "kept too"]
            assert (client.schedules(), client.counter(COMPOSED).get()) == ([], 2)
            assert client.counter(DECOMPOSED).add(1) == number
        scheduler.terminate()
        assert scheduler.wait(WAIT) == 0
