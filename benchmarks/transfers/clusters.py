"""Clusters of several workers on this machine, with a common interface."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

#: One node with a slot for each worker; separate workers that use Unix sockets; separate workers on TCP.
LOCAL, UNIX, TCP = "local", "unix", "tcp"
#: Workers that reach their scheduler over TCP, but may share memory. Those of `TCP` must copy every value.
NEAR = "near"
COMMAND = str(Path(sys.executable).with_name("isthmus"))
#: The environment in which a worker finds the functions of the tasks.
TASKS_IMPORTABLE = {"PYTHONPATH": str(Path(__file__).resolve().parents[2])}
#: For all nodes of Ray together. It holds every value of a measurement, so that Ray does not spill.
RAY_STORE_BYTES = 8 << 30


class Layout(NamedTuple):
    """How the workers are connected, and how many there are. Each runs one task at a time."""

    kind: str
    workers: int


@dataclass
class Cluster:
    """A client of a running cluster."""

    workers: int
    #: `on(function, worker)` submits calls of the function to that worker, or to any for None.
    on: Callable[[Callable[..., Any], int | None], Callable[..., Any]]
    gather: Callable[[list[Any]], list[Any]]
    put: Callable[[Any], Any]
    #: The argument `scheduler` of Dask's `compute`.
    scheduler: Any = None

    def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Run one task, and return its value."""
        return self.gather([self.on(function, None)(*arguments)])[0]

    def everywhere(self, function: Callable[..., Any], *arguments: Any) -> list[Any]:
        """Run one task on each worker, and return their values."""
        return self.gather([self.on(function, worker)(*arguments) for worker in range(self.workers)])


@contextlib.contextmanager
def serving(*arguments: str) -> Iterator[dict[str, Any]]:
    """Run a command of Isthmus, and yield the line that it prints when it is ready."""
    command = [COMMAND, *arguments, "--log-level", "warning"]
    if arguments[0] != "worker" and "--state" not in arguments:
        command.append("--no-state")
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=os.environ | TASKS_IMPORTABLE) as process:
        try:
            assert process.stdout is not None
            if not (line := process.stdout.readline()):
                raise RuntimeError(f"isthmus {arguments[0]} ended before it was ready")
            yield json.loads(line)
        finally:
            process.terminate()


@contextlib.contextmanager
def isthmus(layout: Layout) -> Iterator[Cluster]:
    """An embedded cluster, or a scheduler and workers as separate processes."""
    from isthmus import Client

    with contextlib.ExitStack() as stack:
        if layout.kind == LOCAL:
            client = Client(slots=layout.workers)
        else:
            address, keys = start_servers(layout, stack)
            client = Client(address, keys=keys)
        stack.enter_context(client)

        def on(function: Callable[..., Any], worker: int | None) -> Callable[..., Any]:
            view: Any = client if worker is None or layout.kind == LOCAL else places[worker]
            return lambda *arguments: view.submit(function, *arguments)

        places = [client.options(affinity={"worker": str(worker)}) for worker in range(layout.workers)]
        yield Cluster(layout.workers, on, lambda tasks: [task.result() for task in tasks], client.put, client)


def prepare_tcp(folder: str) -> tuple[str, str]:
    """A free address for a scheduler, and a new folder of keys inside `folder`."""
    subprocess.run([COMMAND, "keys", "--directory", f"{folder}/keys"], check=True, capture_output=True)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"tcp://127.0.0.1:{probe.getsockname()[1]}", f"{folder}/keys"


def start_servers(layout: Layout, stack: contextlib.ExitStack) -> tuple[str, str | None]:
    """Start a scheduler and its workers. Returns the address, and the key file of a client."""
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    scheduler, worker = ["--directory", folder], ["--slots", "1", "--python", sys.executable]
    address, keys = f"ipc://{folder}/scheduler.ipc", None
    if layout.kind == TCP:
        scheduler.append("--no-transfer-sharing")
        worker.append("--no-transfer-sharing")
    if layout.kind in (TCP, NEAR):
        address, key_folder = prepare_tcp(folder)
        scheduler += ["--listen", address, "--keys", key_folder]
        worker += ["--keys", f"{key_folder}/worker.key"]
        keys = f"{key_folder}/client.key"
    stack.enter_context(serving("scheduler", *scheduler))
    for number in range(layout.workers):
        own = ["--name", f"worker-{number}", "--label", f"worker={number}"]
        stack.enter_context(serving("worker", "--connect", address, *worker, *own))
    return address, keys


@contextlib.contextmanager
def ray(layout: Layout) -> Iterator[Cluster]:
    """For TCP, a node with its own object store for each worker. Otherwise one node."""
    from isthmus_bridge.engines.ray import local as ray_local

    ray_local.require_token()
    ray_local.confine()
    os.environ.update(TASKS_IMPORTABLE)
    import ray
    from ray.cluster_utils import Cluster as Nodes

    def on(function: Callable[..., Any], worker: int | None) -> Any:
        if (function, worker) not in remotes:
            place = {f"worker-{worker}": 1} if worker is not None and layout.kind == TCP else {}
            remotes[function, worker] = ray.remote(function).options(resources=place).remote
        return remotes[function, worker]

    remotes: dict[Any, Any] = {}
    count = layout.workers if layout.kind == TCP else 1
    nodes = Nodes()
    try:
        for number in range(count):
            nodes.add_node(
                num_cpus=layout.workers // count,
                resources={f"worker-{number}": 1},
                object_store_memory=RAY_STORE_BYTES // count,
                include_dashboard=False,
            )
        ray.init(address=nodes.address, log_to_driver=False, logging_level="error")
        yield Cluster(layout.workers, on, ray.get, ray.put)
    finally:
        ray.shutdown()
        nodes.shutdown()


@contextlib.contextmanager
def dask(layout: Layout, *, encrypts: bool = False) -> Iterator[Cluster]:
    """A process for each worker, without a memory limit. Dask always uses TCP between processes."""
    from distributed import Client, LocalCluster

    options = {"threads_per_worker": 1, "memory_limit": 0, "dashboard_address": None, "silence_logs": 50}
    if encrypts:
        options["security"] = True
    with LocalCluster(n_workers=layout.workers, **options) as processes, Client(processes) as client:

        def on(function: Callable[..., Any], worker: int | None) -> Callable[..., Any]:
            place = None if worker is None else [worker]
            return lambda *arguments: client.submit(function, *arguments, workers=place, pure=False)

        def put(value: Any) -> Any:
            return client.scatter(value, broadcast=True, hash=False)

        yield Cluster(layout.workers, on, client.gather, put, client)


def dask_tls(layout: Layout) -> contextlib.AbstractContextManager[Cluster]:
    """The same with TLS and temporary certificates."""
    return dask(layout, encrypts=True)


#: The columns of the table in order. `isthmus` comes first, because the ratios refer to it.
ENGINES: dict[str, Callable[[Layout], contextlib.AbstractContextManager[Cluster]]] = {
    "isthmus": isthmus,
    "ray": ray,
    "dask": dask,
    "dask_tls": dask_tls,
}
