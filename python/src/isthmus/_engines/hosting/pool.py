"""What the two engines have in common."""

from __future__ import annotations

import abc
import hashlib
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

#: How long a node may wait for room on its engine before the log says so.
WAITING_SECONDS: Final = 15.0
#: The machines that are checked before the first start. On others, the node itself reports what is missing.
CHECKED_MACHINES_MAX: Final = 8
#: How long a node stays without a scheduler, if the engine does not end it. A durable one may be restarted.
PATIENCE_SECONDS: Final = 60.0
DURABLE_PATIENCE_SECONDS: Final = 300.0


class HostingError(Exception):
    """A failure that leaves the connection to the engine usable. The text says what to do."""


class Pool(abc.ABC):
    """The nodes of one pool. `settings` has the fields of `EngineSettings`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.settings = settings
        self.place: str = settings["address"].partition("://")[2]
        #: What each node asks for, under the names of the engines.
        self.demand: dict[str, float] = {
            {"cpu": "CPU", "gpu": "GPU"}.get(name, name): amount if name == "memory" else amount / 1000
            for name, amount in settings["resources"].items()
            if amount
        }
        own = settings["keys"].get("worker") or str(settings["connect"])
        #: Tells the nodes of this scheduler, and of earlier leaders, from those of others on the engine.
        self.cluster = hashlib.blake2b(own.encode(), digest_size=8).hexdigest()
        #: For the scheduler's log.
        self.warnings: list[str] = []
        self._waiting_since: dict[str, float] = {}
        self._has_warned = False
        # What `__main__` defines is pickled by value.
        space: dict[str, Any] = {"__name__": "__main__"}
        path = Path(__file__).with_name("node.py")
        exec(compile(path.read_bytes(), path, "exec"), space)
        self.code = SimpleNamespace(**space)

    def order(self, arguments: list[str]) -> Any:
        """A `node.Order`."""
        patience = DURABLE_PATIENCE_SECONDS if self.settings["lasting"] else PATIENCE_SECONDS
        return self.code.Order(arguments, self.settings["connect"], self.settings["keys"], patience)

    def fits(self, room: Mapping[str, float]) -> bool:
        """Whether these resources are enough for a node."""
        return all(amount <= room.get(name, 0) for name, amount in self.demand.items())

    def describe_demand(self) -> str:
        """For messages."""
        return ", ".join(f"{name}={amount:.15g}" for name, amount in sorted(self.demand.items()))

    def note_waiting(self, names: Iterable[str]) -> None:
        """Warn once for each stretch of time in which nodes find no room."""
        now = time.monotonic()
        self._waiting_since = {name: self._waiting_since.get(name, now) for name in names}
        late = sum(now - since >= WAITING_SECONDS for since in self._waiting_since.values())
        if late and not self._has_warned:
            self.warnings.append(
                f"{self.settings['address']} has had no room for {late} more of the nodes with "
                f"{self.describe_demand()} for {WAITING_SECONDS:g} s; they go on waiting"
            )
        self._has_warned = bool(late)

    def note_end(self, name: str, why: str) -> None:
        """Give back what a node holds whose worker has ended."""
        if why:
            self.warnings.append(f"the node {name} has ended: {why.strip()}")
        self.stop(name)

    @abc.abstractmethod
    def diagnose(self, order: Any, version: str) -> list[str]:
        """The answers of `node.diagnose` on machines that are large enough for a node."""

    @abc.abstractmethod
    def start(self, name: str, order: Any) -> None:
        """Ask for a node, without waiting for it."""

    @abc.abstractmethod
    def stop(self, name: str) -> None:
        """End the node if it exists, also one of an earlier scheduler."""

    @abc.abstractmethod
    def names(self) -> list[str]:
        """All nodes that run or wait for room."""

    @abc.abstractmethod
    def lend_cpus(self, is_lending: bool) -> None:
        """Let the engine use the cpus of the nodes, also of later ones, or hold them again. Nodes stay."""

    @abc.abstractmethod
    def driver_environment(self) -> dict[str, str]:
        """The variables with which drivers on this machine reach the engine."""

    @abc.abstractmethod
    def close(self) -> None:
        """Leave the engine. Nodes end, unless they wait for the next leader."""
