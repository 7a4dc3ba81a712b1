"""Chunks between machines are sealed with AES-GCM, and whatever happens to them, the value arrives whole.

A worker looks for the scheduler's chunk port on the host at which it has reached the scheduler. So one that
connects through a second loopback address fetches its chunks through a proxy of the test.
"""

from __future__ import annotations

import contextlib
import hashlib
import random
import socket
import struct

import pytest
import zmq
from kit.chunk_relay import DETOUR, flipped, relabelled, running
from kit.cluster import cpu_seconds, eventually
from kit.network import Network
from kit.ports import free_port
from kit.proxy import Proxy
from kit.stores import MEBIBYTE, block, number_of, on, wait_for

from isthmus._transport import zmtp

CHUNK = 256 << 10
VALUE = random.Random(1).randbytes(24 * MEBIBYTE)
DIGEST = hashlib.sha256(VALUE).hexdigest()


class ChunkRelay:
    """Stands between a receiver and a chunk port. `alter` gives what to deliver for the chunks so far.

    It uses libzmq on both sides, as the stores of earlier releases do.
    """

    def __init__(self):
        self.requests, self.chunks = [], []
        self.alter = lambda chunks: chunks[-1:]

    @contextlib.contextmanager
    def at(self, port):
        with (
            zmq.Context() as context,
            context.socket(zmq.ROUTER) as front,
            context.socket(zmq.DEALER) as back,
        ):
            front.linger = back.linger = 0
            front.bind(f"tcp://{DETOUR}:{port}")

            def step():
                readable = zmq.select([front, back], [], [], 0.05)[0]
                if front in readable:
                    self.receiver, *request = front.recv_multipart()
                    # A connection that proves no key would soon be closed.
                    if not self.requests:
                        back.connect(f"tcp://127.0.0.1:{port}")
                    self.requests.append(request)
                    back.send_multipart(request)
                if back in readable:
                    self.chunks.append(back.recv_multipart())
                    for chunk in self.alter(self.chunks):
                        front.send_multipart([self.receiver, *chunk])

            with running(step):
                yield self


@pytest.fixture
def port():
    return free_port()


@pytest.fixture
def client(cluster, port):
    """Its values stay in the scheduler's store, and its only worker connects through the second address."""
    network = Network.start(cluster, own=("--chunk-port", str(port)))
    listening = int(network.address.rpartition(":")[2])
    with contextlib.closing(Proxy(listening, at=(DETOUR, listening))):
        network.address = network.address.replace("127.0.0.1", DETOUR)
        network.workers("user")
        yield cluster.client()


def digest_on_the_worker(client):
    return client.submit(lambda value: hashlib.sha256(value).hexdigest(), client.put(VALUE)).result(120)


def transfer_until(client, condition):
    """The first value may have arrived before the connection to the chunk port stands."""
    for _ in range(3):
        assert digest_on_the_worker(client) == DIGEST
        if condition():
            return
    pytest.fail("the chunk port is not used")


def test_chunks_are_unreadable_and_each_transfer_has_its_own_key(client, port, cluster):
    with ChunkRelay().at(port) as proxy:
        assert [digest_on_the_worker(client) for _ in range(3)] == [DIGEST] * 3
    whole = [(head, box) for head, box in proxy.chunks if len(box) == 12 + CHUNK + 16]
    assert len({head for head, _ in whole}) >= 2
    assert len({box[12:44] for _, box in whole}) == len(whole) > len(VALUE) // CHUNK
    assert not any(box[1000:1032] in VALUE for _, box in whole[:20])
    assert wait_for(client, "scheduler", sent_bytes=3 * len(VALUE)).sent_bytes < 3 * len(VALUE) + CHUNK
    assert "slower way" not in cluster.log("user")


