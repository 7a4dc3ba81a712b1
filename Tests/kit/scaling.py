"""A scheduler with an autoscaler."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kit.cluster import BINARY, Cluster, eventually

TOOL = str(Path(__file__).with_name("node_tool.sh"))


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {toml(inner)}" for key, inner in value.items()) + "}"
    return json.dumps(value)


@dataclass
class Scaled:
    cluster: Cluster
    prefix: tuple[str, ...] = ()
    provider: dict[str, Any] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.cluster.directory.name[-8:].encode().hex()

    def commands(self) -> dict[str, Any]:
        (folder := self.cluster.directory / "machines").mkdir(exist_ok=True)
        tool = [TOOL, str(folder)]
        return {
            "provider": "command",
            "start": [*tool, "start", "{name}", str(BINARY), "{arguments}"],
            "stop": [*tool, "stop", "{name}"],
            "list": [*tool, "list"],
        }

    def start(self, *pools: dict[str, Any], options: tuple[str, ...] = (), **settings: Any) -> None:
        usual = {"name": "cpu", "max": 2, "python": sys.executable, "connect": self.cluster.address}
        usual |= {"cooldown": 0.5, "list_every": 0.5, "start_time": 0.5, **self.provider}
        tables = [{"cluster": self.name, **settings}, *(usual | pool for pool in pools)]
        tables = [{key: value for key, value in table.items() if value is not None} for table in tables]
        texts = ("".join(f"{key} = {toml(value)}\n" for key, value in table.items()) for table in tables)
        (file := self.cluster.directory / "scaling.toml").write_text("[[pool]]\n".join(texts))
        arguments = ("--directory", str(self.cluster.directory), "--autoscale", str(file), *options)
        self.cluster.start("scheduler", "scheduler", *arguments, prefix=self.prefix)
        self.cluster.ready("scheduler")
        eventually(lambda: self.report()["leader"], "the autoscaler leads")

    def report(self) -> Any:
        return self.cluster.listing("scaling")

    def states(self, pool: int = 0) -> list[str]:
        return sorted(node["state"] for node in self.report()["pools"][pool]["nodes"])

    def decisions(self, action: str) -> list[Any]:
        return [entry for entry in reversed(self.report()["decisions"]) if entry["action"] == action]

    def await_log(self, text: str, times: int = 1) -> None:
        eventually(lambda: self.cluster.log("scheduler").count(text) >= times, f"the log says: {text}")

    def workers(self) -> list[int]:
        return workers_of(self.cluster.address)

    def await_zero(self) -> None:
        eventually(lambda: not self.workers() and not self.states(), "no node is left")
        assert not list(self.cluster.directory.glob("machines/*"))


def workers_of(address: str) -> list[int]:
    """The worker processes that were told to connect to this address."""
    parents = {}
    for entry in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            words = Path(f"/proc/{entry}/cmdline").read_bytes().split(b"\0")
            if words[1:2] == [b"worker"] and address.encode() in words:
                parents[int(entry)] = int(
                    Path(f"/proc/{entry}/stat").read_text().rpartition(")")[2].split()[1]
                )
    # A child looks like its parent until it has started its own program.
    return [process for process, parent in parents.items() if parent not in parents]


@contextlib.contextmanager
def scaling(cluster: Cluster) -> Iterator[Scaled]:
    """Also ends the nodes that the scheduler has left for a successor."""
    scaled = Scaled(cluster)
    try:
        yield scaled
        assert "scheduler" in cluster.expected_dead or cluster.processes["scheduler"].poll() is None
    finally:
        cluster.expected_dead.update(cluster.processes)
        cluster.stop_everything()
        for process in scaled.workers():
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
