"""Network namespaces that are joined by a bridge. The machine's own network is not changed."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass


def _run(*command: str) -> None:
    subprocess.run(command, check=True)


@dataclass(frozen=True)
class Host:
    """Where a process runs. The default is this machine's own network."""

    address: str = "127.0.0.1"
    #: The id of the process that keeps its namespace.
    namespace: str = ""

    @property
    def prefix(self) -> list[str]:
        """The beginning of a command that runs on this host."""
        enter = ["nsenter", f"--target={self.namespace}", "--user", "--preserve-credentials", "--net"]
        return enter if self.namespace else []

    def add_filter(self, table: str, rule: str) -> None:
        """Apply a rule of nftables to the packets that arrive from other hosts."""
        chain = f'chain input {{ type filter hook input priority 0; iif "eth0" {rule}; }}'
        _run(*self.prefix, "nft", f"table inet {table} {{ {chain}; }}")

    def remove_filter(self, table: str) -> None:
        _run(*self.prefix, "nft", f"delete table inet {table}")


@contextlib.contextmanager
def network(names: list[str]) -> Iterator[dict[str, Host]]:
    """A host for each name. Needs user namespaces and iproute2, and nftables for filters."""
    with contextlib.ExitStack() as stack:

        def namespace(*unshare: str) -> str:
            # `cat` ends with this process, so nothing stays behind even after a kill.
            command, pipe = [*unshare, "--net", "sh", "-c", "echo && exec cat"], subprocess.PIPE
            keeper = subprocess.Popen(command, stdin=pipe, stdout=pipe, start_new_session=True)
            stack.enter_context(keeper)
            stack.callback(keeper.kill)
            if not (keeper.stdout and keeper.stdout.readline()):
                raise subprocess.CalledProcessError(keeper.wait(), command)
            return str(keeper.pid)

        # All share the user namespace of the switch, in which any user may connect them.
        switch, hosts = Host(namespace=namespace("unshare", "--map-root-user")).prefix, {}
        _run(*switch, "ip", "link", "add", "bridge0", "up", "type", "bridge")
        for number, name in enumerate(names, 1):
            host = hosts[name] = Host(f"10.199.8.{number}", namespace(*switch, "unshare"))
            cable = ("type", "veth", "peer", "name", "eth0", "netns", host.namespace)
            _run(*switch, "ip", "link", "add", f"port{number}", "up", "master", "bridge0", *cable)
            _run(*host.prefix, "ip", "addr", "add", f"{host.address}/24", "dev", "eth0")
            for device in ("eth0", "lo"):
                _run(*host.prefix, "ip", "link", "set", device, "up")
        yield hosts
