"""`python -m benchmarks.broker`: compare queues with Redis Streams and Celery, and locks with Dask's.

Messages of 100 bytes go from a producer to a consumer that acknowledges them. Both are processes of their
own, and the time runs from the first put until both have ended their work. The peers take
turns, because the speed of a machine changes.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import multiprocessing
import os
import pickle
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import isthmus

from .rows import Row
from .soak.cluster import COMMAND, REDIS, Processes, wait_for

BODY = bytes(range(100))
RECORD = {"id": 1234, "name": "user 1234", "score": 0.75, "tags": ["new", "paid"]}
BATCH = 1_000
#: The backlog while memory is measured.
BACKLOG = 10_000
#: The title, the unit and the peer of each section that has a peer.
CONTESTS = {
    "single": ("messages, one at a time on both sides", "messages/s", "Redis Streams"),
    "batches": (f"messages, in batches of {BATCH:,} on both sides", "messages/s", "Redis Streams"),
    "durable": ("messages, one at a time, with a journal", "messages/s", "Celery"),
    "cycle": ("`put`, `get` and `ack` of a small dict in one process", "messages/s", "Redis Streams"),
    "lock": ("`with` an uncontended lock", "blocks/s", "`distributed.Lock`"),
}
SECTIONS = (*CONTESTS, "memory")

#: One side of a transfer: it connects, calls its last argument when it is ready, and handles the messages.
Side = Callable[[str, int, Callable[[], object]], None]


def put_each(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        ready()
        for _ in range(count):
            jobs.put(BODY)


def ack_each(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        ready()
        for message in itertools.islice(jobs.consume(), count):
            assert message.value == BODY
            last = message.ack()
        last.result()


def put_batches(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        ready()
        jobs.put_many(itertools.repeat(BODY, count))


def ack_batches(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        ready()
        messages = itertools.islice(jobs.consume(prefetch=4 * BATCH), count)
        while batch := list(itertools.islice(messages, BATCH)):
            assert all(message.value == BODY for message in batch)
            last = jobs.ack(batch)
        last.result()


def _redis(socket: str) -> Any:
    import redis

    server = redis.Redis(unix_socket_path=socket)
    server.ping()
    return server


def add_each(socket: str, count: int, ready: Callable[[], object]) -> None:
    server = _redis(socket)
    ready()
    for _ in range(count):
        server.xadd("jobs", {"value": BODY})


def add_batches(socket: str, count: int, ready: Callable[[], object]) -> None:
    pipeline = _redis(socket).pipeline(transaction=False)
    ready()
    for start in range(0, count, BATCH):
        for _ in range(min(BATCH, count - start)):
            pipeline.xadd("jobs", {"value": BODY})
        pipeline.execute()


def read_group(batch: int, socket: str, count: int, ready: Callable[[], object]) -> None:
    server = _redis(socket)
    server.delete("jobs")
    server.xgroup_create("jobs", "group", mkstream=True)
    ready()
    while count:
        for _, entries in server.xreadgroup("group", "consumer", {"jobs": ">"}, count=batch, block=1_000):
            assert all(fields[b"value"] == BODY for _, fields in entries)
            count -= server.xack("jobs", "group", *(number for number, _ in entries))


def _celery_queue(socket: str) -> Any:
    """Celery's own messaging on Redis, without the cost of running a task."""
    from celery import Celery

    return Celery(broker=f"redis+socket://{socket}").connection_for_write().SimpleQueue("celery-jobs")


def celery_put(socket: str, count: int, ready: Callable[[], object]) -> None:
    jobs = _celery_queue(socket)
    ready()
    for _ in range(count):
        jobs.put(BODY)


def celery_ack(socket: str, count: int, ready: Callable[[], object]) -> None:
    jobs = _celery_queue(socket)
    ready()
    for _ in range(count):
        message = jobs.get()
        assert message.body == BODY
        message.ack()


def _side(side: Side, address: str, count: int, barrier: Any, ends: Any) -> None:
    began: list[float] = []

    def ready() -> None:
        barrier.wait(60)
        began.append(time.monotonic())

    side(address, count, ready)
    ends.put((began[0], time.monotonic()))


