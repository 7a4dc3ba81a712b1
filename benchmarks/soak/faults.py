"""The faults of a soak, in rounds. Every third round kills only the leader, which measures the gap.

The others have up to three faults that overlap. They are dealt from a shuffled deck of all kinds, so that
none is left out by chance. A seed repeats the rounds, but not the timing of the processes.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator
from dataclasses import dataclass

#: The rules of nftables for the faults of the network. Only arriving packets are filtered, so a host that is
#: cut off is still heard for a while.
FILTERS = {
    "broken connections": "meta l4proto tcp reject with tcp reset",
    "packet loss": "numgen random mod 100 < 25 drop",
    "partition": "drop",
    "partition from Redis": "ip saddr {redis} drop",
}
ROLES = ["leader", "standby", "worker", "client", "redis"]
DECK = [
    *itertools.product(["kill", "pause", "broken connections", "packet loss", "partition"], ROLES),
    ("partition from Redis", "leader"),
    ("stop", "leader"),
    ("stop", "redis"),
    ("kill", "executor"),
]
#: The faults of a round begin within this time. It is longer than a lease, so some hit a failover.
SPREAD_SECONDS = 1.5


@dataclass(frozen=True)
class Fault:
    """Something that is done to a process. A killed or stopped process is started again after `seconds`."""

    action: str
    role: str
    #: Seconds from the beginning of the round.
    begins: float = 0
    seconds: float = 0
    #: Selects one of the processes that have the role.
    choice: int = 0


LEADER_KILL = [Fault("kill", "leader")]


def rounds(seed: int, seconds_max: float) -> Iterator[list[Fault]]:
    """Endless rounds, whose faults last at most `seconds_max`. Most are much shorter."""
    chance = random.Random(seed)
    deck: list[tuple[str, str]] = []

    def deal() -> Fault:
        if not deck:
            deck.extend(chance.sample(DECK, len(DECK)))
        seconds = chance.uniform(0.05, seconds_max if chance.random() < 0.2 else seconds_max / 3)
        return Fault(*deck.pop(), chance.uniform(0, SPREAD_SECONDS), seconds, chance.randrange(1 << 16))

    while True:
        yield LEADER_KILL
        for _ in range(2):
            yield [deal() for _ in range(chance.randint(1, 3))]
