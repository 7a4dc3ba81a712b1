"""A client's large values take the scheduler's chunk port, and arrive whole whatever happens there.

A client looks for that port on the host at which it has reached the scheduler. So one that connects through a
second loopback address finds a relay of the test there, or nothing.
"""

from __future__ import annotations

import contextlib
import hashlib
import random
import sys

import pytest
import zmq
from kit.chunk_relay import DETOUR, flipped, relabelled, running
from kit.cluster import eventually
from kit.monitor import metric
from kit.ports import free_port
from kit.proxy import Proxy

import isthmus
from isthmus._link.transfers import Transfers

CHUNK = 256 << 10
VALUE = random.Random(1).randbytes(6 << 20)
DIGEST = hashlib.sha256(VALUE).digest()
WARNING = "slower way"


class Relay:
    """Stands before the chunk port. `alter` gives what to deliver for the chunks so far."""

    def __init__(self, front, back):
        self.front, self.back = front, back
        self.greetings, self.chunks, self.client = [], [], b""
        self.alter = lambda chunks: chunks[-1:]

    def step(self):
        readable = zmq.select([self.front, self.back], [], [], 0.02)[0]
        if self.front in readable:
            self.client, *message = self.front.recv_multipart()
            is_greeting = len(message[1]) == 12 + 16
            (self.greetings if is_greeting else self.chunks).append(message)
            for one in [message] if is_greeting else self.alter(self.chunks):
                self.back.send_multipart(one)
        if self.back in readable:
            self.chunks.append(self.back.recv_multipart())
            for one in self.alter(self.chunks):
                self.front.send_multipart([self.client, *one])


@pytest.fixture
def port():
    return free_port()


@pytest.fixture
def proxy(cluster, port):
    """Stands before the main port of a cluster with one worker."""
    listening, keys = free_port(), cluster.make_keys()
    address = f"tcp://127.0.0.1:{listening}"
    cluster.scheduler("--listen", address, "--keys", str(keys), "--chunk-port", str(port))
    cluster.worker()
    with contextlib.closing(Proxy(listening, at=(DETOUR, 0))) as made:
        yield made
        # A goodbye is not confirmed, so it may be cut off. A scheduler that stops would wait for that client.
        for name in cluster.processes:
            cluster.kill(name)


@pytest.fixture
def client(cluster, proxy):
    keys = cluster.directory / "keys" / "client.key"
    with isthmus.Client(f"tcp://{DETOUR}:{proxy.port}", keys=keys) as made:
        yield made


@pytest.fixture
def relay(client, port):
    """The client has greeted the scheduler through it, so the chunks of its next value come this way."""
    with zmq.Context() as context, context.socket(zmq.ROUTER) as front, context.socket(zmq.DEALER) as back:
        front.linger = back.linger = 0
        front.bind(f"tcp://{DETOUR}:{port}")
        back.connect(f"tcp://127.0.0.1:{port}")
        made = Relay(front, back)
        with running(made.step):
            eventually(lambda: client.submit(bytes, 2 << 20).result(60) and made.chunks, "the port is used")
            made.chunks.clear()
            yield made


def send(client):
    assert client.submit(lambda value: hashlib.sha256(value).digest(), VALUE).result(60) == DIGEST


def fetch(client):
    assert client.submit(lambda: random.Random(1).randbytes(6 << 20)).result(60) == VALUE


def test_values_cross_unreadably_and_beside_the_session(client, relay, proxy, cluster):
    before = proxy.forwarded
    send(client)
    fetch(client)
    assert proxy.forwarded - before < CHUNK
    boxes = [box for _, box in relay.chunks if len(box) == 12 + CHUNK + 16]
    assert len({box[:12] for box in boxes}) == len(boxes) == 2 * len(VALUE) // CHUNK
    assert not any(box[1000:1032] in VALUE for box in boxes[::16])
    eventually(
        lambda: (metric(cluster, "isthmus_client_sealed_bytes_total") or 0) >= 2 * len(VALUE), "it is counted"
    )
    assert WARNING not in cluster.log("scheduler")


