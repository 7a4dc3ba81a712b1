"""Network namespaces that are joined by a bridge. The machine's own network is not changed."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass


def _run(*command: str) -> None:
    subprocess.run(command, check=True)


@dataclass(frozen=True)
class Host:
    """Where a process runs. The default is this machine's own network."""

    address: str = "127.0.0.1"
    namespace: str = ""

    @property
    def prefix(self) -> list[str]:
        """The beginning of a command that runs on this host."""
        return ["ip", "netns", "exec", self.namespace] if self.namespace else []

    def add_filter(self, table: str, rule: str) -> None:
        """Apply a rule of nftables to the packets that arrive from other hosts."""
        chain = f'chain input {{ type filter hook input priority 0; iif "eth0" {rule}; }}'
        _run(*self.prefix, "nft", f"table inet {table} {{ {chain}; }}")

    def remove_filter(self, table: str) -> None:
        _run(*self.prefix, "nft", f"delete table inet {table}")


@contextlib.contextmanager
def network(names: list[str]) -> Iterator[dict[str, Host]]:
    """A host for each name. Needs root, iproute2 and nftables."""
    with contextlib.ExitStack() as stack:

        def namespace(name: str) -> str:
            name = f"isthmus{os.getpid()}-{name}"
            _run("ip", "netns", "add", name)
            stack.callback(_run, "ip", "netns", "del", name)
            return name

        switch, hosts = ("ip", "-n", namespace("switch"), "link"), {}
        _run(*switch, "add", "bridge0", "up", "type", "bridge")
        for number, name in enumerate(names, 1):
            host = hosts[name] = Host(f"10.199.8.{number}", namespace(name))
            cable = ("type", "veth", "peer", "name", "eth0", "netns", host.namespace)
            _run(*switch, "add", f"port{number}", "up", "master", "bridge0", *cable)
            _run("ip", "-n", host.namespace, "addr", "add", f"{host.address}/24", "dev", "eth0")
            for device in ("eth0", "lo"):
                _run("ip", "-n", host.namespace, "link", "set", device, "up")
        yield hosts
