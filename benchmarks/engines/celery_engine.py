"""Celery with one process per slot. Redis is its broker and its result store."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from isthmus_bridge.backends import following

from ..work import add_one, nothing
from .base import Graph

CHUNK = 100
#: The steps of a chain that are submitted at once. Each message contains all remaining steps.
CHAIN_STEPS = 100


class CeleryEngine:
    #: Its workers run only the functions that they have registered.
    runs_own_functions = False

    def __init__(self, slots: int, durable_in: Path | None = None) -> None:
        """With a folder, Redis writes every change to it, and tasks are acknowledged when they end."""
        self.slots = slots
        self.is_durable = durable_in is not None
        self.folder = tempfile.TemporaryDirectory(prefix="isthmus-celery-", dir=durable_in)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.tasks: dict[Callable[..., Any], Any] = {}

    def start(self) -> None:
        socket = f"{self.folder.name}/redis.sock"
        # Celery refuses to run as root with pickle. Only this user can reach the socket.
        os.environ |= {"ISTHMUS_BENCHMARK_REDIS": socket, "C_FORCE_ROOT": "1"}
        redis = Path(sys.executable).with_name("redis-server")
        persistence = ["--appendonly", "no"]
        if self.is_durable:
            persistence = ["--appendonly", "yes", "--appendfsync", "always", "--dir", self.folder.name]
            os.environ["ISTHMUS_BENCHMARK_ACKS_LATE"] = "1"
        self.run(str(redis), "--port", "0", "--unixsocket", socket, "--save", "", *persistence)
        worker = ("worker", "--concurrency", str(self.slots), "-I", "isthmus_bridge.engines.celery.task")
        self.run(sys.executable, "-m", "celery", "--app", "benchmarks.celery_app", *worker)
        # Import it after its environment variable was set.
        from ..celery_app import TASKS

        self.tasks = TASKS
        self.submit_and_gather(nothing, range(self.slots * 4))

    def run(self, *command: str) -> None:
        """Start a program that ends together with this process."""
        with Path(self.folder.name, "log").open("ab") as log:
            self.processes.append(following.start(command, stdout=log, stderr=log))

    def submit_and_gather(self, function: Callable[..., Any], values: Iterable[Any]) -> list[Any]:
        delay = self.tasks[function].delay
        # `ResultSet.get` would take twice as long.
        results = [delay(value) for value in values]
        return [result.get() for result in results]

    def map(self, function: Callable[..., Any], values: Iterable[Any]) -> list[Any]:
        chunks = self.tasks[function].chunks(zip(values, strict=False), CHUNK)
        return [value for chunk in chunks.apply_async().get() for value in chunk]

    def call(self, function: Callable[..., Any], value: Any) -> Any:
        return self.tasks[function].delay(value).get()

    def graph(self, graph: Graph) -> int:
        raise NotImplementedError

    def chain(self, steps: int) -> int:
        from celery import chain

        step = self.tasks[add_one].s
        value = 0
        while value < steps:
            more = min(CHAIN_STEPS, steps - value) - 1
            value = chain(step(value), *(step() for _ in range(more))).apply_async().get()
        return value

    def stop(self) -> None:
        for process in reversed(self.processes):
            following.end(process)
        self.folder.cleanup()


def make(slots: int) -> CeleryEngine:
    return CeleryEngine(slots)
