"""`python -m benchmarks.behind`: how long small tasks take while one very large value crosses a TCP link.

The same client sends the value, fetches it again, and meanwhile runs one small task after the other. It
does so through the scheduler's chunk port, and then without one, under CURVE.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from concurrent.futures import Future
from typing import Any

import numpy as np

from isthmus import Client

from .rows import Row
from .through import GIB
from .transfers.clusters import prepare_tcp, serving

#: How long small tasks are measured on the idle link, in seconds.
IDLE_SECONDS = 2


def measure(client: Client, title: str, transfer: Future[Any], size: int = 0) -> None:
    """Report the round trips of small tasks until the future has its value, and the rate of `size` bytes."""
    arrived: list[Future[Any]] = []
    transfer.add_done_callback(arrived.append)
    times = [time.perf_counter()]
    while not arrived:
        client.submit(abs, -1).result()
        times.append(time.perf_counter())
    transfer.result()
    median, p99, most = np.percentile(np.diff(times) * 1e3, [50, 99, 100])
    Row(f"{title}: a small task, p50", median, "ms").report()
    Row(f"{title}: p99", p99, "ms").report()
    Row(f"{title}: the slowest", most, "ms").report()
    if size:
        Row(f"{title}: rate", size / 1e6 / (times[-1] - times[0]), "MB/s").report()


def cross(size: int, cipher: str, chunk_port: str) -> None:
    """Send and fetch a value in a new cluster."""
    with tempfile.TemporaryDirectory() as folder:
        address, keys = prepare_tcp(folder)
        options = ["--directory", folder, "--listen", address, "--keys", keys, "--slots", "2"]
        options += ["--python", sys.executable, "--object-memory", f"{2 * size}B", "--chunk-port", chunk_port]
        with serving("up", *options), Client(address, keys=f"{keys}/client.key") as client:
            if chunk_port != "none":
                measure(client, "idle link", client.submit(time.sleep, IDLE_SECONDS))
            value = client.put(np.zeros(size, np.uint8))
            measure(client, f"upload of {size / GIB:g} GiB, {cipher}", client.submit(len, value), size)
            measure(client, f"download of {size / GIB:g} GiB, {cipher}", value, size)
            assert len(value.result()) == size


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.behind", description=__doc__)
    parser.add_argument("--value", type=float, default=8, help="GiB, half the memory needed (%(default)s)")
    size = int(parser.parse_args().value * GIB)
    cross(size, "AES-GCM", "0")
    cross(size, "CURVE", "none")


if __name__ == "__main__":
    main()