def test_many_values_cross_in_both_directions_at_once(client, relay, cluster):
    values = [VALUE[start : start + (1 << 20) + start] for start in range(1, 20)]
    futures = [client.submit(bytes, value) for value in values]
    for future in futures:
        future.add_done_callback(id)
    assert [future.result(60) for future in futures] == values
    assert len(relay.chunks) >= 2 * 5 * len(values)
    assert WARNING not in cluster.log("scheduler")


def test_a_port_that_cannot_be_reached_causes_no_warning(client, proxy, cluster, caplog):
    send(client)
    fetch(client)
    assert proxy.forwarded > 2 * len(VALUE)
    assert WARNING not in cluster.log("scheduler") + caplog.text


def test_a_client_without_the_library_says_so_and_goes_on(cluster, proxy, caplog, monkeypatch):
    monkeypatch.setitem(sys.modules, "cryptography.hazmat.primitives.ciphers.aead", None)
    keys = cluster.directory / "keys" / "client.key"
    with isthmus.Client(f"tcp://127.0.0.1:{proxy.target_port}", keys=keys) as client:
        send(client)
        fetch(client)
        eventually(lambda: "cryptography" in caplog.text, "the client warns")


@pytest.mark.parametrize(
    ("cross", "replace"),
    [
        (send, lambda chunks: flipped(chunks[-1])),
        (send, lambda chunks: relabelled(chunks[-2], chunks[-1])),
        (fetch, lambda chunks: relabelled(chunks[-2], chunks[-1])),
    ],
    ids=["sent and changed", "sent and moved", "fetched and moved"],
)
def test_a_chunk_that_is_not_genuine_is_refused(client, relay, cluster, caplog, cross, replace):
    relay.alter = lambda chunks: [replace(chunks)] if len(chunks) == 5 else chunks[-1:]
    cross(client)
    eventually(lambda: "was changed" in cluster.log("scheduler") + caplog.text, "the receiver warns")


def test_a_repeated_chunk_is_ignored(client, relay, cluster):
    relay.alter = lambda chunks: [*chunks[-2:], chunks[-1]]
    send(client)
    fetch(client)
    assert len(relay.chunks) >= 2 * len(VALUE) // CHUNK
    assert WARNING not in cluster.log("scheduler")


def test_the_session_takes_over_when_the_port_falls_silent(client, relay, cluster):
    relay.alter = lambda chunks: chunks[-1:] if len(chunks) < 10 else []
    sent = client.put(VALUE)
    fetch(client)
    assert sent.result(60) == VALUE
    assert "does not arrive" in cluster.log("scheduler")


@pytest.mark.parametrize("cross", [send, fetch])
def test_a_value_survives_a_cut_and_the_next_connection_has_another_key(client, relay, proxy, cross):
    def lose_both_connections(chunks):
        if len(chunks) == 10:
            proxy.cut()
        return [] if len(chunks) >= 10 and chunks[-1][0] == chunks[0][0] else chunks[-1:]

    relay.alter = lose_both_connections
    cross(client)
    eventually(lambda: cross(client) or relay.chunks[-1][0] != relay.chunks[0][0], "the port is used again")
    assert len({box for _, box in relay.greetings}) == len(relay.greetings) > 1


@pytest.mark.parametrize("step", ["_serve", "_store"])
def test_an_interrupt_loses_nothing_and_repeats_no_nonce(client, relay, monkeypatch, step):
    original, calls = getattr(Transfers, step), []

    def interrupted(*arguments):
        original(*arguments)
        calls.append(None)
        if len(calls) in (3, 15):
            raise KeyboardInterrupt

    monkeypatch.setattr(Transfers, step, interrupted)
    # Keep the background thread out, since only the main thread is ever interrupted.
    with client._engine.ledger.link_lock:
        future = client.submit(bytes, VALUE)
        future.add_done_callback(id)

        def turn():
            with contextlib.suppress(KeyboardInterrupt):
                for _ in range(200):
                    client._engine.link.turn()
            return future.done()

        eventually(turn, "the value is back")
    assert future.result(60) == VALUE
    assert len(calls) > 15
    assert len({box[:12] for _, box in relay.chunks}) == len(relay.chunks) > 0
