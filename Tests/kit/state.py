"""Clusters whose scheduler has a store."""

from __future__ import annotations

import sys
from pathlib import Path

from kit.cluster import Cluster, eventually


def up(cluster: Cluster, *arguments: str, state: str = "state", slots: int = 2) -> None:
    """Start `isthmus up` with a journal, or start it again."""
    folder = cluster.directory
    cluster.start(
        "up", "up", "--directory", str(folder), "--state", str(folder / state), "--slots", str(slots),
        "--python", sys.executable, *arguments,
    )  # fmt: skip
    cluster.expected_dead.discard("up")
    cluster.ready("up")


def lines(path: Path) -> list[str]:
    """The lines that tasks have appended to a file so far."""
    return path.read_text().split() if path.exists() else []


def line_count(path: Path) -> int:
    return path.read_bytes().count(b"\n")


def start(cluster: Cluster, name: str, state: str, sign: str) -> None:
    directory = str(cluster.directory / name)
    cluster.start(
        name, "scheduler", "--directory", directory, "--state", state, "--unservable-grace", "never"
    )
    eventually(lambda: sign in cluster.log(name), f"{name} is ready")


def addresses(cluster: Cluster, *names: str) -> str:
    return ",".join(f"ipc://{cluster.directory / name}/scheduler.ipc" for name in names)
