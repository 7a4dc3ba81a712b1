"""Redis, schedulers and workers as processes that can be killed and started again. Each has a log."""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from .hosts import Host

T = TypeVar("T")

ROOT = Path(__file__).resolve().parents[2]
COMMAND = os.environ.get("ISTHMUS_BINARY", str(Path(sys.executable).with_name("isthmus")))
REDIS = str(Path(sys.executable).with_name("redis-server"))
SCHEDULERS = ["scheduler-1", "scheduler-2", "scheduler-3"]
#: Longer than any lease, and than the delay with which TCP repeats a packet after the longest fault.
PATIENCE_SECONDS = 60.0


def wait_for(condition: Callable[[], T | None], what: str, seconds: float = PATIENCE_SECONDS) -> T:
    """The first true value of a condition. Raises `TimeoutError`."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds:.0f} s: {what}")
        time.sleep(0.02)
    return value


def free_ports(count: int) -> list[int]:
    """Different ports on which nobody listens, above those that Linux hands out to any socket."""
    ports: set[int] = set()
    while len(ports) < count:
        port = 61_000 + secrets.randbelow(4_000)
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.add(port)
    return list(ports)


class Processes:
    """Named processes, which end with the `with` block, and also if this process is killed."""

    def __init__(self, folder: Path, hosts: dict[str, Host] | None = None) -> None:
        self.folder = folder
        self.hosts = hosts or {}
        self.commands: dict[str, list[str]] = {}
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.log_starts: dict[str, int] = {}

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        for name in reversed(list(self.running)):
            self.kill(name)

    def host(self, name: str) -> Host:
        return self.hosts.get(name, Host())

    def start(self, name: str, *command: str) -> None:
        """Start a process. Without a command, it gets the one that this name had before."""
        self.commands[name] = list(command) or self.commands[name]
        whole = [*self.host(name).prefix, "setpriv", "--pdeathsig", "KILL", *self.commands[name]]
        environment = os.environ | {"PYTHONPATH": str(ROOT)}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.log_starts[name] = log.tell()
            self.running[name] = subprocess.Popen(
                whole, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment
            )

    def kill(self, name: str) -> None:
        process = self.running.pop(name)
        process.kill()
        process.wait()

    def log(self, name: str) -> str:
        """What the process has logged since its last start."""
        return (self.folder / f"{name}.log").read_bytes()[self.log_starts[name] :].decode(errors="replace")

    def wait_until_ready(self, *names: str) -> None:
        """Wait for the line that Redis and the commands of Isthmus print when they serve."""
        for name in names:
            ready = re.compile(r"^\{|Ready to accept", re.MULTILINE)
            wait_for(lambda: ready.search(self.log(name)), f"{name} is ready")  # noqa: B023 - called at once

    def start_redis(self, port: int) -> str:
        """Start a Redis that answers only after its disk has the data. Returns its address for `--state`."""
        address = self.host("redis").address
        self.start(
            "redis", REDIS, "--bind", address, "--port", str(port), "--protected-mode", "no",
            "--dir", str(self.folder), "--save", "", "--appendonly", "yes", "--appendfsync", "always",
        )  # fmt: skip
        self.wait_until_ready("redis")
        return f"redis://{address}:{port}"

    def start_cluster(self, workers: list[str], lease: float) -> str:
        """Start Redis, `SCHEDULERS` and workers with two slots. Returns the addresses of the schedulers."""
        keys = self.folder / "keys"
        subprocess.run([COMMAND, "keys", "--directory", str(keys)], check=True, capture_output=True)
        redis_port, *ports = free_ports(1 + len(SCHEDULERS))
        state, addresses = self.start_redis(redis_port), []
        for name, port in zip(SCHEDULERS, ports, strict=True):
            addresses.append(f"tcp://{self.host(name).address}:{port}")
            self.start(
                name, COMMAND, "scheduler", "--directory", str(self.folder / name), "--listen", addresses[-1],
                "--keys", str(keys), "--state", state, "--leader-lease", str(lease), "--results-max", "8GiB",
            )  # fmt: skip
        self.wait_until_ready(*SCHEDULERS)
        for name in workers:
            self.start(
                name, COMMAND, "worker", "--connect", ",".join(addresses), "--keys", str(keys / "worker.key"),
                "--name", name, "--slots", "2", "--python", sys.executable,
            )  # fmt: skip
        self.wait_until_ready(*workers)
        return ",".join(addresses)

    def leader(self) -> str | None:
        """The running scheduler that has logged the largest epoch, unless it was deposed since."""
        claims = []
        for name in self.running.keys() & SCHEDULERS:
            since = self.log(name).rpartition("scheduler is deposed")[2]
            claims += [(int(epoch), name) for epoch in re.findall(r"scheduler leads.*epoch=(\d+)", since)]
        return max(claims)[1] if claims else None
