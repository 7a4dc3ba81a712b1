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
#: A variable of a worker, which has checked it: FIRST-LAST.
PORTS_VARIABLE: Final = "ISTHMUS_GANG_PORTS"
#: Why the ranks of a gang that `is_closed` have no ports. Python's error for `int(CLOSED)` shows all of it.
CLOSED: Final = (
    "the ranks are on several machines, and their ports would have no key. If you trust the network, start "
    "each worker with --gang-ports FIRST-LAST"
)
#: The request of `ioctl` for the address of an interface.
_SIOCGIFADDR: Final = 0x8915


class Site(NamedTuple):
    """Where a process is."""

    #: Equal for processes that share a loopback interface.
    machine: str
    #: Its address for other machines; None if its worker reaches the scheduler without a network.
    address: str | None
    #: Whether its worker has named ports that ranks may open to other machines.
    is_open: bool = False


def site() -> Site:
    """Where this process is."""
    try:
        # Names of hosts are not unique, and containers on one machine have networks of their own.
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        machine = f"{boot} {Path('/proc/self/ns/net').stat().st_ino}"
    except OSError:
        machine = socket.gethostname()
    schedulers = [host for host, _, _ in _schedulers()]
    address = os.environ.get(HOST_VARIABLE) or _address_towards(schedulers)
    return Site(machine, address, bool(os.environ.get(PORTS_VARIABLE)))


def is_closed(sites: list[Site]) -> bool:
    """Whether the ranks would need ports in the network, which not all of their workers allow."""
    return len({one.machine for one in sites}) > 1 and not all(one.is_open for one in sites)


def _schedulers() -> list[tuple[str, str, str]]:
    addresses = os.environ.get("ISTHMUS_SCHEDULER", "").split(",")
    return [one[len("tcp://") :].rpartition(":") for one in addresses if one.startswith("tcp://")]


def hang_up(store_port: int) -> None:
    """End the TCP connections of this process as its exit would. That is how libraries miss a peer.

    The process itself stays, because it may serve the store, and owns what its function has submitted.
    """
    kept = {str(store_port), *(port for _, _, port in _schedulers())}
    # With one, to wrap a socket would make it non-blocking, also for its owner.
    socket.setdefaulttimeout(None)
    for path in Path("/proc/self/fd").iterdir():
        with suppress(OSError):
            # To close the copy of another file's descriptor would release its locks.
            if not path.is_socket():
                continue
            with socket.socket(fileno=os.dup(int(path.name))) as one:
                if one.proto != socket.IPPROTO_TCP:
                    continue
                if kept.isdisjoint((str(one.getsockname()[1]), str(one.getpeername()[1]))):
                    one.shutdown(socket.SHUT_RDWR)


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
        address = socket.gethostbyname(found)
    except OSError as error:
        raise ClusterError(f"{HOST_VARIABLE}={found} is no IPv4 address or host name: {error}") from None
    if is_hidden_loopback(found, address):
        raise ClusterError(
            f"{HOST_VARIABLE}={found}: on {socket.gethostname()}, that is the loopback address {address}, "
            "which ranks on other machines cannot reach: give its address in the network"
        )
    return address


def is_hidden_loopback(name: str, address: str) -> bool:
    """Whether a name that does not say so stands for loopback, as a machine's own does on Debian."""
    return address.startswith("127.") and name not in (address, "localhost")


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
