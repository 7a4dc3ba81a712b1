"""Tasks that first need their cluster while it has no scheduler."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from cluster_tasks import wait_for_file

import isthmus

#: For how long the scheduler stays away after a task has begun to ask for it.
ASKING_SECONDS = 1.0


def await_gap(folder: str, name: str) -> None:
    with Path(folder, f"{name}.runs").open("a") as file:
        file.write("run\n")
    wait_for_file(f"{folder}/gap")
    threading.Timer(ASKING_SECONDS, Path(folder, f"{name}.asks").touch).start()


def _lock() -> None:
    with isthmus.current().lock("gap"):
        isthmus.current().queue("python").put(1).result()


def _detach() -> None:
    with isthmus.current().detached("gap") as batch:
        batch.submit(pow, 2, 3)


def _start_child() -> None:
    program = (
        "import isthmus, os\n"
        "with isthmus.Client(os.environ['ISTHMUS_SCHEDULER']) as own: own.queue('child').put(1).result()"
    )
    subprocess.run([sys.executable, "-c", program], check=True)


CALLS: dict[str, Callable[[], Any]] = {
    "progress": lambda: isthmus.report_progress(1, 2),
    "lock": _lock,
    "nested": lambda: isthmus.current().submit(pow, 2, 5).result(),
    "detached": _detach,
    "child": _start_child,
}


def call(folder: str, name: str) -> str:
    await_gap(folder, name)
    CALLS[name]()
    return name


def items(folder: str) -> Iterator[int]:
    await_gap(folder, "stream")
    yield from range(3)


class Total:
    """Its second life begins in the gap."""

    checkpoint_seconds = 0
    value = 0

    def __init__(self, folder: str) -> None:
        self.crashed = Path(folder, "crashed")
        if self.crashed.exists():
            await_gap(folder, "actor")

    def add(self, amount: int) -> int:
        self.value += amount
        return self.value

    def crash(self) -> None:
        self.crashed.touch()
        os._exit(1)

    def __checkpoint__(self) -> int:
        return self.value

    def __restore__(self, state: int) -> None:
        self.value = state
