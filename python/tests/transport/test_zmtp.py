"""The client's implementation of ZMTP over Unix sockets, with a ROUTER of libzmq and with faulty peers."""

from __future__ import annotations

import secrets
import select
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import zmq
from client_support import eventually

from isthmus import Client, ClusterError
from isthmus._protocol.wire import WireError
from isthmus._transport.unix import UnixChannel

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32)
READY = b"\x05READY\x0bSocket-Type\x00\x00\x00\x06ROUTER"
WAIT_MILLISECONDS = 60_000


class Router:
    """A ROUTER of libzmq that can close its socket and bind it again."""

    def __init__(self, folder: Path) -> None:
        self.address = f"ipc://{folder}/router.ipc"
        self.context = zmq.Context()
        self.listen()

    def listen(self) -> None:
        self.socket = self.context.socket(zmq.ROUTER)
        self.socket.set(zmq.LINGER, 0)
        self.socket.set(zmq.SNDHWM, 0)
        self.socket.set(zmq.RCVHWM, 0)
        self.socket.set(zmq.RCVTIMEO, WAIT_MILLISECONDS)
        self.socket.bind(self.address)

    def leave(self) -> None:
        self.socket.close()

    def close(self) -> None:
        self.context.destroy(linger=0)


@pytest.fixture
def router(tmp_path: Path) -> Iterator[Router]:
    made = Router(tmp_path)
    yield made
    made.close()


@pytest.fixture
def channel(router: Router) -> Iterator[UnixChannel]:
    made = UnixChannel(router.address)
    made.open()
    yield made
    made.dispose()


def turn(channel: UnixChannel) -> bool:
    """One step as in the client: wait for the socket, send, then read."""
    poller = select.poll()
    poller.register(channel.descriptor, select.POLLIN | (select.POLLOUT if channel.has_unsent else 0))
    poller.poll(100)
    channel.flush()
    return channel.is_readable()


def drive(channel: UnixChannel) -> tuple[bytes, list[Any]]:
    eventually(lambda: turn(channel), "a message comes")
    return channel.receive()


@pytest.mark.parametrize(
    "parts",
    [
        [b"x"],
        [b"y" * 255],
        [b"y" * 256],
        [b"head", b""],
        [b"", b"", b""],
        [b"h", b"a" * 70_000, b"", b"b" * 300, b"c" * 131_072],
        [b"part", *[bytes([number % 256]) * (number % 700) for number in range(3_000)]],
    ],
    ids=["one byte", "short", "long head", "empty", "all empty", "mixed", "many"],
)
def test_messages_of_all_shapes(router: Router, channel: UnixChannel, parts: list[bytes]) -> None:
    channel.send(parts[0], parts[1:])
    poller = select.poll()
    poller.register(router.socket.get(zmq.FD), select.POLLIN)
    eventually(lambda: turn(channel) or router.socket.poll(0), "the message arrives")
    received = router.socket.recv_multipart()
    assert received[1:] == parts
    router.socket.send_multipart(received)
    frame, attachments = drive(channel)
    assert [frame, *map(bytes, attachments)] == parts
    assert all(not view.readonly for view in attachments)


def test_receive_short_returns_a_single_short_message(router: Router, channel: UnixChannel) -> None:
    eventually(lambda: turn(channel) or channel._ready, "the handshake")
    channel.send(b"hello")
    route = router.socket.recv_multipart()[0]

    def arrived(*messages: list[bytes]) -> None:
        for message in messages:
            router.socket.send_multipart([route, *message])
        # Wait until the socket's buffer contains all messages.
        wanted = sum(2 + len(part) for message in messages for part in message)
        socket_ = channel._socket
        assert socket_ is not None
        peek = socket.MSG_PEEK | socket.MSG_DONTWAIT
        poller = select.poll()
        poller.register(channel.descriptor, select.POLLIN)
        eventually(lambda: poller.poll(100) and len(socket_.recv(4096, peek)) == wanted, "all have come")

    assert channel.receive_short() is None
    arrived([b"alone"])
    assert channel.receive_short() == b"alone"
    arrived([b"first"], [b"second"])
    assert channel.receive_short() is None
    assert channel.has_received()
    assert [drive(channel)[0], drive(channel)[0]] == [b"first", b"second"]
    arrived([b"head", b"attached"])
    assert channel.receive_short() is None
    frame, attachments = drive(channel)
    assert [frame, *map(bytes, attachments)] == [b"head", b"attached"]
    arrived([b"alone again"])
    assert channel.receive_short() == b"alone again"


def test_64_megabytes_in_both_directions(router: Router, channel: UnixChannel) -> None:
    big = secrets.token_bytes(64 << 20)
    received: list[list[bytes]] = []

    def echo() -> None:
        received.append(router.socket.recv_multipart())
        router.socket.send_multipart(received[0])

    helper = threading.Thread(target=echo)
    helper.start()
    eventually(lambda: turn(channel) or channel._ready, "the handshake")
    channel.send(b"head", [big, b"tail"])
    assert channel.has_unsent
    channel.send(b"second")
    frame, attachments = drive(channel)
    helper.join()
    assert frame == b"head"
    assert attachments[0] == big
    assert attachments[1] == b"tail"
    assert received[0][2] == big
    assert router.socket.recv_multipart()[1] == b"second"
    assert not channel.has_unsent


def test_thousands_of_small_messages_keep_their_order(router: Router, channel: UnixChannel) -> None:
    eventually(lambda: turn(channel) or channel._ready, "the handshake")
    messages = [number.to_bytes(4, "big") * (number % 300) + b"!" for number in range(5_000)]
    for message in messages:
        channel.send(message)
    eventually(lambda: turn(channel) or not channel.has_unsent, "all is sent")
    for message in messages:
        route, received = router.socket.recv_multipart()
        assert received == message
        router.socket.send_multipart([route, received])
    assert [drive(channel)[0] for _ in messages] == messages


