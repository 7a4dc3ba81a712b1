"""Validates scheduler addresses and creates their channels."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from .._base import limits
from ..errors import ClusterError

if TYPE_CHECKING:
    from .channel import Channel
    from .keys import Keys
    from .search import Search

#: Addresses that libzmq accepts: a name or an IP address (IPv6 in brackets), and a port.
_TCP: Final = re.compile(r"(?:[^\s:/@;\[\]]+|\[[0-9A-Fa-f:.%\w]+\]):([0-9]{1,5})", re.ASCII)


def split(addresses: str) -> list[str]:
    """The addresses in a list with commas. The path of a socket may contain commas too."""
    return re.split(r"\s*,\s*(?=\w+://)", addresses)


def joined(addresses: str | Sequence[str]) -> str:
    """One address or several as a list with commas. Raises `TypeError`."""
    if isinstance(addresses, str):
        return addresses
    if not isinstance(addresses, (list, tuple)) or not all(isinstance(one, str) for one in addresses):
        raise TypeError(f"address is a string like tcp://host:port, or a list of them, not {addresses!r}")
    return ",".join(addresses)


def needs_keys(addresses: str) -> bool:
    """Whether one of the addresses uses TCP."""
    return any(address.startswith("tcp:") for address in split(addresses))


def is_own_cluster(addresses: str) -> bool:
    """Whether this process belongs to a task of that cluster, whose absence is then only an outage."""
    return addresses == os.environ.get("ISTHMUS_SCHEDULER") and "ISTHMUS_EXECUTOR_LIFE" in os.environ


def check_address(addresses: str, keys: Keys | None, *, is_awaited: bool = False) -> None:
    """Raise `ClusterError` if the list cannot work. `is_awaited`: the scheduler may be started later."""
    found = split(addresses)
    if len(found) > limits.SCHEDULERS_MAX:
        raise ClusterError(f"{len(found)} addresses, more than schedulers_max ({limits.SCHEDULERS_MAX})")
    for address in found:
        _check_one(address, keys)
    if is_awaited or needs_keys(addresses) or any(os.path.exists(one.partition("://")[2]) for one in found):
        return
    raise ClusterError(f"there is no scheduler at {addresses}: the socket does not exist")


def _check_one(address: str, keys: Keys | None) -> None:
    scheme, _, rest = address.partition("://")
    if scheme not in ("ipc", "tcp") or not rest:
        raise ClusterError(f"{address!r} is not an address: ipc:///path/scheduler.ipc or tcp://host:port")
    if scheme == "tcp":
        port = _TCP.fullmatch(rest)
        if port is None or not 0 < int(port[1]) < 2**16:
            raise ClusterError(f"{address!r} is not an address: tcp://host:port, with a port up to 65535")
    if scheme == "tcp" and keys is None:
        raise ClusterError(
            f"{address} needs keys: Client({address!r}, keys='.../client.key'), made by `isthmus keys`"
        )
    if scheme == "ipc" and len(os.fsencode(rest)) > limits.SOCKET_PATH_BYTES_MAX:
        raise ClusterError(f"the socket path {rest} is longer than {limits.SOCKET_PATH_BYTES_MAX} bytes")


def search_at(addresses: str, keys: Keys | None = None) -> Search:
    """Create the channels for a list of addresses. None is connected yet."""
    from .search import Search

    channels = [_channel_to(address, keys) for address in split(addresses)]
    path = os.environ.get("ISTHMUS_SCHEDULER_LIST")
    if path and addresses == os.environ.get("ISTHMUS_SCHEDULER"):
        return Search(channels, partial(_channels_of_worker, path, keys))
    return Search(channels)


def _channels_of_worker(path: str, keys: Keys | None, known: str) -> list[Channel]:
    """Channels to the schedulers that this process's worker has learnt by gossip, unless they are known."""
    try:
        with open(path) as file:
            # The worker appends a line for each change, and may be in the middle of one.
            latest = file.read().split("\n")[-2]
    except (OSError, IndexError):
        return []
    return [] if latest == known else [_channel_to(address, keys) for address in split(latest)]


def _channel_to(address: str, keys: Keys | None) -> Channel:
    if address.startswith("ipc://"):
        from .unix import UnixChannel

        return UnixChannel(address)
    from .tcp import ZeroMQChannel

    return ZeroMQChannel(address, keys)
