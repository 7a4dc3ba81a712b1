"""What queues and topics promise on each transport; docs/reference/services.md has it as a table."""

from __future__ import annotations

import contextlib
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent import futures
from pathlib import Path

import grpc
import pytest
from kit import broker as broker_kit
from kit.broker import SECONDS, Refused, connect
from kit.cluster import ROOT, Cluster, eventually
from kit.grpc_broker import Broker
from kit.redis_server import RedisServer

pytestmark = pytest.mark.timing

#: Of a consumer in another process. Sessions with the scheduler need heartbeats, also on a busy machine.
LEASES = {"zeromq": 3.0, "grpc": 0.5, "redis": 0.5}
#: A topic keeps 64 MiB. These messages are more than that and all buffers on the way.
CHUNK, CHUNKS = 256 << 10, 440


class Servers:
    def __init__(self, directory, redis):
        self.cluster, self.redis = Cluster(directory), redis
        self.url = f"{redis.url}?lease={LEASES['redis']}"

    def start_scheduler(self):
        self.cluster.scheduler("--state", str(self.cluster.directory / "state"))
        # It answers as a standby while it reads its journal.
        with Broker(self.cluster.directory / "control.sock") as broker:
            # Channels share their connection, and the pause after one has failed.
            grpc.channel_ready_future(broker.channel).result(SECONDS)
            eventually(lambda: broker.check("isthmus.broker.v1.Broker") == "SERVING", "it leads")

    @contextlib.contextmanager
    def down(self, kind):
        self.redis.kill() if kind == "redis" else self.cluster.kill("scheduler")
        try:
            yield
        finally:
            self.redis.start() if kind == "redis" else self.start_scheduler()

    @contextlib.contextmanager
    def consumer_process(self, kind, name):
        """A process that holds the first message."""
        lease = LEASES["zeromq"] if kind == "zeromq" else SECONDS
        command = [
            sys.executable,
            "-m",
            broker_kit.__name__,
            kind,
            self.cluster.directory,
            self.url,
            name,
            str(lease),
        ]
        with subprocess.Popen(
            command, cwd=ROOT / "Tests", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as process:
            try:
                assert process.stdout.readline() == "first\n"
                yield process
            finally:
                process.kill()


@pytest.fixture(scope="module")
def servers():
    with tempfile.TemporaryDirectory(prefix="isthmus-test-") as folder, RedisServer(Path(folder)) as redis:
        made = Servers(Path(folder), redis)
        try:
            made.start_scheduler()
            yield made
        finally:
            made.cluster.stop_everything()


@pytest.fixture(params=["zeromq", "grpc", "redis"])
def kind(request):
    return request.param


@pytest.fixture
def via(servers, kind):
    with contextlib.closing(connect(kind, servers.cluster.directory, servers.url)) as transport:
        yield transport


@pytest.fixture
def name():
    return uuid.uuid4().hex


def drain(via, name, count, prefetch=1):
    """Take and acknowledge so many messages."""
    consumer, taken = via.consume(name, prefetch), []
    for _ in range(count):
        taken.append(via.take(consumer))
        via.ack(consumer, taken[-1])
    consumer.close()
    return taken


def values(messages):
    return [message.value for message in messages]


def figures(via, name):
    status = via.status(name)
    return {key: status[key] for key in ("ready", "delayed", "held", "dead") if status[key]}


def test_messages_keep_their_order_and_their_values(via, name):
    sent = [None, True, -7, 2.5, "zwölf", b"\x00\xff", [1, [2]], {"order": {"n": 7}}, *range(30)]
    via.put(name, *sent[:20])
    for value in sent[20:]:
        via.put(name, value)
    taken = drain(via, name, len(sent), prefetch=7)
    assert values(taken) == sent
    assert len({message.id for message in taken}) == len(sent)
    assert {(message.deliveries, message.reason) for message in taken} == {(1, None)}
    assert figures(via, name) == {}


def test_a_delayed_message_waits_and_holds_up_no_other(via, name):
    via.put(name, "next year", delay=365 * 86_400)
    via.put(name, "now")
    start = time.monotonic()
    via.put(name, *range(12), delay=0.3)
    consumer = via.consume(name, 13)
    taken = [via.take(consumer), via.take(consumer)]
    assert time.monotonic() - start >= 0.3
    taken += [via.take(consumer) for _ in range(11)]
    assert values(taken) == ["now", *range(12)]
    assert figures(via, name) == {"delayed": 1, "held": 13}


def test_priorities(via, kind, name):
    via.put(name, "a", "b")
    if kind == "redis":
        with pytest.raises(Refused, match=r"unsupported.*no priority"):
            via.put(name, "urgent", priority=5)
        assert figures(via, name) == {"ready": 2}
        return
    via.put(name, "last", priority=-1)
    via.put(name, "urgent", "urgent too", priority=5)
    assert values(drain(via, name, 5)) == ["urgent", "urgent too", "a", "b", "last"]


def test_a_slow_consumer_has_only_its_prefetch_and_gives_it_back_in_order(via, name):
    via.put(name, *range(10))
    slow = via.consume(name, 3)
    first = via.take(slow)
    eventually(lambda: figures(via, name) == {"ready": 7, "held": 3}, "it has three messages")
    assert values(drain(via, name, 7)) == list(range(3, 10))
    via.ack(slow, first)
    slow.close()
    via.put(name, 10)
    rest = drain(via, name, 3)
    assert values(rest) == [1, 2, 10]
    # The end of a gRPC stream does not say whether the oldest message was tried.
    assert [message.deliveries for message in rest[1:]] == [1, 1]


def test_a_rejected_message_comes_again_and_ends_as_a_dead_letter(via, name):
    via.configure(name, max_deliveries=3)
    via.put(name, "bad")
    consumer, seen = via.consume(name), []
    for delay in (0, 0.05, 0):
        seen.append(via.take(consumer))
        via.nack(consumer, seen[-1], delay=delay, reason="no stock")
    assert [(one.id, one.deliveries) for one in seen] == [(seen[0].id, number) for number in (1, 2, 3)]
    via.put(name, "hopeless")
    via.nack(consumer, via.take(consumer), reason="no such customer", dead=True)
    assert figures(via, name) == {"dead": 2}
    bad, hopeless = drain(via, f"{name}.dead", 2)
    assert (bad.value, hopeless.value, hopeless.reason) == ("bad", "hopeless", "no such customer")
    assert "3" in bad.reason
    assert "no stock" in bad.reason


@pytest.mark.parametrize("bound", [{"max_messages": 2}, {"max_bytes": 25_000}], ids=["count", "bytes"])
def test_at_the_bound_a_put_fails_or_waits(via, name, bound):
    a, b, c = (letter * 10_000 for letter in "abc")
    via.configure(name, **bound)
    via.put(name, a, b)
    with pytest.raises(Refused, match=r"^\('full'"):
        via.put(name, c, when_full="fail")
    with futures.ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(via.put, name, c)
        assert not futures.wait([waiting], 0.2).done
        assert values(drain(via, name, 3)) == [a, b, c]
        waiting.result()


def test_a_long_job_is_not_delivered_twice(servers, via, kind, name):
    via.put(name, "first")
    with servers.consumer_process(kind, name) as process:
        assert via.is_silent(name, LEASES[kind] + 1)
        process.stdin.close()
        assert process.wait(SECONDS) == 0
    assert figures(via, name) == {}


def test_the_message_of_a_killed_consumer_comes_again(servers, via, kind, name):
    via.put(name, "first")
    with servers.consumer_process(kind, name):
        assert figures(via, name) == {"held": 1}
    (message,) = drain(via, name, 1)
    assert (message.value, message.deliveries) == ("first", 2)


def test_a_message_that_cannot_be_decoded_is_the_only_dead_letter(via, name):
    via.put(name, "before")
    via.put_undecodable(name)
    via.put(name, "after")
    taken = drain(via, name, 2, prefetch=3)
    assert [(message.value, message.deliveries) for message in taken] == [("before", 1), ("after", 1)]
    eventually(lambda: figures(via, name) == {"dead": 1}, "it is a dead letter")
    (letter,) = drain(via, f"{name}.dead", 1)
    assert "decoded" in letter.reason or "pickle" in letter.reason


def test_the_size_limit(via, name):
    with pytest.raises(Refused, match=r"^\('tooLarge'.*(8388608|8 MiB)"):
        via.put(name, bytes((8 << 20) + 1))
    largest = bytes((8 << 20) - 16)
    via.put(name, largest)
    assert values(drain(via, name, 1)) == [largest]


def test_what_is_confirmed_survives_a_restart(servers, via, kind, name):
    via.put(name, "acknowledged", "held", "ready")
    via.put(name, "delayed", delay=3_600)
    consumer = via.consume(name, 2)
    acknowledged, held = via.take(consumer), via.take(consumer)
    via.ack(consumer, acknowledged)
    if kind == "grpc":
        # The stream ends with the server, and the program has to repeat what was not confirmed.
        with servers.down(kind), pytest.raises(Refused, match="None"):
            via.put(name, "meanwhile")
        with pytest.raises(grpc.RpcError):
            [consumer.get() for _ in range(2)]
        via.close()
        via.connect()
        eventually(lambda: figures(via, name) == {"ready": 2, "delayed": 1}, "the messages are back")
        assert values(drain(via, name, 2)) == ["held", "ready"]
    else:
        queue = via.queue(name)
        with servers.down(kind):
            put, ack = queue.put("meanwhile"), held.ack()
        put.result(SECONDS)
        ack.result(SECONDS)
        taken = [via.take(consumer), via.take(consumer)]
        assert [(one.value, one.deliveries) for one in taken] == [("ready", 1), ("meanwhile", 1)]
        queue.ack(taken).result(SECONDS)
    assert figures(via, name) == {"delayed": 1}


def test_a_subscription_and_a_restart(servers, via, kind, name):
    subscription = via.subscribe(name)
    with servers.down(kind):
        pass
    if kind == "grpc":
        # The subscriber is told, and does not miss messages silently.
        with pytest.raises(grpc.RpcError):
            next(subscription)
    else:
        assert via.publish(name, "later") == 1
        assert next(subscription) == ("later", 0)


def test_each_subscriber_gets_each_later_message_in_order(via, name):
    assert via.publish(name, "too early") == 0
    subscriptions = [via.subscribe(name), via.subscribe(name, "wait")]
    assert [via.publish(name, {"tick": tick}) for tick in range(20)] == [2] * 20
    for subscription in subscriptions:
        assert [next(subscription) for _ in range(20)] == [({"tick": tick}, 0) for tick in range(20)]


def chunk(number):
    return number.to_bytes(2, "big") * (CHUNK // 2)


def test_a_slow_subscriber_holds_the_publisher_back_or_is_told_what_it_has_missed(via, name):
    holding, dropping, confirmed = via.subscribe(name, "wait"), via.subscribe(name), []
    with futures.ThreadPoolExecutor(1) as thread:
        publishing = thread.submit(confirmed.extend, (via.publish(name, chunk(n)) for n in range(CHUNKS)))
        eventually(lambda: len(confirmed) > 250, "the topic is nearly full")
        assert not futures.wait([publishing], 0.5).done
        # The other subscriber, which still reads nothing, costs this one nothing.
        for number in range(CHUNKS):
            assert next(holding) == (chunk(number), 0)
        publishing.result()
    for received, (value, missed) in enumerate(dropping):
        assert value == chunk(received + missed)
        if received + missed == CHUNKS - 1:
            break
    assert 0 < missed == CHUNKS - 1 - received
