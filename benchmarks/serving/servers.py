"""Starts the two HTTP services, on the loopback address."""

from __future__ import annotations

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import time
import uuid
from dataclasses import dataclass
from pathlib import Path

from .. import accounting
from .load import Load
from .models import BATCH_SIZE, REPLICAS, Model

#: Both services refuse a request when so many wait.
WAITING_MAX = 200
#: Enough to load a model on a busy machine.
START_SECONDS_MAX = 60
STOP_SECONDS_MAX = 10
LOOK_SECONDS = 0.05


@dataclass(frozen=True)
class Server:
    """A service that listens."""

    port: int
    load: Load
    run: str
    """Marks its processes; see `accounting`."""

    def memory(self) -> int:
        """The bytes of all its processes."""
        return accounting.memory(accounting.marked_processes(self.run))


def hummingbird(program: Path, model: type[Model], stack: contextlib.ExitStack) -> Server:
    """See `Plan` in ServingBenchmark. It listens once all replicas are ready."""
    port = _free_port()
    plan = {"python": sys.executable, "model": f"{model.__module__}:{model.__name__}", "port": port}
    plan |= {"replicas": REPLICAS, "batchSize": BATCH_SIZE, "maximumWaiting": WAITING_MAX}
    return _start([str(program), json.dumps(plan)], port, model, stack)


def mosec(wait: int, model: type[Model], stack: contextlib.ExitStack) -> Server:
    """A batch waits for up to `wait` milliseconds to fill."""
    port = _free_port()
    command = [sys.executable, "-W", "ignore:`--wait`", "-m", f"{__package__}.mosec_server", model.__name__]
    command += ["--address", "127.0.0.1", "--port", str(port), "--log-level", "error", "--wait", str(wait)]
    # By default, it gives a request up after 3 s, which a full queue of a slow model may take.
    command += ["--capacity", str(WAITING_MAX), "--timeout", "30000"]
    server = _start(command, port, model, stack)
    # It listens as soon as one worker is ready.
    deadline = time.monotonic() + START_SECONDS_MAX
    while _workers_that_served(server) < REPLICAS:
        if time.monotonic() > deadline:
            raise SystemExit(f"not all workers of mosec have started in {START_SECONDS_MAX} s")
        server.load.closed_loop(2 * BATCH_SIZE, LOOK_SECONDS)
    return server


def _workers_that_served(server: Server) -> int:
    with socket.create_connection(("127.0.0.1", server.port)) as connection:
        connection.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        with connection.makefile("rb") as response:
            return len(set(re.findall(rb'connection="(\d+)"', response.read())))


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def _start(command: list[str], port: int, model: type[Model], stack: contextlib.ExitStack) -> Server:
    run = uuid.uuid4().hex
    process = subprocess.Popen(command, env=os.environ | {accounting.MARK: run})
    stack.callback(_stop, process)
    deadline = time.monotonic() + START_SECONDS_MAX
    while process.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
            return Server(port, Load(port, model.bodies(), stack), run)
        time.sleep(LOOK_SECONDS)
    raise SystemExit(f"this server has ended, or has not listened within {START_SECONDS_MAX} s: {command}")


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(STOP_SECONDS_MAX)
    finally:
        process.kill()