@contextlib.contextmanager
def _transfer(producer: Side, consumer: Side, address: str, count: int) -> Iterator[tuple[list[Any], Any]]:
    """The two running processes, and a queue that gets the start and the end of each."""
    context = multiprocessing.get_context("spawn")
    barrier, ends = context.Barrier(2), context.SimpleQueue()
    sides = [
        context.Process(target=_side, args=(side, address, count, barrier, ends), daemon=True)
        for side in (producer, consumer)
    ]
    for process in sides:
        process.start()
    yield sides, ends
    for process in sides:
        process.join()
        if process.exitcode:
            sys.exit(f"a side of the transfer has ended with {process.exitcode}")


def rate(producer: Side, consumer: Side, address: str, count: int) -> float:
    """Messages per second."""
    with _transfer(producer, consumer, address, count) as (_, ends):
        pass
    starts, stops = zip(ends.get(), ends.get(), strict=True)
    return float(count / (max(stops) - min(starts)))


def cycle_rate(address: str, count: int) -> float:
    """Messages per second if each is taken and acknowledged before the next one is put."""
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        began = time.perf_counter()
        for _ in range(count):
            jobs.put(RECORD)
            message = jobs.get()
            assert message.value == RECORD
            last = message.ack()
        last.result()
        return count / (time.perf_counter() - began)


def stream_cycle_rate(socket: str, count: int) -> float:
    """The same with a stream of pickles."""
    server = _redis(socket)
    server.delete("jobs")
    server.xgroup_create("jobs", "group", mkstream=True)
    began = time.perf_counter()
    for _ in range(count):
        server.xadd("jobs", {"value": pickle.dumps(RECORD)})
        [[_, [(number, fields)]]] = server.xreadgroup("group", "consumer", {"jobs": ">"}, count=1)
        assert pickle.loads(fields[b"value"]) == RECORD
        server.xack("jobs", "group", number)
    return count / (time.perf_counter() - began)


def lock_rate(lock: Any, count: int) -> float:
    """Uncontended `with` blocks per second."""
    began = time.perf_counter()
    for _ in range(count):
        with lock:
            pass
    return count / (time.perf_counter() - began)


def in_turns(section: str, turns: int, *sides: Callable[[], float]) -> Row:
    """The medians of Isthmus and its peer."""
    samples = [[measure() for measure in sides] for _ in range(turns)]
    ours, theirs = map(statistics.median, zip(*samples, strict=True))
    what, unit, peer = CONTESTS[section]
    return Row(what, ours, unit, peer, theirs)


