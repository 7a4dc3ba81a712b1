"""Consumers and readers at a round trip of 150 ms. Without prefetch, each would take half a minute."""

import contextlib
import itertools
import os
import queue
import socket
import subprocess
import threading
import time
import uuid
from types import SimpleNamespace

import pytest
from kit.cluster import RELEASE, eventually, temporary_cluster
from kit.ports import free_port
from kit.proxy import Proxy
from kit.redis_server import RedisServer

from isthmus import Client

ROUND_TRIP = 0.15
COUNT = 200
#: A third of what one round trip for each message would take.
SECONDS_MAX = COUNT * ROUND_TRIP / 3

brokers = pytest.mark.parametrize(
    "jobs", ["cluster", pytest.param("redis", marks=pytest.mark.long)], indirect=True
)


class FarProxy(Proxy):
    """Delays bytes without limiting their rate."""

    def pump(self, source, sink):
        line = queue.SimpleQueue()

        def deliver():
            with contextlib.suppress(OSError), sink:
                for due, data in iter(line.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        threading.Thread(target=deliver, daemon=True).start()
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65_536):
                line.put((time.monotonic() + ROUND_TRIP / 2, data))
        line.put(None)


@pytest.fixture(scope="module")
def site():
    port = free_port()
    with contextlib.closing(FarProxy(port)) as proxy, temporary_cluster() as cluster:
        keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{proxy.port}"
        cluster.scheduler("--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys))
        with Client(address, keys=keys / "client.key") as far:
            yield SimpleNamespace(cluster=cluster, near=cluster.client(), far=far, key=keys / "client.key")


@pytest.fixture
def jobs(request, site, tmp_path):
    """One queue from near and from far."""
    name = uuid.uuid4().hex
    if request.param == "cluster":
        yield SimpleNamespace(near=site.near.queue(name), far=site.far.queue(name), url="")
        return
    with (
        RedisServer(tmp_path) as server,
        contextlib.closing(FarProxy(server.port)) as proxy,
        site.cluster.client() as client,
    ):
        url = f"redis://127.0.0.1:{proxy.port}"
        yield SimpleNamespace(
            near=client.queue(name, broker=server.url), far=client.queue(name, broker=url), url=url
        )


def work(messages, seconds):
    for message in messages:
        time.sleep(seconds)
        message.ack()
        yield message.value, message.deliveries


@brokers
def test_prefetch_follows_the_link(jobs):
    jobs.near.put_many(range(COUNT)).result(60)
    began = time.monotonic()
    with jobs.far.consume() as messages:
        assert list(work(itertools.islice(messages, COUNT), 0.01)) == [(n, 1) for n in range(COUNT)]
    eventually(lambda: not jobs.near.status().held, "all are acknowledged")
    assert time.monotonic() - began < SECONDS_MAX


@brokers
def test_so_it_does_in_swift(site, jobs):
    jobs.near.put_many(range(COUNT)).result(60)
    command = [RELEASE / "RedisPeer", "work", site.far.address, jobs.url, jobs.near.name]
    seconds = subprocess.check_output(command, env=os.environ | {"PEER_KEY": str(site.key)}, timeout=120)
    assert float(seconds) < SECONDS_MAX
    assert (jobs.near.status().ready, jobs.near.status().held) == (0, 0)


@pytest.mark.long
@brokers
@pytest.mark.parametrize(("prefetch", "seconds", "most"), [(2, 0.01, 2), (None, 2, 1)])
def test_slow_work_and_a_given_prefetch_leave_the_rest_to_others(jobs, prefetch, seconds, most):
    jobs.near.put_many(range(COUNT)).result(60)
    with jobs.far.consume(prefetch) as messages:
        for done, _ in enumerate(work(itertools.islice(messages, 4 * most), seconds)):
            assert jobs.near.status().ready >= COUNT - done - most


@pytest.mark.long
@brokers
def test_a_consumer_that_stalls_gives_back(jobs):
    jobs.near.put_many(range(COUNT)).result(60)
    with jobs.far.consume() as messages:
        list(work(itertools.islice(messages, 40), 0.01))
        eventually(lambda: jobs.near.status().ready == COUNT - 40, "the others are back")
        assert next(work(messages, 0)) == (40, 1)


@pytest.mark.long
@brokers
def test_an_empty_queue_is_not_taken_for_a_slow_link(jobs):
    for delay in (1, 2, *[3] * 10):
        jobs.near.put(0, delay=delay)
    with jobs.near.consume() as messages:
        list(work(itertools.islice(messages, 5), 0.3))
        assert jobs.near.status().ready == 7


@pytest.mark.long
def test_subscriptions_and_streams_do_not_wait_for_each_item(site):
    site.cluster.worker()
    began = time.monotonic()
    with site.far.topic("news").subscribe(when_slow="wait") as news:
        site.near.topic("news").publish_many(range(COUNT))
        assert list(itertools.islice(news, COUNT)) == list(range(COUNT))
    assert list(site.far.stream(iter, range(COUNT))) == list(range(COUNT))
    assert time.monotonic() - began < SECONDS_MAX
