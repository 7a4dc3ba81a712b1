"""A connection keeps its calls while responses fill its socket. The peer writes its own HTTP/2 frames."""

from __future__ import annotations

import socket
import struct

import pytest
from kit.grpc_broker import SECONDS, Broker, encode, messages

DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, END_HEADERS = 1, 4
FRAME_BYTES = 16 << 10


def frame(kind: int, stream: int, payload: bytes, flags: int = 0) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def credit(stream: int, count: int) -> bytes:
    return frame(WINDOW_UPDATE, stream, count.to_bytes(4, "big"))


def call(stream: int, method: str, request) -> bytes:
    fields = {":method": "POST", ":scheme": "http", ":path": f"/isthmus.broker.v1.Broker/{method}"}
    fields |= {"content-type": "application/grpc", "te": "trailers"}
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items())
    body = struct.pack(">BI", 0, request.ByteSize()) + request.SerializeToString()
    return frame(HEADERS, stream, block.encode(), END_HEADERS) + b"".join(
        frame(DATA, stream, body[at : at + FRAME_BYTES], END_STREAM * (at + FRAME_BYTES >= len(body)))
        for at in range(0, len(body), FRAME_BYTES)
    )


def publish(stream: int, size: int) -> bytes:
    return call(stream, "Publish", messages.PublishRequest(topic="other", values=[encode(bytes(size))]))


class Peer:
    """Has subscribed on stream 1, and has read only the confirmation."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection, self.send = connection, connection.sendall
        self.ended = self.received = 0
        self.pings: list[bytes] = []
        self.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, b"") + credit(0, 1 << 30))
        self.send(frame(SETTINGS, 0, b"", 1) + call(1, "Subscribe", messages.SubscribeRequest(topic="large")))
        while not self.received:
            self.read()

    def read(self) -> None:
        length, kind, flags, stream = struct.unpack(">3sBBI", self._take(9))
        payload = self._take(int.from_bytes(length, "big"))
        assert kind not in {RESET, GO_AWAY}, payload
        self.pings += [payload] * (kind == PING)
        self.ended += kind == HEADERS and flags & END_STREAM
        self.received += len(payload) * (kind == DATA and stream == 1)

    def _take(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            data += (more := self._connection.recv(count - len(data)))
            assert more, "the scheduler has closed the connection"
        return data


@pytest.fixture
def peer(cluster):
    """60 MiB wait for it."""
    cluster.scheduler()
    path = cluster.directory / "control.sock"
    with socket.socket(socket.AF_UNIX) as connection, Broker(path) as broker:
        connection.settimeout(SECONDS)
        connection.connect(str(path))
        made = Peer(connection)
        for _ in range(15):
            broker.publish("large", bytes(4 << 20))
        yield made


def test_no_response_overtakes_its_headers(peer):
    # With each credit, the server's buffer of 64 KiB fills and drains within one read.
    rounds, calls, step = 800, 8, 70_000
    for number in range(rounds):
        peer.send(b"".join(publish(3 + 2 * (number * calls + one), 1) for one in range(calls)))
        while peer.ended <= (number - 2) * calls:
            peer.read()
        peer.send(credit(1, step))
        while peer.received < (number + 1) * step:
            peer.read()
    while peer.ended < rounds * calls:
        peer.read()


def test_large_requests_pass_while_nothing_is_read(peer):
    peer.send(credit(1, 1 << 28))
    # That is more than half of the first window, at which NIO would renew it.
    for number in range(6):
        peer.send(publish(3 + 2 * number, 4 << 20))
    while peer.ended < 6:
        peer.read()


def test_a_ping_may_follow_each_response_but_no_more(peer):
    payloads = [b"%8d" % number for number in range(300)]
    for number, payload in enumerate(payloads):
        ping, cut = frame(PING, 0, payload), number % 17
        peer.send(publish(3 + 2 * number, 1) + ping[:cut])
        while peer.ended <= number:
            peer.read()
        peer.send(ping[cut:])
        while len(peer.pings) <= number:
            peer.read()
    assert peer.pings == payloads
    peer.send(frame(PING, 0, bytes(8)) * 10)
    with pytest.raises(AssertionError, match="too_many_pings"):  # noqa: PT012
        while True:
            peer.read()
