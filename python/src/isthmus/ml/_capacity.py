"""How many processes the workers of a cluster have room for."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from isthmus import Client, NodeInfo, ServiceError

#: A demand counts resources other than memory in thousandths, as the scheduler does.
WHOLE: Final = 1000


@dataclass(frozen=True)
class Demand:
    """What one process needs of its worker."""

    resources: Mapping[str, int] = field(default_factory=dict)
    affinity: Mapping[str, str] = field(default_factory=dict)
    anti_affinity: Mapping[str, str] = field(default_factory=dict)

    def amounts(self) -> dict[str, float]:
        """The resources as the option takes them."""
        return {name: one if name == "memory" else one / WHOLE for name, one in self.resources.items()}


def capacity(client: Client, demand: Demand) -> int | None:
    """How many such processes the workers could run at once if they were idle, with a slot for each.

    None if that is not known: there is no worker yet, or the scheduler is of an earlier release.
    """
    try:
        # The workers of other engines run no actors.
        own = [node for node in client.nodes() if node.backend == "native"]
    except ServiceError:
        return None
    return sum(places_on(node, demand) for node in own) if own else None


def can_grow(client: Client) -> bool:
    """Whether workers may join minutes later. Over TCP, a batch system may start them unannounced."""
    try:
        return (not client.control and "tcp://" in client.address) or client.expects_nodes()
    except ServiceError:
        return True


def places_on(node: NodeInfo, demand: Demand) -> int:
    """The same as `capacity`, for one worker."""
    labels = node.labels.items()
    if not demand.affinity.items() <= labels or demand.anti_affinity.items() & labels:
        return 0
    counts = [node.slots]
    for name, amount in demand.resources.items():
        offered = round(node.resources.get(name, 0) * (1 if name == "memory" else WHOLE))
        if name == "gpu" and 0 < amount < WHOLE:
            # The free parts of several gpus are not combined.
            counts.append(offered // WHOLE * (WHOLE // amount))
        elif amount:
            counts.append(offered // amount)
    return min(counts)