#: What is delivered from the fifth chunk on, given the chunks up to it, and what is logged.
ATTACKS = {
    "changed": (lambda chunks: [flipped(chunks[-1])], "was changed"),
    "cut": (lambda chunks: [[chunks[-1][0], chunks[-1][1][:-1]]], "was changed"),
    "repeated in the place of the next": (lambda chunks: [relabelled(chunks[-2], chunks[-1])], "was changed"),
    "reordered": (lambda chunks: [] if len(chunks) == 5 else [chunks[-1], chunks[-2]], "was changed"),
    "lost": (lambda _: [], "does not come"),
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_a_chunk_that_is_not_the_genuine_next_one_is_refused(client, port, cluster, attack):
    replace, warning = ATTACKS[attack]
    with ChunkRelay().at(port) as proxy:
        proxy.alter = lambda chunks: replace(chunks) if len(chunks) >= 5 else chunks[-1:]
        transfer_until(client, lambda: len(proxy.chunks) >= 5)
    eventually(lambda: warning in cluster.log("user"), "the worker warns")


def test_neither_a_forged_nor_an_overheard_request_is_answered(client, port):
    answers = []

    def ask_during_the_transfer(chunks):
        if len(chunks) == 1:
            head, box = proxy.requests[0]
            elsewhere = box[:4] + struct.pack("<Q", 1 << 63 | 1) + box[12:]
            requests = b"".join(b"\1\x08" + head + b"\0\x1c" + one for one in (elsewhere, bytes(28), box))
            with socket.create_connection(("127.0.0.1", port), 60) as stranger:
                # It is closed for so many requests only if none of them has proved the key.
                stranger.sendall(zmtp.GREETING + zmtp.ready(takes_segments=False) + requests * 20)
                answers.append(len(stranger.makefile("rb").read()))
        return chunks[-1:]

    with ChunkRelay().at(port) as proxy:
        proxy.alter = ask_during_the_transfer
        transfer_until(client, lambda: answers)
    assert answers == [len(zmtp.GREETING + zmtp.ready(takes_segments=False))]


def test_a_stranger_does_not_keep_a_scheduler_without_objects_busy(cluster, port):
    Network.start(cluster, own=("--chunk-port", str(port)))
    pid = cluster.processes["scheduler"].pid
    with zmq.Context() as context, context.socket(zmq.DEALER) as stranger:
        stranger.linger, stranger.immediate = 0, True
        stranger.connect(f"tcp://127.0.0.1:{port}")
        for _ in range(20):
            stranger.send_multipart([bytes(8), bytes(28)])

        def rests():
            used = cpu_seconds(pid)
            return not stranger.poll(500) and cpu_seconds(pid) - used < 0.02

        eventually(rests, "the scheduler sleeps")


def test_a_blocked_port_causes_neither_a_wait_nor_a_warning(client, cluster):
    assert digest_on_the_worker(client) == DIGEST
    assert "refuses the connection" in cluster.log("user")
    assert "warning" not in cluster.log("user")


def test_workers_with_and_without_a_chunk_port_exchange_values_directly(cluster):
    network = Network.start(cluster)
    network.workers("with", "also")
    network.workers("without", arguments=("--chunk-port", "none"))
    client = cluster.client()
    pairs = [("with", "also"), ("also", "without"), ("without", "with")]
    for number, (maker, user) in enumerate(pairs):
        value = on(client, maker).submit(block, number, 16)
        assert on(client, user).submit(number_of, value).result(60) == number
        assert wait_for(client, user, received_bytes=16 * MEBIBYTE).relayed_bytes == 0


def test_the_logs_name_the_chunk_ports(cluster, port):
    Network.start(cluster, own=("--chunk-port", str(port))).workers("user")
    assert f"127.0.0.1:{port}" in cluster.log("scheduler")
    assert "serving objects" in cluster.log("user")


def test_a_named_port_without_a_host_causes_a_warning(cluster, port):
    cluster.scheduler("--chunk-port", str(port))
    cluster.worker("--chunk-port", str(port))
    assert "no --chunk-port without --listen" in cluster.log("scheduler")
    assert "no --chunk-port without --transfer-listen" in cluster.log("worker")


def test_a_port_that_is_taken_is_reported(cluster, port):
    network = Network.start(cluster, own=("--chunk-port", str(port)))
    key = str(cluster.directory / "keys" / "worker.key")
    cluster.expected_dead.add("worker")
    worker = cluster.start(
        "worker", "worker", "--connect", network.address, "--keys", key, "--chunk-port", str(port)
    )
    assert worker.wait(60) != 0
    assert f"cannot serve chunks on port {port} (--chunk-port)" in cluster.log("worker")
