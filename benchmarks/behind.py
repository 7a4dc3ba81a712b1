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
#: A smaller value crosses several times, so that it gets pages that were in use a moment ago.
AGAIN_MIB, AGAIN_TIMES = 128, 5


def round_trips(client: Client, transfer: Future[Any]) -> list[float]:
    """The seconds of each small task, until the future has its value."""
    arrived: list[Future[Any]] = []
    transfer.add_done_callback(arrived.append)
    times = [time.perf_counter()]
    while not arrived:
        client.submit(abs, -1).result()
        times.append(time.perf_counter())
    transfer.result()
    return list(np.diff(times))


def measure(client: Client, title: str, transfer: Future[Any], size: int = 0) -> None:
    """Report these round trips, and the rate of `size` bytes."""
    trips = round_trips(client, transfer)
    median, p99, most = np.percentile(trips, [50, 99, 100]) * 1e3
    Row(f"{title}: a small task, p50", median, "ms").report()
    Row(f"{title}: p99", p99, "ms").report()
    Row(f"{title}: the slowest", most, "ms").report()
    if size:
        Row(f"{title}: rate", size / 1e6 / sum(trips), "MB/s").report()


def repeat(client: Client, cipher: str) -> None:
    """Report the median rates of the smaller value."""
    data, seconds = np.zeros(AGAIN_MIB << 20, np.uint8), []
    for _ in range(AGAIN_TIMES):
        value = client.put(data)
        seconds.append([sum(round_trips(client, one)) for one in (client.submit(len, value), value)])
        del value
    for way, took in zip(("upload", "download"), np.median(seconds, axis=0), strict=True):
        Row(f"repeated {way} of {AGAIN_MIB} MiB, {cipher}: rate", len(data) / 1e6 / took, "MB/s").report()


def cross(size: int, cipher: str, chunk_port: str) -> None:
    """Send and fetch a value in a new cluster."""
    with tempfile.TemporaryDirectory() as folder:
        address, keys = prepare_tcp(folder)
        options = ["--directory", folder, "--listen", address, "--keys", keys, "--slots", "2"]
        options += ["--python", sys.executable, "--object-memory", f"{2 * size}B", "--chunk-port", chunk_port]
        with serving("up", *options), Client(address, keys=f"{keys}/client.key") as client:
            # Also before the second cipher, which would otherwise get the pages that the first has just used.
            measure(client, f"idle link, before {cipher}", client.submit(time.sleep, IDLE_SECONDS))
            value = client.put(np.zeros(size, np.uint8))
            measure(client, f"upload of {size / GIB:g} GiB, {cipher}", client.submit(len, value), size)
            measure(client, f"download of {size / GIB:g} GiB, {cipher}", value, size)
            assert len(value.result()) == size
            repeat(client, cipher)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.behind", description=__doc__)
    parser.add_argument("--value", type=float, default=8, help="GiB, half the memory needed (%(default)s)")
    size = int(parser.parse_args().value * GIB)
    cross(size, "AES-GCM", "0")
    cross(size, "CURVE", "none")


if __name__ == "__main__":
    main()
