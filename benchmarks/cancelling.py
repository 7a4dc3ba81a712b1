"""`python -m benchmarks.cancelling`: futures of a backlog are cancelled one by one, beside a process pool."""

from __future__ import annotations

import argparse
import contextlib
import queue
import socket
import tempfile
import threading
import time
from concurrent.futures import Executor, ProcessPoolExecutor

import isthmus

from .rows import Row

FUTURES = 100_000
ROUND_TRIP = 0.15


def forward_late(source: socket.socket, sink: socket.socket) -> None:
    """Pass everything on after half of the round trip, at any rate."""
    line: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def write() -> None:
        with contextlib.suppress(OSError):
            while (item := line.get())[1]:
                time.sleep(max(0.0, item[0] - time.monotonic()))
                sink.sendall(item[1])

    threading.Thread(target=write, daemon=True).start()
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 20):
            line.put((time.monotonic() + ROUND_TRIP / 2, data))
    line.put((0.0, b""))


def serve_late(listener: socket.socket, target: str) -> None:
    near, far = listener.accept()[0], socket.socket(socket.AF_UNIX)
    far.connect(target)
    threading.Thread(target=forward_late, args=(far, near), daemon=True).start()
    forward_late(near, far)


def seconds_to_cancel(executor: Executor) -> float:
    futures = [executor.submit(time.sleep, 0.01) for _ in range(FUTURES)]
    futures[300].result()
    start = time.perf_counter()
    cancelled = sum(future.cancel() for future in futures)
    seconds = time.perf_counter() - start
    assert cancelled > 0.98 * FUTURES, f"only {cancelled} futures were cancelled"
    return seconds


def main() -> None:
    argparse.ArgumentParser(prog="python -m benchmarks.cancelling", description=__doc__).parse_args()
    with ProcessPoolExecutor(2) as pool:
        theirs = seconds_to_cancel(pool)
    with isthmus.Client(slots=2) as client, tempfile.TemporaryDirectory() as folder:
        Row("on one machine", seconds_to_cancel(client), "s", "ProcessPoolExecutor", theirs).report()
        listener = socket.create_server(f"{folder}/scheduler.ipc", family=socket.AF_UNIX)
        target = client.address.removeprefix("ipc://")
        threading.Thread(target=serve_late, args=(listener, target), daemon=True).start()
        with listener, isthmus.Client(f"ipc://{folder}/scheduler.ipc") as distant:
            Row(
                f"with a round trip of {ROUND_TRIP * 1e3:.0f} ms",
                seconds_to_cancel(distant),
                "s",
                "ProcessPoolExecutor",
                theirs,
            ).report()


if __name__ == "__main__":
    main()
