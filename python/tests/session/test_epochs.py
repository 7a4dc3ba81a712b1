"""A client remembers the latest epoch across its links, and ignores a deposed leader."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import zmq

from isthmus import Client
from isthmus._protocol import wire

ROLE_SCHEDULER = 5
DEADLINE_SECONDS = 60


class ScriptedScheduler:
    """Sends only the handshakes that the test gives it."""

    def __init__(self, socket: zmq.Socket[bytes]) -> None:
        self.socket = socket
        self.route, self.session = b"", 0

    def hello(self) -> wire.Handshake:
        """The next hello. Frames before it are dropped."""
        while True:
            self.route, frame, *_ = self.socket.recv_multipart()
            if frame[0] == 0:
                hello = wire.decode_handshake(frame)
                self.session = hello.session
                return hello

    def send(self, kind: int, epoch: int, **fields: wire.FieldValue) -> None:
        encoded = wire.encode_fields(fields)
        frame = wire.encode_handshake(kind, self.session, epoch, 0, encoded, len(fields), ROLE_SCHEDULER)
        self.socket.send_multipart([self.route, frame])

    def frame(self) -> wire.FrameHeader:
        """The header of the next frame that is no hello."""
        while (frame := self.socket.recv_multipart()[1])[0] == 0:
            pass
        return wire.decode_frame_header(frame)


def test_the_welcome_of_a_deposed_leader_is_ignored(tmp_path: Path) -> None:
    address = f"ipc://{tmp_path}/s"
    with zmq.Context() as context, context.socket(zmq.ROUTER) as socket, ThreadPoolExecutor(1) as thread:
        socket.set(zmq.RCVTIMEO, DEADLINE_SECONDS * 1000)
        socket.set(zmq.LINGER, 0)
        socket.bind(address)
        scheduler = ScriptedScheduler(socket)
        connecting = thread.submit(Client, address)
        scheduler.hello()
        scheduler.send(wire.WELCOME, 2, durability="redis", incarnation=1, begun=1)
        client = connecting.result(DEADLINE_SECONDS)
        try:
            scheduler.send(wire.REFUSAL, 2, code="session")
            assert scheduler.hello().epoch == 2
            # If it counted, it would end the session, which this scheduler has not restored.
            scheduler.send(wire.WELCOME, 1, durability="redis", incarnation=7, begun=2)
            scheduler.send(wire.WELCOME, 3, durability="redis", incarnation=1, begun=3)
            client.submit(abs, -1)
            assert scheduler.frame().epoch == 3
        finally:
            # Nobody answers a request to cancel, and a client with a task would reconnect during later tests.
            client.cancel_all(running=True)
            client.shutdown()
