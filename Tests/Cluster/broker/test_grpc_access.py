"""Who may use the gRPC services, their health, and callers or schedulers that go away."""

from __future__ import annotations

import contextlib
import re
import signal
import socket
import struct
import subprocess
import sys

import grpc
import pytest
from kit.cluster import CERTIFICATES, ROOT, eventually
from kit.grpc_broker import SECONDS, Broker, health_messages, messages
from kit.state import start

Code = grpc.StatusCode
Health = health_messages.HealthCheckResponse
AUTHORITY = CERTIFICATES / "server.crt"
TOKEN = "t" * 64
SERVICES = ["isthmus.broker.v1.Broker", "isthmus.broker.v1.Services", "isthmus.control.v1.Control"]


def listen(cluster, *arguments):
    """Start a scheduler with TLS and a token, and return its address."""
    tokens = cluster.directory / "tokens"
    tokens.touch(mode=0o600)
    tokens.write_text(TOKEN)
    cluster.start(
        "scheduler", "scheduler", "--directory", str(cluster.directory), "--control-listen", "127.0.0.1:0",
        "--control-certificate", str(AUTHORITY), "--control-key", str(CERTIFICATES / "server.key"),
        "--control-tokens", str(tokens), *arguments,
    )  # fmt: skip
    ready = eventually(lambda: re.search(r'"https://127.0.0.1:(\d+)"', cluster.log("scheduler")), "it serves")
    return f"localhost:{ready[1]}"


def code_of(call):
    with pytest.raises(grpc.RpcError) as caught:
        call()
    return caught.value.code()


def calls_of(broker):
    stream = messages.CallRequest(service="queues", verb="list")
    return [
        lambda: broker.put("jobs", 1),
        lambda: broker.consume("jobs").get(),
        lambda: broker.publish("prices", 1),
        lambda: broker.subscribe("prices"),
        lambda: broker.call("queues", "list"),
        lambda: next(broker.services.Stream(stream, metadata=broker.metadata, timeout=SECONDS)),
    ]


def watch(broker, service):
    return broker.reading(broker.health.Watch(health_messages.HealthCheckRequest(service=service)))


@contextlib.contextmanager
def other_process(program):
    """A caller in a process of its own, which has run the program and waits."""
    text = f"from kit.grpc_broker import *\n{program}\nprint(flush=True)\ninput()"
    with subprocess.Popen(
        [sys.executable, "-c", text], cwd=ROOT / "Tests", stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        try:
            assert process.stdout.readline() == b"\n"
            yield process
        finally:
            process.kill()


def test_only_health_needs_no_token(cluster):
    address = listen(cluster)
    for token in (None, "u" * 64):
        with Broker(address, AUTHORITY, token) as broker:
            assert {code_of(call) for call in calls_of(broker)} == {Code.UNAUTHENTICATED}
    with Broker(address, AUTHORITY) as broker:
        assert {broker.check(service) for service in ["", *SERVICES]} == {"SERVING"}
        assert watch(broker, SERVICES[0]).next().status == Health.SERVING
        assert watch(broker, "other").next().status == Health.SERVICE_UNKNOWN
        assert code_of(lambda: broker.check("other")) is Code.NOT_FOUND
        assert code_of(lambda: broker.check("x" * 70_000)) is Code.RESOURCE_EXHAUSTED
    with Broker(address, AUTHORITY, TOKEN) as broker:
        assert broker.call("queues", "list") == []
        for call in calls_of(broker):
            call()


def test_streams_end_with_their_token(cluster):
    address, tokens, newer = listen(cluster), cluster.directory / "tokens", "n" * 64
    tokens.write_text(f"{newer}\n{TOKEN}\n")
    with Broker(address, AUTHORITY, newer) as staying, Broker(address, AUTHORITY, TOKEN) as leaving:
        kept, ended = staying.subscribe("prices"), leaving.subscribe("prices")
        staying.put("jobs", 1)
        held = leaving.consume("jobs").get()
        tokens.write_text(newer)
        assert code_of(ended.next) is Code.CANCELLED
        assert staying.consume("jobs").get().id == held.id
        staying.publish("prices", 2)
        assert kept.next() is not None
    assert "token was removed" in cluster.log("scheduler")


@pytest.mark.timing
def test_a_standby_serves_once_it_leads(redis, cluster):
    start(cluster, "leader", redis, "scheduler leads")
    start(cluster, "standby", redis, '"control"')
    with Broker(cluster.directory / "standby" / "control.sock") as broker:
        assert broker.check("") == "SERVING"
        assert {broker.check(service) for service in SERVICES} == {"NOT_SERVING"}
        assert {code_of(call) for call in calls_of(broker)} == {Code.UNAVAILABLE}
        changes = watch(broker, SERVICES[0])
        assert changes.next().status == Health.NOT_SERVING
        cluster.expected_dead.add("leader")
        cluster.processes["leader"].terminate()
        assert changes.next().status == Health.SERVING
        assert broker.put("jobs", 1) == broker.consume("jobs").get().id


def test_a_silent_peer_loses_its_messages_and_an_idle_one_does_not(cluster):
    address = listen(cluster, "--client-lease", "4")
    with Broker(address, AUTHORITY, TOKEN) as idle, Broker(address, AUTHORITY, TOKEN) as broker:
        first = broker.put("jobs", "kept", "taken")
        keeper = idle.consume("jobs")
        assert keeper.get().id == first
        program = f"b = Broker({address!r}, Path({str(AUTHORITY)!r}), {TOKEN!r}); b.consume('jobs').get()"
        with other_process(program) as process:
            # Its connection stays open, like that of a machine that has lost its power.
            process.send_signal(signal.SIGSTOP)
            again = broker.consume("jobs").get()
        assert (again.id, again.deliveries) == (first + 1, 2)
        assert not keeper.ack(first).lost


def test_streams_do_not_keep_a_scheduler_from_stopping(cluster):
    scheduler = cluster.scheduler()
    socket = cluster.directory / "control.sock"
    with Broker(socket) as broker, other_process(f"b = Broker({str(socket)!r}); b.subscribe('big')") as stuck:
        stuck.send_signal(signal.SIGSTOP)
        broker.publish("big", *[bytes(1 << 20)] * 6)
        broker.put("jobs", 1)
        consumer, health = broker.consume("jobs"), watch(broker, "")
        consumer.get()
        health.next()
        streams = [consumer.get, health.next, broker.subscribe("prices").next]
        cluster.expected_dead.add("scheduler")
        scheduler.terminate()
        assert {code_of(read) for read in streams} == {Code.UNAVAILABLE}
        assert scheduler.wait(SECONDS) == 0


def test_no_request_needs_a_window_update(cluster):
    """One that waited behind responses until its request had ended would end all calls of the connection."""
    cluster.scheduler()
    with socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(60)
        peer.connect(str(cluster.directory / "control.sock"))
        peer.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        head = peer.recv(9, socket.MSG_WAITALL)
        with peer.makefile("rb") as rest:
            settings = dict(struct.iter_unpack(">HI", rest.read(int.from_bytes(head[:3], "big"))))
    initial_window_size, largest_request = 4, 16 << 20
    assert settings[initial_window_size] / 2 > largest_request
