"""Starts engines in the network namespace of `test_loopback`, and reports what they did in its network.

A start of Ray is slow, so other checks that need the same kind of Ray run here as well.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kit.cluster import RELEASE, ROOT, Cluster, descendants_of, eventually

import isthmus

SECONDS = 120
PROGRAMS = Path(__file__).with_name("ray_programs")


def home() -> str:
    return os.environ["HOME"]


def check_a_graph_on_several_engines(client: isthmus.Client) -> None:
    """Its tasks wait until their engines have started, and it has the values of a single process."""
    import numpy as np
    import pandas as pd

    frame = pd.DataFrame({"shop": np.arange(200_000) % 7, "price": np.arange(200_000.0)})
    native, ray, dask = (client.options(backend=name) for name in ("native", "ray", "dask"))
    table = native.submit(frame.copy)
    prices = ray.submit(np.multiply, ray.submit(lambda table: table.price.to_numpy(), table), 2)
    total = client.submit(isthmus.swift("sum"), prices)
    shares = dask.submit(pd.DataFrame.div, dask.submit(pd.DataFrame.abs, table), total)
    last = native.submit(pd.DataFrame.cumsum, shares)
    assert last.result(2 * SECONDS).equals((frame / (2 * frame.price.sum())).cumsum())
    places = [one.outcome and one.outcome.backend for one in (table, prices, total, shares, last)]
    assert places == ["native", "ray", "native", "dask", "native"], places


def check_that_ray_works_in_the_folder_of_its_driver(client: isthmus.Client) -> Path:
    """Returns the folder of Ray's own files."""

    def exchange_files() -> tuple[str, str]:
        import ray

        session = ray.init().address_info["session_dir"]
        Path("asked").write_text("after init")
        ray.get(ray.remote(lambda: Path("asked").rename("answered")).remote())
        return Path("answered").read_text(), session

    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "unique").write_text(folder)
        with isthmus.Client(client.address, working_dir=folder) as shipping:
            text, session = shipping.options(drives="ray").submit(exchange_files).result(SECONDS)
    assert text == "after init"
    return Path(session).parent


def check_that_a_missing_client_server_is_named() -> None:
    """This needs a Ray of `ray.init`, in a network of its own because `ray:auto` means a fixed port."""
    import pytest

    from isthmus_bridge.backends.base import BackendError
    from isthmus_bridge.backends.loading import load

    with pytest.raises(BackendError, match=r"^ray:auto: the Ray on this machine has no client server"):
        load("ray:auto")


@contextlib.contextmanager
def product() -> Iterator[list[str]]:
    backends = ["ray?slots=1", "dask?slots=1"]
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions", backends=backends) as client:
        check_a_graph_on_several_engines(client)
        of_ray = check_that_ray_works_in_the_folder_of_its_driver(client)
        yield [client.options(backend=name).submit(home).result(SECONDS) for name in ("ray", "dask")]
    eventually(lambda: not of_ray.exists(), "the removal of Ray's folder")


@contextlib.contextmanager
def ray_libraries() -> Iterator[list[str]]:
    with isthmus.Client(slots=0, backends=["ray?slots=2"], working_dir=PROGRAMS) as client:
        driving = client.options(drives="ray")
        search = driving.submit(isthmus.command("python", "tune.py", text=True)).result(2 * SECONDS)
        assert "best: {'width': 2}" in search.stdout, search
        total = driving.submit(lambda: __import__("squares").total(100))
        assert total.result(2 * SECONDS) == sum(number**2 for number in range(100))
        yield []


@contextlib.contextmanager
def example() -> Iterator[list[str]]:
    """Kills the worker of the training, as the README of the example does."""

    def is_the_worker(pid: int) -> bool:
        with contextlib.suppress(OSError):
            line = Path(f"/proc/{pid}/cmdline").read_bytes()
            return line.startswith(bytes(built)) and b"--drives\0ray" in line
        return False

    folder, built = ROOT / "examples/three-engines", (RELEASE / "ThreeEngines").resolve()
    environment = {name: value for name, value in os.environ.items() if name != "ISTHMUS_BINARY"}
    environment["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    command = [folder / "run.sh", built]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout.readline() == "The training begins.\n"
        [worker] = filter(is_the_worker, descendants_of(program.pid))
        os.kill(worker, signal.SIGKILL)
        yield []
        printed = program.stdout.read()
    expected = (folder / "README.md").read_text().split("```text\n")[1].split("```")[0]
    assert (program.returncode, printed) == (0, expected), printed


@contextlib.contextmanager
def tests() -> Iterator[list[str]]:
    from backend_engines import KINDS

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
    from isthmus_bridge.engines.ray import local as ray_local

    ray_local.require_token()
    ray_local.confine()
    import ray

    with ray.init(num_cpus=1, resources={"TPU": 1}):
        yield [ray.get(ray.remote(home).remote())]
        check_that_a_missing_client_server_is_named()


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
