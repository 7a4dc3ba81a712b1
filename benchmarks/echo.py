"""`python -m benchmarks.echo`: a large value goes from a client to a worker and back, as between machines.

The peer is the least that an encrypted echo needs in Python: a TLS socket between two processes, each of
which receives the whole value into new memory. The contenders take turns.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import multiprocessing
import socket
import ssl
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np

from isthmus import Client

from .rows import Row
from .transfers import clusters

ROUNDS = 7
PEER = "TLS socket"
SWIFT_CLIENT = Path(__file__).resolve().parents[1] / ".build/release/SwiftCallsBenchmark"


def same(value: Any) -> Any:
    """The task."""
    return value


def receive(connection: ssl.SSLSocket, size: int) -> Any:
    """NumPy asks for huge pages, so this is faster than with a `bytearray`."""
    value, filled = np.empty(size, np.uint8), 0
    while filled < size and (count := connection.recv_into(value.data[filled:])):
        filled += count
    return value[:filled]


def serve_tls(listener: socket.socket, certificate: str, size: int) -> None:
    """Send each value back, until the client leaves."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
        while len(value := receive(connection, size)):
            connection.sendall(value)


@contextlib.contextmanager
def tls_echo(size: int) -> Iterator[Callable[[Any], Any]]:
    """A function that sends a value to another process, and returns its answer."""
    with tempfile.TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as listener:
        certificate = f"{folder}/localhost.pem"
        making = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost"]
        subprocess.run(
            [*making, "-keyout", certificate, "-out", certificate], check=True, capture_output=True
        )
        server = multiprocessing.Process(target=serve_tls, args=(listener, certificate, size), daemon=True)
        server.start()
        context = ssl.create_default_context(cafile=certificate)
        plain = socket.create_connection(listener.getsockname())
        with context.wrap_socket(plain, server_hostname="localhost") as connection:

            def echo(value: Any) -> Any:
                connection.sendall(value)
                return receive(connection, size)

            yield echo
        server.join()


def seconds(echo: Callable[[Any], Any], value: Any) -> float:
    """The time of one echo, whose answer is checked afterwards."""
    start = time.perf_counter()
    answer = echo(value)
    took = time.perf_counter() - start
    assert np.array_equal(np.frombuffer(answer, np.uint64), np.frombuffer(value, np.uint64))
    return took


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.echo", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=256, help="the size of the value (%(default)s)")
    megabytes = parser.parse_args().megabytes
    array = np.random.default_rng(1).integers(0, 256, megabytes * 10**6, np.uint8)
    with tls_echo(len(array)) as tls, contextlib.ExitStack() as stack:
        address, keys = clusters.start_servers(clusters.Layout(clusters.TCP, 1), stack)
        client = stack.enter_context(Client(address, keys=keys))
        for kind, value in (("an array", array), ("`bytes`", array.tobytes())):
            rounds = [
                (seconds(lambda sent: client.submit(same, sent).result(), value), seconds(tls, value))
                for _ in range(1 + ROUNDS)
            ]
            ours, theirs = map(statistics.median, zip(*rounds[1:], strict=True))
            Row(f"{kind} of {megabytes} MB, from Python", ours, "s", PEER, theirs).report()
        plan = {"measurement": "echo", "python": "", "ports": [], "size": len(array), "rounds": ROUNDS}
        figures = subprocess.check_output(
            [SWIFT_CLIENT, json.dumps({**plan, "address": address, "keys": keys})]
        )
        theirs = statistics.median(seconds(tls, array) for _ in range(ROUNDS))
        Row(
            f"an array of {megabytes} MB, from Swift", json.loads(figures)["isthmus"], "s", PEER, theirs
        ).report()


if __name__ == "__main__":
    main()