def test_a_message_sent_just_before_close_arrives(router: Router, channel: UnixChannel) -> None:
    eventually(lambda: turn(channel) or channel._ready, "the handshake")
    channel.send(b"goodbye")
    channel.close()
    assert router.socket.recv_multipart()[1] == b"goodbye"


def test_a_peer_that_dies_and_returns(router: Router, channel: UnixChannel) -> None:
    eventually(lambda: turn(channel) or channel._ready, "the handshake")
    router.leave()
    eventually(lambda: turn(channel) or channel.is_lost, "the end is noticed")
    channel.send(b"into the void")
    channel.open()
    assert channel.is_lost
    router.listen()
    channel.open()
    channel.send(b"again")
    eventually(lambda: turn(channel) or router.socket.poll(0), "the message arrives")
    assert router.socket.recv_multipart()[1] == b"again"


def test_heartbeats_of_libzmq_do_not_disturb_messages(router: Router) -> None:
    router.leave()
    router.socket = router.context.socket(zmq.ROUTER)
    router.socket.set(zmq.HEARTBEAT_IVL, 20)
    router.socket.set(zmq.HEARTBEAT_TIMEOUT, WAIT_MILLISECONDS)
    router.socket.set(zmq.RCVTIMEO, WAIT_MILLISECONDS)
    router.socket.bind(router.address)
    channel = UnixChannel(router.address)
    channel.open()
    for number in range(20):
        channel.send(number.to_bytes(1, "big"))
        eventually(lambda: turn(channel) or router.socket.poll(0), "the message arrives")
        assert router.socket.recv_multipart()[1] == number.to_bytes(1, "big")
        poller = select.poll()
        poller.register(channel.descriptor, select.POLLIN)
        assert poller.poll(WAIT_MILLISECONDS), "a heartbeat comes"
    assert not channel.is_lost
    channel.dispose()


@pytest.fixture
def listener(tmp_path: Path) -> Iterator[socket.socket]:
    made = socket.socket(socket.AF_UNIX)
    made.bind(str(tmp_path / "peer.ipc"))
    made.listen()
    yield made
    made.close()


def test_a_heartbeat_is_answered(listener: socket.socket) -> None:
    channel = UnixChannel(f"ipc://{listener.getsockname()}")
    channel.open()
    peer = listener.accept()[0]
    peer.settimeout(WAIT_MILLISECONDS / 1000)
    # The answer repeats what follows the two bytes of the time to live.
    peer.sendall(GREETING + bytes((4, len(READY))) + READY + b"\x04\x0a\x04PING\x00\x05abc" + b"\x00\x01x")
    assert drive(channel)[0] == b"x"
    channel.dispose()
    with peer, peer.makefile("rb") as sent:
        assert sent.read().endswith(b"\x04\x08\x04PONGabc")


INVALID = {
    "no ZMTP": (b"HTTP/1.1 400 Bad Request\r\n", "no greeting"),
    "ZMTP 1": (b"\x01\x00\x00", "no greeting"),
    "ZMTP 2": (b"\xff" + bytes(8) + b"\x7f\x01\x05", "no greeting"),
    "CURVE": (GREETING.replace(b"NULL\0", b"CURVE"), "CURVE"),
    "not ready": (GREETING + b"\x00\x01x", "before the handshake"),
    "no router": (GREETING + bytes((4, len(READY))) + READY.replace(b"ROUTER", b"XPUBXX"), "no ROUTER"),
    "refused": (GREETING + b"\x04\x0a\x05ERROR\x03bad", "bad"),
    "flags": (GREETING + bytes((4, len(READY))) + READY + b"\xf0\x01x", "flags"),
    "too long": (GREETING + bytes((4, len(READY))) + READY + b"\x02" + b"\x7f" * 8, "bytes"),
}


@pytest.mark.parametrize("name", INVALID)
def test_invalid_data_closes_the_connection_with_a_reason(listener: socket.socket, name: str) -> None:
    said, words = INVALID[name]
    channel = UnixChannel(f"ipc://{listener.getsockname()}")
    channel.open()
    peer = listener.accept()[0]
    peer.sendall(said)
    with pytest.raises(WireError, match=words):
        eventually(lambda: turn(channel), "the error")
    assert channel.is_lost
    channel.dispose()
    peer.close()


def test_data_may_arrive_byte_by_byte(listener: socket.socket) -> None:
    channel = UnixChannel(f"ipc://{listener.getsockname()}")
    channel.open()
    peer = listener.accept()[0]
    long = b"z" * 40_000
    frames = b"\x01\x02hi\x03" + (40_000).to_bytes(8, "big") + long + b"\x00\x00"
    whole = GREETING + bytes((4, len(READY))) + READY + frames
    for byte in whole[:-39_000]:
        peer.sendall(bytes((byte,)))
        assert not turn(channel)
    peer.sendall(whole[-39_000:])
    frame, attachments = drive(channel)
    assert [frame, *map(bytes, attachments)] == [b"hi", long, b""]
    channel.dispose()
    peer.close()


def test_the_error_for_a_server_that_is_not_a_scheduler(listener: socket.socket) -> None:
    peers: list[socket.socket] = []

    def answer() -> None:
        peers.append(listener.accept()[0])
        peers[0].sendall(b"SSH-2.0-OpenSSH\r\n")

    helper = threading.Thread(target=answer)
    helper.start()
    with pytest.raises(ClusterError, match="no greeting of ZMTP"):
        Client(f"ipc://{listener.getsockname()}")
    helper.join()
    peers[0].close()
