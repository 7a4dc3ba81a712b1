"""Queues and topics on Redis, beyond the common contract: plain clients, security, lost replies."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import json
import pickle
import signal
import socket
import subprocess
import sys
import traceback
import uuid
from pathlib import Path

import msgpack
import pytest
from kit import broker as broker_kit
from kit.cluster import ROOT, eventually
from kit.ports import free_port
from kit.proxy import Proxy
from kit.redis_server import RedisServer

import isthmus

SECONDS = 60


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with RedisServer(tmp_path_factory.mktemp("redis")) as started:
        yield started


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1) as started:
        yield started


@pytest.fixture
def plain(server):
    with server.plain() as connected:
        yield connected


@pytest.fixture
def name():
    return uuid.uuid4().hex


@pytest.fixture
def jobs(client, server, name):
    return client.queue(name, broker=f"{server.url}?lease=0.5")


def read_plainly(plain, name, count):
    """Pairs of an entry and its fields."""
    reply = plain.xreadgroup("isthmus", "shipper", {name: ">"}, count)
    return reply[0][1] if reply else []


@pytest.mark.timing
def test_a_plain_client_produces(jobs, plain, name):
    waiting = jobs.consume(timeout=SECONDS)
    entry = plain.xadd(name, {"json": '{"order": 7}', "id": "its own", "isthmus-deliveries": "nan"})
    plain.xadd(name, {"order": 7})
    plain.xadd(name, {"json": "{"})
    plain.xadd(name, {"bytes": bytes((8 << 20) + 1)})
    plain.xadd(name, {"bytes": b"\xff"})
    plain.xadd(name, {"msgpack": msgpack.packb([1.5])})
    taken = [next(waiting) for _ in range(3)]
    assert [message.value for message in taken] == [{"order": 7}, b"\xff", [1.5]]
    assert (taken[0].id, taken[0].deliveries) == (entry.decode(), 1)
    jobs.ack(taken).result(SECONDS)
    assert plain.xlen(name) == 0
    dead = plain.xrange(f"{name}.dead")
    assert dead[0][1][b"order"] == b"7"
    for (_, fields), cause in zip(dead, [b"none of the fields", b"JSONDecodeError", b"8388608"], strict=True):
        assert cause in fields[b"isthmus-reason"]
    assert [letter.value for letter in jobs.dead_letters.peek()] == [b"", b"{", b""]


def test_a_plain_client_consumes_and_the_stream_stays_small(client, server, plain, name):
    jobs = client.queue(name, broker=server.url, codec="json", max_messages=600)
    jobs.put("held for long").result(SECONDS)
    assert len(read_plainly(plain, name, 1)) == 1
    sent, got = jobs.put_many({"order": number} for number in range(2_000)), []

    def has_all():
        assert plain.xlen(name) <= 600
        for entry, fields in read_plainly(plain, name, 500):
            got.append(json.loads(fields[b"json"])["order"])
            plain.xack(name, "isthmus", entry)
        return len(got) == 2_000

    eventually(has_all, "all messages have arrived")
    assert (sent.result(SECONDS), got) == (2_000, list(range(2_000)))
    eventually(lambda: plain.xlen(name) == 1, "what was acknowledged is deleted")
    assert (jobs.status().held, jobs.status().bytes) == (1, len('"held for long"'))


@pytest.mark.timing
def test_a_plain_consumer_gets_delayed_and_rejected_messages(jobs, plain, name):
    jobs.put(b"rejected")
    jobs.get(SECONDS).nack().result(SECONDS)
    jobs.put(b"delayed", delay=0.1)
    got = []

    def has_both():
        got.extend(fields[b"bytes"] for _, fields in read_plainly(plain, name, 2))
        return len(got) == 2

    eventually(has_both, "both have arrived")
    assert sorted(got) == [b"delayed", b"rejected"]
    with pytest.raises(TimeoutError):
        jobs.get(0)


def test_plain_clients_publish_and_subscribe(client, server, plain, name):
    prices = client.topic(name, broker=server.url)
    with prices.subscribe(timeout=SECONDS) as subscription:
        plain.xadd(f"isthmus:topic:{name}", {"json": "["})
        plain.xadd(f"isthmus:topic:{name}", {"json": "1"})
        with pytest.raises(isthmus.ServiceError, match="cannot be decoded"):
            next(subscription)
        assert (next(subscription), subscription.missed) == (1, 1)
    assert prices.publish(b"two").result(SECONDS) == 0
    assert plain.xrevrange(f"isthmus:topic:{name}", count=1)[0][1][b"bytes"] == b"two"


def test_a_slow_subscriber_gets_an_error_at_the_gap(client, server, name):
    topic = client.topic(name, broker=server.url)
    with topic.subscribe(timeout=SECONDS) as values:
        topic.publish_many(bytes([number]) * (7 << 20) for number in range(10)).result(SECONDS)
        with pytest.raises(isthmus.ServiceError, match="has missed 1 messages"):
            next(values)
        assert (next(values)[0], values.missed) == (1, 1)


class Touch:
    def __init__(self, path):
        self.path = path

    def __reduce__(self):
        return Path.touch, (self.path,)


@pytest.mark.timing
def test_pickles_need_the_codec_on_both_sides(client, server, jobs, plain, name, tmp_path):
    day = (dt.date(2030, 1, 2),)
    with pytest.raises(isthmus.NotSerializable, match='codec="pickle"'):
        jobs.put(day)
    plain.xadd(name, {"pickle": pickle.dumps(Touch(tmp_path / "ran"))})
    assert isinstance(jobs.peek()[0].value, bytes)
    assert list(jobs.consume(timeout=0)) == []
    letter = jobs.dead_letters.get(SECONDS)
    assert 'codec="pickle"' in letter.reason
    assert not (tmp_path / "ran").exists()
    trusting = client.queue(name, broker=server.url, codec="pickle")
    trusting.put(day)
    assert trusting.get(SECONDS).value == day


def test_peek_purge_refill_and_delete(client, server, plain, name):
    jobs = client.queue(name, broker=server.url, max_deliveries=1)
    jobs.put_many(range(1_203))
    jobs.put("later", delay=3_600)
    held = jobs.get(SECONDS)
    jobs.get(SECONDS).nack(reason="broken")
    assert [message.value for message in jobs.peek(2)] == [2, 3]
    assert (jobs.purge(), jobs.refill()) == (1_202, 1)
    again = jobs.get(0)
    assert (again.value, again.deliveries, again.reason) == (1, 1, None)
    jobs.ack([held, again]).result(SECONDS)
    with pytest.raises(isthmus.NotHeld):
        jobs.ack([held]).result(SECONDS)
    assert jobs.status().bytes == 0
    jobs.delete()
    assert not plain.exists(name)
    assert jobs.status().max_deliveries == 5
    with pytest.raises(isthmus.ServiceError, match="no serve"):
        jobs.serve(print)


@pytest.mark.timing
def test_a_dropped_message_comes_again_and_a_busy_consumer_keeps_no_others(jobs):
    jobs.put_many(range(200))
    assert jobs.get(SECONDS).deliveries == 1
    busy = jobs.consume()
    taken = [next(busy) for _ in range(20)]
    assert (taken[0].value, taken[0].deliveries) == (0, 2)
    eventually(lambda: jobs.status().held == 20, "the prefetched messages are back")
    assert next(busy).value == 20


@pytest.mark.timing
def test_asyncio(client, server, jobs, name):
    async def program():
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(jobs.get_async(), 0.05)
        assert await jobs.put_many(["a", "b"]) == 2
        got = []
        async with jobs.consume(timeout=0) as consumer:
            async for message in consumer:
                got.append((message.value, message.deliveries))
                await message.ack()
        prices = client.topic(name, broker=server.url)
        async with prices.subscribe() as subscription:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(subscription), 0.05)
            await prices.publish("tick")
            return got, await anext(subscription)

    assert asyncio.run(program()) == ([("a", 1), ("b", 1)], "tick")


@pytest.mark.timing
def test_a_task_lends_its_slot_and_what_it_holds_ends_with_it(client, server, jobs, name):
    def keep(queue):
        queue.dead_letters.put("started")
        sys.kept_message = queue.get(SECONDS)
        return sys.kept_message.value

    def put(queue, value):
        queue.put(value, when_full="fail")

    keeping = client.submit(keep, jobs)
    jobs.dead_letters.get(SECONDS).ack()
    # There is only one slot.
    client.submit(put, jobs, "first").result(SECONDS)
    assert keeping.result(SECONDS) == "first"
    assert (jobs.status().ready, jobs.peek()[0].deliveries) == (1, 2)
    client.queue(name, broker=server.url, max_messages=1)
    assert isinstance(client.submit(put, jobs, "second").exception(SECONDS), isthmus.QueueFull)


@pytest.mark.timing
def test_a_shutdown_sends_the_puts_and_gives_back_the_messages(cluster, server, jobs, name):
    cluster.scheduler()
    with cluster.client() as other:
        queue = other.queue(name, broker=server.url)
        queue.put("held")
        message = queue.get(SECONDS)
        for number in range(1_000):
            queue.put(number)
    assert (jobs.status().ready, jobs.status().held) == (1_001, 0)
    assert isinstance(message.ack().exception(SECONDS), isthmus.ClusterError)
    with pytest.raises(RuntimeError, match="shutdown"):
        queue.put("too late")


@pytest.mark.timing
def test_a_consumer_without_heartbeats_keeps_its_message_while_it_is_connected(cluster, server, jobs, name):
    """A stopped process stands for one in which a long call holds the GIL."""
    cluster.scheduler()
    jobs.put("first")
    command = [
        sys.executable,
        "-m",
        broker_kit.__name__,
        "redis",
        cluster.directory,
        f"{server.url}?lease=0.2",
        name,
    ]
    with subprocess.Popen(
        [*command, "60"], cwd=ROOT / "Tests", stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout.readline() == b"first\n"
        process.send_signal(signal.SIGSTOP)
        try:
            assert list(jobs.consume(timeout=1.5)) == []
        finally:
            process.send_signal(signal.SIGCONT)
    assert (process.returncode, jobs.status().held) == (0, 0)


class LosingProxy(Proxy):
    """Passes requests on to Redis. Of those with one of `words`, it drops the reply with the connection."""

    def __init__(self, port):
        self.words, self._doomed = set(), set()
        super().__init__(port)

    def pump(self, source, sink):
        with contextlib.suppress(OSError), source:
            is_request = source.getsockname()[1] == self.port
            while (data := source.recv(1 << 16)) and source not in self._doomed:
                for word in [word for word in self.words if is_request and b"\n%b\r" % word in data]:
                    self.words.discard(word)
                    self._doomed.add(sink)
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)


def test_a_call_whose_reply_was_lost_has_no_second_effect(client, server, name):
    with contextlib.closing(LosingProxy(server.port)) as proxy:
        url = f"redis://127.0.0.1:{proxy.port}"
        jobs, prices = client.queue(name, broker=url), client.topic(name, broker=url)
        proxy.words |= {b"put", b"take", b"settle"}
        message_id = jobs.put("once").result(SECONDS)
        message = jobs.get(SECONDS)
        assert (message.id, message.deliveries) == (message_id, 1)
        message.ack().result(SECONDS)
        assert (proxy.words, jobs.status().ready, jobs.status().held) == (set(), 0, 0)
        subscription = prices.subscribe(timeout=SECONDS)
        proxy.words |= {b"put", b"take"}
        prices.publish("once").result(SECONDS)
        assert (next(subscription), proxy.words) == ("once", set())
        prices.publish("end")
        assert (next(subscription), subscription.missed) == ("end", 0)


def told(error):
    return "".join(traceback.format_exception_only(error)) + repr((error.__cause__, error.__context__))


def test_passwords_stay_secret(client, tmp_path):
    with RedisServer(tmp_path, "--requirepass", "hunter/2") as guarded:
        host = guarded.url.removeprefix("redis://")
        jobs = client.queue("jobs", broker=f"redis://:hunter%2F2@{host}/3")
        jobs.put(1)
        assert jobs.get(SECONDS).value == 1
        assert "hunter" not in repr(jobs)
        with pytest.raises(TypeError, match="its URL has a password"):
            pickle.dumps(jobs)
        for url, words in {
            f"redis://:hunter3@{host}": "refuses the user or the password",
            f"redis://nobody:hunter3@{host}": "refuses the user or the password",
            f"redis://{host}": "refuses the user or the password",
            f"redis://:hunter/2@{host}": "percent escapes",
            f"redis://me:hunter/2@{host}": "percent escapes",
            f"redis://{host}?password=hunter2": "list of options",
            f"redis://:hunter3@{host}?lease=0": "lease= in the broker's URL takes",
            f"amqp://:hunter3@{host}": "scheme",
            f"redis://:hunter3@127.0.0.1:{free_port()}": "cannot be reached",
        }.items():
            with pytest.raises((isthmus.ServiceError, ValueError), match=words) as caught:
                client.queue("jobs", broker=url)
            assert "hunter" not in told(caught.value)


@pytest.mark.needs("openssl")
def test_tls_checks_the_certificate(client, tmp_path):
    port, key, certificate = free_port(), tmp_path / "key.pem", tmp_path / "certificate.pem"
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test -addext"
    files = ["-keyout", key, "-out", certificate]
    subprocess.run([*request.split(), "subjectAltName=IP:127.0.0.1", *files], check=True, capture_output=True)
    tls = ["--tls-port", str(port), "--tls-cert-file", certificate, "--tls-key-file", key]
    with RedisServer(tmp_path, *tls, "--tls-auth-clients", "no"):
        jobs = client.queue("jobs", broker=f"rediss://127.0.0.1:{port}?ca={certificate}")
        jobs.put("secret")
        jobs.get(SECONDS).ack().result(SECONDS)
        with pytest.raises(isthmus.ServiceError, match="CERTIFICATE_VERIFY_FAILED"):
            client.queue("jobs", broker=f"rediss://127.0.0.1:{port}")


def test_a_full_redis_can_be_drained_and_an_absent_one_ends_the_waits(client, tmp_path):
    with RedisServer(tmp_path) as small, small.plain() as plain:
        jobs = client.queue("jobs", broker=f"{small.url}?reconnect_timeout=0.5")
        jobs.put_many(["a", "b"]).result(SECONDS)
        plain.config_set("maxmemory", 1)
        with pytest.raises(isthmus.ServiceError, match="out of memory"):
            jobs.put("c").result(SECONDS)
        jobs.get(SECONDS).ack().result(SECONDS)
        assert jobs.status().ready == 1
    with pytest.raises(TimeoutError):
        jobs.get(0)
    with pytest.raises(isthmus.ServiceError, match="cannot be reached"):
        jobs.put("d").result(SECONDS)


def test_foreign_keys_and_layouts_are_refused(client, server, plain, name):
    plain.set(f"{name}.dead", "of another program")
    with pytest.raises(isthmus.ServiceError, match="choose another name"):
        client.queue(name, broker=server.url)
    plain.hset(f"isthmus:queue-meta:{name}", "layout", 2)
    with pytest.raises(isthmus.ServiceError, match="layout 2"):
        client.queue(name, broker=server.url)
    with pytest.raises(ValueError, match="must not begin"):
        client.queue("isthmus:{default}:log", broker=server.url)


def test_without_the_library_the_error_names_the_extra(client, server, name, monkeypatch):
    monkeypatch.setitem(sys.modules, "redis", None)
    with pytest.raises(ImportError, match=r"isthmus\[redis\]"):
        client.queue(name, broker=server.url)


@pytest.mark.timing
def test_a_queue_of_layout_1_opens(client, server, plain):
    plain.set_response_callback("XCLAIM", lambda reply: reply)
    for line in (ROOT / "Tests/Releases/stored/redis-queue-1.txt").read_text().splitlines():
        if not line.startswith("#"):
            plain.execute_command(*line.split())
    stored = client.queue("stored", broker=f"{server.url}?lease=0.1")
    consumer = stored.consume(timeout=SECONDS)
    taken = [next(consumer) for _ in range(4)]
    assert {(message.value, message.id, message.deliveries) for message in taken} == {
        (b"returned", "1000-0", 2), (b"held", "1000-1", 2),
        (b"ready", "1000-2", 1), (b"delayed", "1000-3", 3),
    }  # fmt: skip
    assert (stored.status().max_deliveries, stored.status().bytes) == (7, 24)
    assert [(one.value, one.reason) for one in stored.dead_letters.peek()] == [(b"dead", "broken")]


@pytest.mark.timing
def test_a_forked_child_has_a_lane_of_its_own(cluster, server, jobs, name):
    cluster.scheduler()
    program = f"""if True:
        import os, isthmus
        jobs = isthmus.Client({cluster.address!r}).queue({name!r}, broker={server.url!r})
        jobs.put("parent")
        message = jobs.get()
        if not os.fork():
            del message
            jobs.put("child").result()
            os._exit(0)
        assert os.wait()[1] == 0
        message.ack().result()
    """
    subprocess.run([sys.executable, "-c", program], check=True, timeout=SECONDS)
    assert [message.value for message in jobs.peek()] == ["child"]


def test_a_stream_with_another_group_is_refused(client, server, plain, name):
    plain.xadd(name, {"json": "1"})
    plain.xgroup_create(name, "billing", "0")
    with pytest.raises(isthmus.ServiceError, match=r"consumer group 'billing'.*another name"):
        client.queue(name, broker=server.url)
    assert [group["name"] for group in plain.xinfo_groups(name)] == [b"billing"]


@pytest.mark.timing
def test_a_group_that_is_added_later_loses_nothing(jobs, plain, name):
    plain.xgroup_create(name, "billing", "0")
    jobs.put_many([1, 2]).result(SECONDS)
    plain.xack(name, "isthmus", read_plainly(plain, name, 1)[0][0])
    for removal in (lambda: jobs.get(SECONDS), jobs.purge, jobs.delete):
        with pytest.raises(isthmus.ServiceError, match="consumer group 'billing'"):
            removal()
    assert len(plain.xreadgroup("billing", "clerk", {name: ">"})[0][1]) == 2
    plain.xgroup_destroy(name, "billing")
    assert jobs.get(SECONDS).value == 2


def test_arguments_are_those_of_the_scheduler_s_queues(client, server, name):
    jobs, moment = client.queue(name, broker=server.url, max_bytes="1MiB"), dt.timedelta(milliseconds=10)
    for send in (jobs.put_many, client.topic(name, broker=server.url).publish_many):
        with pytest.raises(TypeError, match="list of the messages"):
            send("abc")
    assert list(jobs.consume(timeout=moment)) == []
    jobs.put(1, delay=moment)
    jobs.get(dt.timedelta(seconds=SECONDS)).nack(moment).result(SECONDS)
    assert (jobs.status().max_bytes, jobs.status().trouble) == (1 << 20, None)
