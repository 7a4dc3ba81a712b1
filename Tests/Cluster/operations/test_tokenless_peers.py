"""What a peer without a token can do to the control port and to the dashboard's port."""

import contextlib
import random
import re
import select
import socket
import ssl
import struct
import time
from pathlib import Path

import grpc
import psutil
import pytest
from kit.cluster import eventually
from kit.dashboard import CERTIFICATE, KEY, Dashboard, next_event, token_file
from kit.grpc_broker import SECONDS, Broker, health_messages, messages

TOKEN = "t" * 64
FUZZ_ROUNDS = 200
DATA, HEADERS, PRIORITY, RESET, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONTINUATION = range(10)
END_STREAM, END_HEADERS, PADDED = 1, 4, 8
CHECK, WATCH = "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch"
PROBE = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"


def frame(kind, flags=0, stream=0, body=b""):
    return len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + body


def fields(path, timeout="60S"):
    pairs = {":path": path, "content-type": "application/grpc", "grpc-timeout": timeout}
    # The first two bytes mean POST and https.
    return b"\x83\x87" + "".join(f"\0{len(k):c}{k}{len(v):c}{v}" for k, v in pairs.items()).encode()


def begin(stream, path=CHECK, **options):
    return frame(HEADERS, END_HEADERS, stream, fields(path, **options))


def call(stream, path=CHECK, **options):
    return begin(stream, path, **options) + frame(DATA, END_STREAM, stream, bytes(5))


class Ports(contextlib.ExitStack):
    """A scheduler with both ports, and the connections that a test opens."""

    def __init__(self, cluster, *arguments):
        super().__init__()
        self.dashboard = Dashboard.start(
            cluster, "--control-listen", "127.0.0.1:0", "--control-certificate", CERTIFICATE,
            "--control-key", KEY, "--control-tokens", token_file(cluster.directory / "tokens", TOKEN),
            *arguments,
        )  # fmt: skip
        self.control = int(re.search(r'"control":"https://127.0.0.1:(\d+)', cluster.log("scheduler"))[1])
        self.process = psutil.Process(cluster.processes["scheduler"].pid)
        self.tls = ssl.create_default_context(cafile=CERTIFICATE)

    def tcp(self, port, data=b"", source="127.0.0.1"):
        peer = self.enter_context(socket.create_connection(("127.0.0.1", port), SECONDS, (source, 0)))
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return send(peer, data)

    def http(self, data=b""):
        return self.tcp(self.dashboard.port, data)

    def http2(self, data=b""):
        peer = self.enter_context(self.tls.wrap_socket(self.tcp(self.control), server_hostname="localhost"))
        return send(peer, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS) + frame(SETTINGS, 1) + data)

    def broker(self, token=TOKEN):
        return self.enter_context(Broker(f"127.0.0.1:{self.control}", Path(CERTIFICATE), token))

    def check_service(self):
        with self.broker() as broker:
            broker.call("queues", "list")
        assert self.dashboard.status("/metrics") == 200


def send(peer, data):
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        peer.sendall(data)
    return peer


def read_all(peer):
    data = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while part := peer.recv(1 << 16):
            data += part
    return data


def is_closed(peer):
    poll = select.poll()
    poll.register(peer, select.POLLRDHUP)
    return bool(poll.poll(0))


@pytest.fixture
def ports(cluster, monkeypatch):
    # Otherwise grpcio's channels would share one connection.
    monkeypatch.setattr("kit.grpc_broker.OPTIONS", [("grpc.use_local_subchannel_pool", 1)])
    with Ports(cluster) as started:
        yield started


@pytest.mark.timing
def test_only_a_token_keeps_a_connection_open(ports):
    late, probe, consumer = ports.broker(), ports.broker(None), ports.broker().consume("jobs")
    grpc.channel_ready_future(late.channel).result(SECONDS)
    watch = probe.reading(probe.health.Watch(health_messages.HealthCheckRequest()))
    watch.next()
    page = ports.enter_context(ports.dashboard.open("/events?now=overview"))
    trickling = [ports.http(b"GET /"), ports.tcp(ports.control, b"\x16\3\1\x3f\0")]
    peers = [*trickling, ports.http(), ports.tcp(ports.control), ports.http2(), ports.http2(begin(1))]
    began = time.monotonic()

    def are_closed():
        assert probe.check("") == "SERVING"
        for peer in trickling:
            send(peer, b"a")
        return all(map(is_closed, peers))

    eventually(are_closed, "the strangers are gone")
    assert 3 < time.monotonic() - began < 6
    with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
        watch.next()
    assert late.put("jobs", 1) == consumer.get().id
    now = ports.dashboard.view("overview")["now_us"]
    eventually(lambda: next_event(page).get("now", {}).get("now_us", 0) > now, "the page goes on")


def test_first_calls_may_be_large_or_many(ports):
    ports.broker().put("jobs", bytes(4 << 20))
    with pytest.raises(grpc.RpcError, match="UNAUTHENTICATED"):
        ports.broker("u" * 64).put("jobs", bytes(1 << 20))
    broker, probe, request = ports.broker(), ports.broker(None), health_messages.HealthCheckRequest()
    topic = messages.SubscribeRequest(topic="prices")
    streams = [broker.stub.Subscribe(topic, metadata=broker.metadata, timeout=SECONDS) for _ in range(100)]
    assert all(next(stream).subscribed for stream in streams)
    for check in [probe.health.Check.future(request, SECONDS) for _ in range(100)]:
        check.result()
    assert {probe.check("") for _ in range(500)} == {"SERVING"}


