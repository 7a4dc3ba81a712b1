"""How many processes the workers of a cluster have room for."""

from __future__ import annotations

from typing import Any

from isthmus import Client


def capacity(client: Client, **demand: Any) -> int | None:
    """The sum of `NodeInfo.capacity` over the workers. None if there is no worker yet."""
    # The workers of other engines run no actors.
    own = [node for node in client.nodes() if node.backend == "native"]
    return sum(node.capacity(**demand) for node in own) if own else None


def can_grow(client: Client) -> bool:
    """Whether workers may join minutes later. Over TCP, a batch system may start them unannounced."""
    return (not client.control and "tcp://" in client.address) or client.expects_nodes()
