"""How many processes the workers of a cluster have room for."""

from __future__ import annotations

from typing import Any

from isthmus import Client, ServiceError


def capacity(client: Client, **demand: Any) -> int | None:
    """The sum of `NodeInfo.capacity` over the workers.

    None if that is not known: there is no worker yet, or the scheduler is of an earlier release.
    """
    try:
        # The workers of other engines run no actors.
        own = [node for node in client.nodes() if node.backend == "native"]
    except ServiceError:
        return None
    return sum(node.capacity(**demand) for node in own) if own else None


def can_grow(client: Client) -> bool:
    """Whether workers may join minutes later. Over TCP, a batch system may start them unannounced."""
    try:
        return (not client.control and "tcp://" in client.address) or client.expects_nodes()
    except ServiceError:
        return True