def _resident_mebibytes(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return round(pages * os.sysconf("SC_PAGE_SIZE") / 2**20, 1)


def memory(address: str, scheduler: int, count: int) -> list[Row]:
    """The memory of the three processes after each fifth of the messages, at a bounded backlog."""
    found: dict[str, list[float]] = {"scheduler": [], "producer": [], "consumer": []}
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs", max_messages=BACKLOG)
        with _transfer(put_and_pause, ack_and_pause, address, count) as (sides, _):
            for fifth in range(1, 6):
                for name in ("put", "acknowledged"):
                    client.counter(name).wait(fifth)
                for name, pid in zip(found, (scheduler, *(side.pid for side in sides)), strict=True):
                    found[name].append(_resident_mebibytes(pid))
                client.counter("measured").add()
        jobs.delete()
    spread = max(max(sizes) - min(sizes) for name, sizes in found.items() if name != "scheduler")
    return [
        Row(f"the scheduler after {count // 5:,} messages", found["scheduler"][0], "MiB"),
        Row(f"the scheduler after {count:,} messages", found["scheduler"][-1], "MiB"),
        Row("the largest change of a client in between", spread, "MiB"),
    ]


def put_and_pause(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        jobs = client.queue("jobs")
        ready()
        for _ in range(5):
            for _ in range(count // 5):
                jobs.put(BODY)
            client.counter("measured").wait(client.counter("put").add())


def ack_and_pause(address: str, count: int, ready: Callable[[], object]) -> None:
    with isthmus.Client(address) as client:
        messages = client.queue("jobs").consume()
        ready()
        for _ in range(5):
            for message in itertools.islice(messages, count // 5):
                message.ack()
            client.counter("measured").wait(client.counter("acknowledged").add())


def _start(processes: Processes, name: str, *, is_durable: bool) -> tuple[str, str]:
    """Start a scheduler and a Redis with the same durability. Returns the address and the socket."""
    folder = processes.folder / name
    state = ["--state", str(folder / "state")] if is_durable else ["--no-state"]
    processes.start(name, COMMAND, "scheduler", "--directory", str(folder), *state)
    socket = f"{processes.folder}/{name}-redis.sock"
    processes.start(
        f"{name}-redis", REDIS, "--port", "0", "--unixsocket", socket, "--dir", str(processes.folder),
        "--save", "", "--appendonly", "yes" if is_durable else "no", "--appendfsync", "always",
    )  # fmt: skip
    processes.wait_until_ready(name)
    wait_for(Path(socket).exists, "Redis listens")
    return f"ipc://{folder}/scheduler.ipc", socket


def _locks(address: str, turns: int, count: int, peer_count: int) -> Row:
    import distributed

    # The scheduler of Dask gets a process of its own, like ours.
    program = "import distributed, sys; cluster = distributed.LocalCluster(n_workers=0, host='127.0.0.1', "
    program += "dashboard_address=None); print(cluster.scheduler_address, flush=True); sys.stdin.read()"
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", program], stdin=pipe, stdout=pipe, text=True) as scheduler:
        assert scheduler.stdout is not None
        with isthmus.Client(address) as client, distributed.Client(scheduler.stdout.readline().strip()):
            return in_turns(
                "lock",
                turns,
                partial(lock_rate, client.lock("ledger"), count),
                partial(lock_rate, distributed.Lock("ledger"), peer_count),
            )


def measure(section: str, processes: Processes, turns: int, scale: float) -> list[Row]:
    """The figures of a section."""

    def scaled(count: int) -> int:
        return max(10, int(scale * count))

    def transfers(producer: Side, consumer: Side, where: str, count: int) -> Callable[[], float]:
        return partial(rate, producer, consumer, where, scaled(count))

    address, socket = _start(processes, section, is_durable=section == "durable")
    if section == "memory":
        return memory(address, processes.running[section].pid, scaled(1_000_000))
    if section == "lock":
        return [_locks(address, turns, scaled(10_000), scaled(1_000))]
    if section == "cycle":
        count = scaled(5_000)
        sides = partial(cycle_rate, address, count), partial(stream_cycle_rate, socket, count)
        return [in_turns(section, turns, *sides)]
    ours = transfers(put_each, ack_each, address, 100_000)
    if section == "batches":
        ours = transfers(put_batches, ack_batches, address, 500_000)
        theirs = transfers(add_batches, partial(read_group, BATCH), socket, 100_000)
    elif section == "durable":
        theirs = transfers(celery_put, celery_ack, socket, 1_000)
    else:
        theirs = transfers(add_each, partial(read_group, 1), socket, 10_000)
    return [in_turns(section, turns, ours, theirs)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.broker", description=__doc__)
    parser.add_argument("--only", default=",".join(SECTIONS), help="some of: %(default)s")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the numbers of messages")
    parser.add_argument("--turns", type=int, default=3, help="samples of each peer; default %(default)s")
    parser.add_argument("--disk", default="/var/tmp", help="a folder on the disk to use; default %(default)s")
    options = parser.parse_args()
    wanted = options.only.split(",")
    if unknown := set(wanted) - set(SECTIONS):
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    for section in wanted:
        with tempfile.TemporaryDirectory(prefix="isthmus-", dir=options.disk) as folder:
            processes = Processes(Path(folder))
            with processes:
                for row in measure(section, processes, options.turns, options.scale):
                    row.report()


if __name__ == "__main__":
    main()
