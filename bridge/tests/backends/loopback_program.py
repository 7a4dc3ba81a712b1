"""Starts engines in the network namespace of `test_loopback`, and reports what they did in its network."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

SECONDS = 120


def home() -> str:
    return os.environ["HOME"]


@contextlib.contextmanager
def product() -> Iterator[list[str]]:
    from isthmus import Client

    with Client(slots=1, backends=["ray?slots=1", "dask?slots=1"]) as client:
        yield [client.options(backend=name).submit(home).result(SECONDS) for name in ("ray", "dask")]


@contextlib.contextmanager
def tests() -> Iterator[list[str]]:
    from backend_engines import KINDS
    from kit.cluster import Cluster

    with contextlib.ExitStack() as stack:
        cluster = Cluster(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="isthmus-test-"))))
        stack.callback(cluster.stop_everything)
        cluster.scheduler("--unservable-grace", "never")
        homes = []
        for name in ("ray", "dask", "celery"):
            # The logs stay in the folder of the test.
            Path(name + "-engine").mkdir()
            engine = stack.enter_context(KINDS[name](Path(name + "-engine").resolve(), cluster))
            engine.start()
            engine.start_backend_worker()
            homes.append(cluster.client().options(backend=name).submit(home))
        yield [future.result(SECONDS) for future in homes]


@contextlib.contextmanager
def benchmarks() -> Iterator[list[str]]:
    from benchmarks import engines

    with contextlib.ExitStack() as stack:
        started = {name: engines.load(name, 1) for name in ("ray", "dask", "celery")}
        for engine in started.values():
            engine.start()
            stack.callback(engine.stop)
        # Celery's workers run only their registered functions.
        yield [started[name].call(os.path.expanduser, "~") for name in ("ray", "dask")]


@contextlib.contextmanager
def tpu() -> Iterator[list[str]]:
    from isthmus_bridge.backends import ray_local

    ray_local.require_token()
    ray_local.confine()
    import ray

    with ray.init(num_cpus=1, resources={"TPU": 1}):
        yield [ray.get(ray.remote(home).remote())]


@contextlib.contextmanager
def careless() -> Iterator[list[str]]:
    """Does each thing that the engines must not do, with the namespace's own address."""
    with socket.create_server(("10.199.9.1", 7000)) as server:
        for kind, place in (
            (socket.SOCK_STREAM, server.getsockname()),
            (socket.SOCK_DGRAM, ("10.199.9.2", 9)),
        ):
            with socket.socket(type=kind) as one:
                one.connect_ex(place)
        yield []


def output(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def destinations() -> list[str]:
    """The addresses other than loopback to which a packet was sent."""
    listed = json.loads(output("nft", "--json", "list", "set", "ip", "seal", "destinations"))
    return sorted(listed["nftables"][-1]["set"].get("elem", []))


def lookups_without_route() -> int:
    counters = json.loads(output("nstat", "--json", "--ignore", "--noupdate", "--zeros", "*OutNoRoutes"))
    return sum(counters["kernel"].values())


if __name__ == "__main__":
    case, report = sys.argv[1:]
    with globals()[case]() as homes:
        sockets = output("ss", "--no-header", "--listening", "--numeric", "--tcp", "--udp").splitlines()
    found = {
        "homes": homes,
        "listening": sorted({line.split()[4].rpartition(":")[0] for line in sockets}),
        "destinations": destinations(),
        "lookups_without_route": lookups_without_route(),
    }
    Path(report).write_text(json.dumps(found))
