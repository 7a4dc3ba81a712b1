"""A server's life: each request has a name and a deadline of its own, and no process may grow.

Run `python -m benchmarks.soak.endurance --requests 1000000`.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import isthmus

BINARY = os.environ.get("ISTHMUS_BINARY", str(Path(__file__).resolve().parents[2] / ".build/release/isthmus"))
#: Requests that are unfinished at once. Each round ends with one of each rarer kind.
ROUND = 200
#: What a process may gain between the second and the last quarter. In the first, histories and caches fill.
#: Over a million requests, it is 17 bytes for each.
GROWTH_BYTES_MAX = 8 << 20


@contextlib.contextmanager
def running(*arguments: str) -> Iterator[int]:
    """A process of the cluster, from its ready line on."""
    with subprocess.Popen([BINARY, *arguments, "--log-level", "error"], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            yield json.loads(process.stdout.readline())["pid"]
        finally:
            process.terminate()


def resident(pid: int) -> int:
    """In bytes; 0 if the process has ended."""
    with contextlib.suppress(OSError):
        return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return 0


def serve(client: isthmus.Client, numbers: range) -> None:
    """One round of requests."""

    def own(number: int) -> isthmus.TaskView:
        # The monitor would leave out a number at the end of a name.
        return client.options(name=f"/users/{number}/cart", deadline=600 + number / 1000)

    first, name = numbers[0], f"request-{numbers[0]}"
    futures = [own(number).submit(abs, -number) for number in numbers]
    assert client.gather(futures) == list(numbers)
    assert list(own(first).map(lambda step: first + step, [1])) == [first + 1]
    assert own(first).options(resources={"memory": 1 + first}).submit(abs, -1).result() == 1
    with client.lock(name):
        replies = client.queue(name)
        replies.put(first)
        replies.get().ack().result()


def measure(requests: int, folder: str, is_durable: bool) -> dict[str, list[int]]:
    """The resident memory of each kind of process after each round."""
    address = f"ipc://{folder}/scheduler.ipc"
    state = ["--state", f"{folder}/state"] if is_durable else ["--no-state"]
    with (
        running("scheduler", "--directory", folder, *state) as scheduler,
        running("worker", "--connect", address, "--slots", "1", "--python", sys.executable) as worker,
        isthmus.Client(address) as client,
    ):
        executor = client.submit(os.getpid).result()
        processes = {"client": os.getpid(), "scheduler": scheduler, "worker": worker, "executor": executor}
        sizes: dict[str, list[int]] = {name: [] for name in processes}
        for first in range(0, requests, ROUND):
            serve(client, range(first, first + ROUND))
            for name, pid in processes.items():
                sizes[name].append(resident(pid))
        assert client.submit(os.getpid).result() == executor, "a new executor would hide a leak"
    return sizes


def main() -> int:
    """Print the median size of each process in each quarter. Fail if one has grown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--requests", type=int, default=1_000_000)
    parser.add_argument("--durable", action="store_true", help="give the scheduler a journal")
    arguments = parser.parse_args()
    if arguments.requests < 4 * ROUND:
        parser.error(f"--requests is at least {4 * ROUND}")
    with tempfile.TemporaryDirectory(prefix="isthmus-soak-") as folder:
        measured = measure(arguments.requests, folder, arguments.durable)
    print(f"resident MiB in each quarter of {arguments.requests:,} requests")
    grown = 0
    for name, sizes in measured.items():
        step = len(sizes) // 4
        quarters = [statistics.median(sizes[part * step : (part + 1) * step]) for part in range(4)]
        grows = quarters[3] - quarters[1] > GROWTH_BYTES_MAX
        grown += grows
        print(f"{name:10}", *(f"{size / 2**20:7.1f}" for size in quarters), " GROWS" if grows else " flat")
    return 1 if grown else 0


if __name__ == "__main__":
    sys.exit(main())
