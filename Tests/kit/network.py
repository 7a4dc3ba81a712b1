"""Clusters whose workers connect over TCP."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kit.cluster import Cluster
from kit.ports import free_port

if TYPE_CHECKING:
    from kit.hosts import Host


@dataclass
class Network:
    """A cluster whose workers connect over TCP. Its client is on the scheduler's machine."""

    cluster: Cluster
    address: str
    #: The arguments of all its processes.
    common: tuple[str, ...]
    #: Those of its scheduler alone.
    own: tuple[str, ...] = ()

    @classmethod
    def start(
        cls,
        cluster: Cluster,
        host: str = "127.0.0.1",
        *,
        shares: bool = False,
        lease: str | None = None,
        own: tuple[str, ...] = (),
    ) -> Network:
        """Unless it `shares`, its stores copy values as if each were on a machine of its own."""
        common = () if shares else ("--no-transfer-sharing",)
        cluster.make_keys()
        address = f"tcp://{host}:{free_port()}"
        own += () if lease is None else ("--worker-lease", lease)
        own += ("--listen", address, "--keys", str(cluster.directory / "keys"))
        cluster.scheduler(*own, *common)
        return cls(cluster, address, common, own)

    def restart(self) -> None:
        """Kill the scheduler, and start it again."""
        self.cluster.kill("scheduler")
        self.cluster.scheduler(*self.own, *self.common)

    def workers(self, *names: str, arguments: tuple[str, ...] = (), host: Host | None = None) -> None:
        for name in names:
            key = str(self.cluster.directory / "keys" / "worker.key")
            self.cluster.start(
                name,
                *("worker", "--connect", self.address, "--keys", key, "--slots", "1", "--name", name),
                *("--python", sys.executable, "--label", f"name={name}", *self.common, *arguments),
                prefix=tuple(host.prefix) if host else (),
            )
        for name in names:
            self.cluster.ready(name)
