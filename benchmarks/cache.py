"""`python -m benchmarks.cache`: the cache beside `redis-py` on a local Redis, from a task and from a client.

The peers take turns, because the speed of a machine changes. Both are reached over Unix sockets.
"""

from __future__ import annotations

import argparse
import itertools
import pickle
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import isthmus

from .rows import Row
from .soak.cluster import COMMAND, REDIS, Processes, wait_for

VALUE = bytes(100)
ARRAY_ELEMENTS = 1_250_000
TURNS = 5
RECORDS = 1_000


def microseconds(*calls: Callable[[], object]) -> list[float]:
    """The median time of each call."""
    samples: list[list[float]] = [[] for _ in calls]
    for _ in range(TURNS):
        for call, found in zip(calls, samples, strict=True):
            start, count = time.perf_counter(), 0
            while (elapsed := time.perf_counter() - start) < 0.2:
                for _ in range(20):
                    call()
                count += 20
            found.append(1e6 * elapsed / count)
    return [statistics.median(found) for found in samples]


def connect(path: str) -> Any:
    import redis

    return redis.Redis(unix_socket_path=path)


def cycling(call: Callable[[str], object], count: int = 1000) -> Callable[[], object]:
    """Each call has another key, so all shards take part. The step is prime, to spread over a large table."""
    numbers = itertools.count(step=7919)
    return lambda: call(f"k{next(numbers) % count}")


def repeated_read(cache: Any, path: str) -> list[float]:
    server = connect(path)
    cache.put("key", VALUE)
    server.set("key", VALUE)
    return microseconds(partial(cache.get, "key"), partial(server.get, "key"))


def array_read(cache: Any, path: str, *, sums: bool) -> list[float]:
    import numpy as np

    server, array = connect(path), np.arange(float(ARRAY_ELEMENTS))
    cache.put("array", array)
    server.set("array", array.tobytes())
    use = np.sum if sums else len
    return microseconds(lambda: use(cache["array"]), lambda: use(np.frombuffer(server.get("array"))))


def put(cache: Any, path: str, *, waits: bool) -> list[float]:
    server = connect(path)

    def set_and_wait(key: str) -> None:
        # In one round trip, which is the fastest way.
        assert server.pipeline(transaction=False).set(key, VALUE).wait(1, 0).execute()[1] == 1

    theirs = set_and_wait if waits else lambda key: server.set(key, VALUE)
    return microseconds(cycling(lambda key: cache.put(key, VALUE)), cycling(theirs))


def by_size(small: Any, large: Any) -> list[float]:
    def filled(cache: Any, count: int) -> Callable[[], object]:
        for start in range(0, count, 50_000):
            cache.put_many({f"k{number}": VALUE for number in range(start, start + 50_000)})
        return cycling(lambda key: cache.put(key, cache[key]), count)

    return microseconds(filled(large, 1_000_000), filled(small, 100_000))


def many_records(cache: Any, path: str) -> list[Row]:
    """In the client, which has no compiled codec. Redis gets pickles, with `MSET` and `MGET`."""
    server = connect(path)
    records = {
        f"user:{number}": {
            "id": number,
            "name": f"user {number}",
            "score": number / 3,
            "tags": ["new", "paid"],
        }
        for number in range(RECORDS)
    }
    keys = list(records)
    times = microseconds(
        lambda: cache.put_many(records),
        lambda: server.mset({key: pickle.dumps(record) for key, record in records.items()}),
        lambda: cache.get_many(keys),
        lambda: dict(zip(keys, map(pickle.loads, server.mget(keys)), strict=True)),
    )
    return [
        Row(f"`{method}` of {RECORDS:,} small dicts, in a client", ours, "µs", "Redis", theirs)
        for method, ours, theirs in zip(("put_many", "get_many"), times[::2], times[1::2], strict=True)
    ]


def start_redis(processes: Processes, name: str, *options: str) -> tuple[str, str]:
    """Returns the path of its socket, and its port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        path, port = str(processes.folder / f"{name}.sock"), str(free.getsockname()[1])
    processes.start(
        name, REDIS, "--unixsocket", path, "--bind", "127.0.0.1", "--port", port, "--save", "",
        "--dir", str(processes.folder), "--repl-diskless-sync-delay", "0", *options,
    )  # fmt: skip
    processes.wait_until_ready(name)
    return path, port


def start_worker(processes: Processes, name: str, address: str) -> None:
    processes.start(name, COMMAND, "worker", "--connect", address, "--slots", "1", "--python", sys.executable)
    processes.wait_until_ready(name)


def measure(processes: Processes) -> None:
    def show(what: str, function: Callable[..., list[float]], cache: Any) -> None:
        ours, theirs = client.submit(function, cache, path).result()
        Row(what, ours, "µs", "Redis", theirs).report()

    path, port = start_redis(processes, "redis")
    processes.start("scheduler", COMMAND, "scheduler", "--directory", str(processes.folder), "--no-state")
    processes.wait_until_ready("scheduler")
    address = f"ipc://{processes.folder}/scheduler.ipc"
    start_worker(processes, "first", address)
    with isthmus.Client(address) as client:
        show("`put`, one worker", partial(put, waits=False), client.cache("alone"))
        for row in many_records(client.cache("records"), path):
            row.report()
        sizes = [client.cache(name) for name in ("small", "large")]
        large, small = client.submit(by_size, *sizes).result()
        for cache in sizes:
            cache.destroy()
        start_worker(processes, "second", address)
        spread = client.cache("one", replicas=1)
        show("`put`, one replica on either of two workers", partial(put, waits=False), spread)
        for level in ("strong", "sequential", "weak", "eventual"):
            cache = client.cache(level, consistency=level)
            show(f"repeated `get` of one key, {level}", repeated_read, cache)
        strong = client.cache("strong")
        show("`get` of a 10 MB array", partial(array_read, sums=False), strong)
        show("the same, and its sum", partial(array_read, sums=True), strong)
        start_redis(processes, "replica", "--replicaof", "127.0.0.1", port)
        wait_for(lambda: connect(path).wait(1, 100) == 1, "the replica follows")
        show("`put`, two replicas", partial(put, waits=True), strong)
        Row("`get` and `put` among 1,000,000 keys", large, "µs", "among 100,000", small).report()


def main() -> None:
    argparse.ArgumentParser(prog="python -m benchmarks.cache", description=__doc__).parse_args()
    with tempfile.TemporaryDirectory(prefix="isthmus-") as folder:
        processes = Processes(Path(folder))
        with processes:
            measure(processes)


if __name__ == "__main__":
    main()