def test_a_request_without_a_token_is_the_last_of_its_connection(ports):
    answer = read_all(ports.http(PROBE * 100))
    assert (answer.count(b"200 OK"), b"connection: close" in answer.lower()) == (1, True)
    peer = ports.http(PROBE.replace(b"z ", f"z?token={ports.dashboard.token} ".encode()) + PROBE * 99)
    peer.shutdown(socket.SHUT_WR)
    assert read_all(peer).count(b"200 OK") == 100


def test_floods_take_little_memory(ports):
    ports.check_service()
    before, streams = ports.process.memory_info().rss, range(1, 2000, 2)
    part = b"\0\0\0\xff\0" + bytes(16_000)
    floods = [
        b"".join(begin(stream) + frame(DATA, 0, stream, part) for stream in streams),
        b"".join(begin(stream) for stream in streams),
        b"".join(call(stream, WATCH) for stream in streams),
        b"".join(begin(stream) + frame(RESET, 0, stream, bytes(4)) for stream in streams),
        frame(HEADERS, 0, 1, fields(CHECK)) + frame(CONTINUATION, 0, 1, b"\x90" * 1000) * 1000,
        frame(SETTINGS) * 100_000,
        frame(PING, body=bytes(8)) * 100_000,
    ]
    peers = [ports.http2(flood) for flood in floods]
    peers.append(ports.tcp(ports.control, b"\x16\3\1\x40\0\1\xff\xff\xff" + bytes(1 << 20)))
    starts = [b"GET /", b"GET / HTTP/1.1\r\nA: ", b"GET / HTTP/1.1\r\nContent-Length: 9999999\r\n\r\n"]
    peers += [ports.http(start + b"a" * (1 << 20)) for start in starts]

    def are_closed():
        assert ports.process.memory_info().rss - before < 10 << 20
        return all(map(is_closed, peers))

    eventually(are_closed, "the floods are cut off")
    ports.check_service()


@pytest.mark.timing
def test_open_calls_count_as_strangers(ports):
    elsewhere = ports.tcp(ports.control, source="127.0.0.2")
    crowd = [ports.http2(b"".join(map(begin, range(1, 14, 2)))) for _ in range(40)]
    eventually(lambda: sum(map(is_closed, crowd)) >= 8, "256 connections and calls are left")
    assert not is_closed(elsewhere)
    ports.check_service()


def test_no_timeout_ends_the_scheduler(ports):
    for timeout in ["-1S", "-999999H", "9999999H", "0n", "S"]:
        peer, answer = ports.http2(call(1, timeout=timeout)), b""
        while not answer.count(b"\0\0\0\0\2\x08\1"):
            answer += (part := peer.recv(1 << 16))
            assert part, timeout
    ports.check_service()


def mutated(rng, data):
    data = bytearray(data)
    for _ in range(rng.choice([0, 0, 1, 1, 3])):
        at = rng.randrange(len(data) + 1)
        data[at : at + rng.choice([0, 1, 1, 1, 4])] = rng.choice(
            [b"", rng.randbytes(1), bytes([rng.choice(b"\0\x7f\x80\xff-%/?#:@[")]), b"\xff" * 10]
        )
    return bytes(data)


def random_frames(rng):
    block = fields(rng.choice([CHECK, WATCH, "/isthmus.broker.v1.Broker/Consume", "/a/b"]))
    seeds = [
        (DATA, END_STREAM, bytes(5)), (DATA, PADDED, b"\x40" + bytes(90)), (DATA, 0, b"\1\0\0\0\2\n\0"),
        (HEADERS, END_HEADERS, block), (HEADERS, 0, block), (HEADERS, 0x2D, b"\1" + bytes(5) + block + b"\0"),
        (CONTINUATION, END_HEADERS, b"\x90"), (PRIORITY, 0, bytes(5)), (RESET, 0, bytes(4)),
        (SETTINGS, 0, struct.pack(">HI", rng.randrange(9), (1 << rng.choice([0, 1, 15, 31, 32])) - 1)),
        (PUSH, END_HEADERS, b"\0\0\0\2" + block), (PING, 0, bytes(8)), (GOAWAY, 0, bytes(8)),
        (WINDOW, 0, b"\x7f\0\0\0"), (rng.randrange(14), rng.randrange(64), bytes(rng.randrange(9))),
    ]  # fmt: skip
    data = frame(HEADERS, END_HEADERS, 1, mutated(rng, block))
    for kind, flags, body in rng.choices(seeds, k=rng.randrange(1, 6)):
        usual = 0 if kind in (SETTINGS, PING, GOAWAY) else 3 if kind == HEADERS else 1
        data += frame(kind, flags, rng.choice([usual] * 9 + [0, 1, 3, 2**31 - 1]), mutated(rng, body))
    return data if rng.randrange(4) else mutated(rng, data)


def random_request(rng):
    target = rng.choice([b"/healthz", b"/api/task?id=%41+b&token=c", b"http://u@[::1]:1/a?b#c", b"a://b?c"])
    more = rng.choice([b"Origin: http://[::1]", b"Authorization: Bearer a", b"Transfer-Encoding: chunked"])
    parts = (rng.choice([b"GET", b"HEAD", b"POST", b"CONNECT"]), mutated(rng, target), mutated(rng, more))
    return mutated(rng, b"%s %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n1\r\na\r\n0\r\n\r\n" % parts)


def test_mutated_input_does_no_harm(ports):
    for seed in range(FUZZ_ROUNDS):
        rng = random.Random(seed)
        with ports:
            for peer in (ports.http2(random_frames(rng)), ports.http(random_request(rng))):
                # The server may have reset the connection.
                with contextlib.suppress(OSError):
                    peer.shutdown(socket.SHUT_WR)
                read_all(peer)
    ports.check_service()
