"""Chooses the addresses at which ranks meet. Their ports have no keys, so one machine uses only loopback."""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from isthmus import ClusterError

LOOPBACK: Final = "127.0.0.1"
#: A variable of a worker: its address for ranks on other machines.
HOST_VARIABLE: Final = "ISTHMUS_GANG_HOST"
#: The request of `ioctl` for the address of an interface.
_SIOCGIFADDR: Final = 0x8915


class Site(NamedTuple):
    """Where a process is."""

    #: Equal for processes that share a loopback interface.
    machine: str
    #: Its address for other machines; None if its worker reaches the scheduler without a network.
    address: str | None


def site() -> Site:
    """Where this process is."""
    try:
        # Names of hosts are not unique, and containers on one machine have networks of their own.
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        machine = f"{boot} {Path('/proc/self/ns/net').stat().st_ino}"
    except OSError:
        machine = socket.gethostname()
    addresses = os.environ.get("ISTHMUS_SCHEDULER", "").split(",")
    schedulers = [one[len("tcp://") :].rpartition(":")[0] for one in addresses if one.startswith("tcp://")]
    return Site(machine, os.environ.get(HOST_VARIABLE) or _address_towards(schedulers))


def own_address(sites: list[Site], index: int) -> str:
    """The address at which the others reach this process, which is at `sites[index]`."""
    if len({one.machine for one in sites}) == 1:
        return LOOPBACK
    found = sites[index].address or _address_towards(one.address for one in sites if one.address)
    if found is None:
        raise ClusterError(
            f"rank {index} on {socket.gethostname()} has no IPv4 address for ranks on other machines: start "
            f"its worker with {HOST_VARIABLE}=ADDRESS"
        )
    try:
        return socket.gethostbyname(found)
    except OSError as error:
        raise ClusterError(f"{HOST_VARIABLE}={found} is no IPv4 address or host name: {error}") from None


def _address_towards(hosts: Iterable[str]) -> str | None:
    for host in hosts:
        with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            # This only looks up the route. Nothing is sent.
            probe.connect((host, 1))
            address: str = probe.getsockname()[0]
            if not address.startswith("127."):
                return address
    return None


def interface_of(address: str) -> str | None:
    """The name of the interface with this address."""
    if address.startswith("127."):
        return "lo"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            with suppress(OSError):
                answer = fcntl.ioctl(probe, _SIOCGIFADDR, struct.pack("256s", name.encode()))
                if socket.inet_ntoa(answer[20:24]) == address:
                    return name
    return None
