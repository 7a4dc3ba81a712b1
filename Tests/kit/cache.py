"""Clusters whose caches can be watched and disturbed. As a program, it is a client beside one worker."""

from __future__ import annotations

import contextlib
import os
import pickle
import random
import subprocess
import sys
import threading
import time

import cloudpickle

import isthmus
from kit.cluster import IMPORT_PATH, eventually
from kit.stores import block, number_of, on

LEVELS = ("strong", "sequential", "weak", "eventual")
KEYS = ("k0", "k1", "k2", "k3")
ENTRIES = {f"k{number}": number for number in range(2000)}


def filled(client, name="c", **settings):
    cache = client.cache(name, **settings)
    cache.put_many(ENTRIES | {"large": block(5, 3)})
    return cache


def is_whole(cache):
    return cache.get_many(ENTRIES) == ENTRIES and number_of(cache["large"]) == 5


def listed(cluster, name):
    return cluster.listing("caches", name)["caches"][0]


def settle(cluster, workers, *names):
    """Wait until the scheduler has so many workers, and all shards are where they belong."""

    def is_settled():
        rows = [row for row in cluster.listing("caches")["caches"] if row["name"] in names]
        wanted = [min(row["replicas"] or workers, workers) for row in rows]
        return (
            {row["workers"] for row in rows} == {workers}
            and [row["fewest_replicas"] for row in rows] == wanted
            and not any(row["moving_shards"] for row in rows)
            and all(
                row["replicated_bytes"] == n * row["size_bytes"] for row, n in zip(rows, wanted, strict=True)
            )
        )

    eventually(is_settled, "the shards have their replicas")


def node_of(client, worker):
    return on(client, worker).submit(os.getenv, "ISTHMUS_CACHE_NODE").result(60)


class Neighbour:
    """A process that uses caches through the node of one worker, like a task that outlives a partition."""

    def __init__(self, cluster, node):
        self.process = subprocess.Popen(
            [sys.executable, "-m", __name__, cluster.address],
            env=os.environ | {"PYTHONPATH": IMPORT_PATH, "ISTHMUS_CACHE_NODE": node},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )

    def __call__(self, function, *arguments):
        cloudpickle.dump((function, arguments), self.process.stdin)
        self.process.stdin.flush()
        result = pickle.load(self.process.stdout)
        if isinstance(result, Exception):
            raise result
        return result

    def close(self):
        with self.process:
            self.process.kill()


@contextlib.contextmanager
def neighbours(cluster, client, *workers):
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(contextlib.closing(Neighbour(cluster, node_of(client, worker))))
            for worker in workers
        ]


# The workload, in the process of a neighbour.

histories = {level: [] for level in LEVELS}
threads, stop = [], threading.Event()


def record(cache, client, name, key, call, **fields):
    operation = {"client": client, "op": name, "key": key, "start": time.monotonic(), "end": None, **fields}
    with contextlib.suppress(isthmus.CacheUnavailable):
        result = call()
        operation["end"] = time.monotonic()
        if name != "put" and (name, cache.consistency) != ("delete", "eventual"):
            operation["result"] = result
    histories[cache.consistency].append(operation)
    return operation.get("result")


def work(cache, client):
    dice, known, value = random.Random(client), {}, client * 1_000_000
    while not stop.wait(dice.uniform(0, 0.05)):
        key, draw, value = dice.choice(KEYS), dice.random(), value + 1
        if draw < 0.55:
            known[key] = record(cache, client, "get", key, lambda key=key: cache.get(key))
        elif draw < 0.6:
            record(cache, client, "delete", key, lambda key=key: cache.delete(key))
        elif draw < 0.8 or cache.consistency == "eventual":
            record(cache, client, "put", key, lambda key=key, new=value: cache.put(key, new), value=value)
        elif draw < 0.9:
            record(cache, client, "increment", "n", lambda: cache.increment("n"), amount=1)
        else:
            swap = (key, known.get(key), value)
            fields = {"expected": known.get(key), "value": value}
            record(cache, client, "cas", key, lambda swap=swap: cache.compare_and_set(*swap), **fields)


def start_work(caches, client):
    threads.extend(threading.Thread(target=work, args=(cache, client)) for cache in caches)
    for thread in threads:
        thread.start()


def progress():
    """How many operations of each level have been confirmed."""
    return [sum(operation["end"] is not None for operation in histories[level].copy()) for level in LEVELS]


def stop_work():
    stop.set()
    for thread in threads:
        thread.join()
    return histories


def serve():
    with isthmus.Client(sys.argv[1]):
        while True:
            function, arguments = pickle.load(sys.stdin.buffer)
            try:
                result = function(*arguments)
            except Exception as error:
                result = error
            pickle.dump(result, sys.stdout.buffer)
            sys.stdout.flush()


if __name__ == "__main__":
    serve()
