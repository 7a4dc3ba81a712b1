"""`python -m benchmarks.through`: pass far more values through a cluster than its object store holds.

The program keeps all futures, and then lets a task check each value. It watches the memory from outside.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np

from isthmus import Client

from . import accounting, work
from .transfers.clusters import serving

MIB, GIB = 1 << 20, 1 << 30
#: The client also fetches one in so many values.
FETCHED_SHARE = 50
#: The promise of docs/guides/large-values.md, as a multiple of the store's bound.
SHARE_MAX = 1.1
#: Smaller processes are the shells and probes with which a worker finds its Python.
LISTED_BYTES_MIN = 16 * MIB


def sizes(file: Path) -> dict[str, int]:
    """The sizes in a file of /proc, in bytes."""
    lines = [line.split() for line in file.read_text().splitlines() if line.endswith(" kB")]
    return {name.rstrip(":"): int(size) << 10 for name, size, _ in lines}


@dataclass
class Peaks:
    """The most memory that was seen, in bytes."""

    #: The shared memory of the whole system, beyond what it had at the start.
    shared: int = 0
    #: By the id of a process: its name, its resident memory, and the part that is not shared.
    processes: dict[str, tuple[str, int, int]] = field(default_factory=dict)

    def look(self, run: str, shared_before: int) -> None:
        """Take one sample of this process and of those that it has started."""
        self.shared = max(self.shared, sizes(Path("/proc/meminfo"))["Shmem"] - shared_before)
        for process in [Path(f"/proc/{os.getpid()}"), *accounting.marked_processes(run)]:
            with contextlib.suppress(OSError, KeyError):
                name, status = (process / "exe").readlink().name, sizes(process / "status")
                private = max(self.processes.get(process.name, ("", 0, 0))[2], status["RssAnon"])
                if status["VmHWM"] >= LISTED_BYTES_MIN:
                    self.processes[process.name] = name, status["VmHWM"], private


@contextlib.contextmanager
def watching() -> Iterator[Peaks]:
    """Sample the memory in another thread."""
    run = os.environ[accounting.MARK] = uuid.uuid4().hex
    peaks, done, before = Peaks(), threading.Event(), sizes(Path("/proc/meminfo"))["Shmem"]

    def watch() -> None:
        while not done.wait(accounting.LOOK_SECONDS):
            peaks.look(run, before)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield peaks
    finally:
        done.set()
        thread.join()


def pass_through(client: Client, values: int, count: int) -> list[int]:
    """Make arrays of `count` elements, keep them all, and check them. Returns the numbers of wrong ones."""
    started = time.perf_counter()
    futures = [client.submit(work.numbered, number, count) for number in range(values)]
    # Waiting for a future itself could fetch its value.
    while not all(future.done() for future in futures):
        time.sleep(accounting.LOOK_SECONDS)
    made = time.perf_counter()
    print(f"made {values} values, {values * count * 8 / GIB:.1f} GiB, in {made - started:.1f} s", flush=True)
    checks = [client.submit(work.is_numbered, futures[number], number, count) for number in range(values)]
    wrong = {number for number, check in enumerate(checks) if not check.result()}
    for number in reversed(range(0, values, FETCHED_SHARE)):
        # A future keeps the value that it has fetched, so it is dropped.
        if not np.array_equal(futures.pop(number).result(), work.numbered(number, count)):
            wrong.add(number)
    print(f"checked them in {time.perf_counter() - made:.1f} s: {len(wrong)} wrong")
    return sorted(wrong)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.through", description=__doc__)
    parser.add_argument("--total", type=float, default=40, help="GiB of all values (%(default)s)")
    parser.add_argument("--value", type=float, default=64, help="MiB of each value (%(default)s)")
    parser.add_argument("--store", type=int, default=2048, help="MiB of the object store (%(default)s)")
    parser.add_argument("--spill", default="/var/tmp", help="a folder on a disk (%(default)s)")
    parser.add_argument("--durable", action="store_true", help="give the cluster a journal in that folder")
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        tempfile.TemporaryDirectory(dir=options.spill) as spill,
        watching() as peaks,
    ):
        store = ["--object-memory", f"{options.store}MiB", "--spill", spill]
        store += ["--spill-max", f"{options.total}GiB"]
        store += ["--state", f"{spill}/state"] if options.durable else []
        with (
            serving("up", "--directory", folder, "--python", sys.executable, *store) as ready,
            Client(ready["address"]) as client,
        ):
            values = round(options.total * GIB / (options.value * MIB))
            wrong = pass_through(client, values, int(options.value * MIB) // 8)
    print(f"\n{'peak memory in MiB':<32}{'resident':>10}{'not shared':>12}")
    for pid, (name, resident, private) in peaks.processes.items():
        print(f"{name:<22}{pid:>10}{resident // MIB:>10,}{private // MIB:>12,}")
    share = peaks.shared / (options.store * MIB)
    print(f"{'shared memory of the system':<32}{peaks.shared // MIB:>10,}   {share:.2f} times the store")
    if wrong:
        sys.exit(f"wrong values: {wrong}")
    if share > SHARE_MAX:
        sys.exit(f"the shared memory exceeded {SHARE_MAX} times the store")


if __name__ == "__main__":
    main()
