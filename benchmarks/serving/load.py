"""Generates HTTP load. It shares the cores with the server, so it does little besides its system calls."""

from __future__ import annotations

import contextlib
import math
import re
import select
import socket
import time
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from .turns import Answers, Figures

#: Larger than any answer, and small enough that allocating it is cheap.
READ_BYTES = 16 << 10
#: A server that is silent for so long has hung.
SILENCE_SECONDS_MAX = 30
#: The resolution of epoll's timeout. The requests that become due within it are sent together.
TICK_SECONDS = 0.001
#: Isthmus's service refuses with 503, and mosec with 429.
OK, REFUSALS = b"200", (b"503", b"429")
_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)


@dataclass
class Connection:
    """It has at most one request under way."""

    socket: socket.socket
    body_number: int = 0
    sent: float = 0
    received: bytes = b""


@dataclass(frozen=True)
class Overload:
    """What became of the requests of a turn."""

    served: Figures
    refused: Figures


@dataclass
class Responses:
    """Those of one kind in a turn."""

    start: float
    seconds: float
    times: list[tuple[float, float]] = field(default_factory=list)
    """When each request was sent, and when its response arrived."""

    def figures(self) -> Figures:
        """The rate is weighted with a Hann window.

        Answers come in bursts, so a plain count would depend on whether the last batch ends just before or
        just after the turn. With a slow model, that makes a tenth of the rate.
        """
        shares = [(arrived - self.start) / self.seconds for _, arrived in self.times]
        count = sum(2 * math.sin(math.pi * share) ** 2 for share in shares if share < 1)
        latencies = [arrived - sent for sent, arrived in self.times]
        return replace(Figures.of(latencies, self.seconds), rate=count / self.seconds)


class Load:
    """Connections to one server on this machine, which stay open."""

    def __init__(self, port: int, bodies: list[bytes], stack: contextlib.ExitStack) -> None:
        head = b"POST /inference HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n"
        self._requests = [head % len(body) + body for body in bodies]
        self._port, self._stack = port, stack
        self._poll = stack.enter_context(select.epoll())
        self._connections: dict[int, Connection] = {}
        self._answers: Answers = [set() for _ in bodies]
        self._requests_sent = self._under_way = 0

    def closed_loop(self, callers: int, seconds: float) -> tuple[Figures, Answers]:
        """Each caller sends its next request when it has the answer to the last."""
        connections = self._connect(callers)
        start = time.perf_counter()
        served = Responses(start, seconds)
        for connection in connections:
            self._send(connection)
        while self._under_way:
            for connection, is_served, now in self._responses(SILENCE_SECONDS_MAX):
                if not is_served:
                    raise SystemExit(f"the server refused one of only {callers} callers")
                served.times.append((connection.sent, now))
                if now < start + seconds:
                    self._send(connection)
        return served.figures(), self._take_answers()

    def open_loop(self, rate: float, connections: int, seconds: float) -> tuple[Overload, Answers]:
        """Requests go out at a fixed rate, except those that find all connections in use."""
        free, due = self._connect(connections), 0
        start = time.perf_counter()
        served, refused, end = Responses(start, seconds), Responses(start, seconds), start + seconds
        while (now := time.perf_counter()) < end or self._under_way:
            if now < end:
                earlier, due = due, int((now - start) * rate)
                for _ in range(min(due - earlier, len(free))):
                    self._send(free.pop())
            timeout = TICK_SECONDS if now < end else SILENCE_SECONDS_MAX
            for connection, is_served, arrived in self._responses(timeout):
                free.append(connection)
                (served if is_served else refused).times.append((connection.sent, arrived))
        return Overload(served.figures(), refused.figures()), self._take_answers()

    def _connect(self, count: int) -> list[Connection]:
        while len(self._connections) < count:
            new = self._stack.enter_context(socket.create_connection(("127.0.0.1", self._port)))
            new.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._poll.register(new, select.EPOLLIN)
            self._connections[new.fileno()] = Connection(new)
        return list(self._connections.values())[:count]

    def _send(self, connection: Connection) -> None:
        connection.body_number = self._requests_sent % len(self._requests)
        connection.sent = time.perf_counter()
        connection.socket.sendall(self._requests[connection.body_number])
        self._requests_sent += 1
        self._under_way += 1

    def _responses(self, timeout: float) -> Iterator[tuple[Connection, bool, float]]:
        """The connections whose responses are complete, whether each was served, and when."""
        events = self._poll.poll(timeout)
        if not events and timeout >= SILENCE_SECONDS_MAX:
            raise SystemExit(f"the server has not answered {self._under_way} requests in {timeout} s")
        for descriptor, _ in events:
            connection = self._connections[descriptor]
            if not (more := connection.socket.recv(READ_BYTES)):
                raise SystemExit("the server has closed a connection")
            connection.received += more
            head, is_whole, body = connection.received.partition(b"\r\n\r\n")
            if not is_whole:
                continue
            if not (length := _LENGTH.search(head)):
                raise SystemExit(f"a response has no Content-Length: {head!r}")
            if len(body) < int(length[1]):
                continue
            if (status := head[9:12]) == OK:
                self._answers[connection.body_number].add(body)
            elif status not in REFUSALS:
                raise SystemExit(f"a request has failed: {connection.received!r}")
            connection.received = b""
            self._under_way -= 1
            yield connection, status == OK, time.perf_counter()

    def _take_answers(self) -> Answers:
        answers, self._answers = self._answers, [set() for _ in self._requests]
        return answers
