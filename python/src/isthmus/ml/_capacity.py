"""What the workers of a cluster offer, as `isthmus nodes` lists it."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from isthmus import Client

#: The command answers within milliseconds. Without an answer, the capacity counts as unknown.
LISTING_SECONDS_MAX: Final = 20.0
#: Listings count resources other than memory in thousandths.
WHOLE: Final = 1000


@dataclass(frozen=True)
class Demand:
    """What one process needs of its worker, in the units of listings."""

    resources: Mapping[str, int] = field(default_factory=dict)
    affinity: Mapping[str, str] = field(default_factory=dict)
    anti_affinity: Mapping[str, str] = field(default_factory=dict)

    def amounts(self) -> dict[str, float]:
        """The resources as the option takes them."""
        return {name: one if name == "memory" else one / WHOLE for name, one in self.resources.items()}


def capacity(client: Client, demand: Demand) -> int | None:
    """How many such processes the workers could run at once if they were idle, with a slot for each.

    None if that is not known: there is no worker yet, or the control socket is on another machine.
    """
    listing = _listing(client, "nodes")
    # The workers of other engines have no store, and run no actors.
    nodes = [node for node in listing.get("nodes", ()) if node.get("store")]
    return sum(places_on(node, demand) for node in nodes) if nodes else None


def can_grow(client: Client) -> bool:
    """Whether an autoscaler may add workers."""
    return bool(_listing(client, "scaling").get("enabled", True))


def places_on(node: Mapping[str, Any], demand: Demand) -> int:
    """The same as `capacity`, for one row of the listing."""
    labels = node["labels"].splitlines()
    if any(f"{key}={label}" not in labels for key, label in demand.affinity.items()):
        return 0
    if any(f"{key}={label}" in labels for key, label in demand.anti_affinity.items()):
        return 0
    offered = {row["name"]: row["offered"] for row in node["resources"]}
    counts: list[int] = [node["slots"]]
    for name, amount in demand.resources.items():
        if name == "gpu" and 0 < amount < WHOLE:
            # The free parts of several gpus are not combined.
            counts.append(offered.get(name, 0) // WHOLE * (WHOLE // amount))
        elif amount:
            counts.append(offered.get(name, 0) // amount)
    return min(counts)


def _listing(client: Client, subcommand: str) -> dict[str, Any]:
    """The answer of a subcommand; empty if there is none."""
    control = client.control
    if not control and client.address.startswith("ipc://") and "," not in client.address:
        control = str(Path(client.address.removeprefix("ipc://")).with_name("control.sock"))
    if not control:
        return {}
    command = [sys.executable, "-m", "isthmus", subcommand, "--json", "--control", control]
    try:
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, check=True, timeout=LISTING_SECONDS_MAX
        )
        return dict(json.loads(done.stdout))
    except (OSError, ValueError, subprocess.SubprocessError):
        return {}
