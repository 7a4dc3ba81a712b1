"""Asks the scheduler about the stores that keep large values."""

from __future__ import annotations

from dataclasses import dataclass, fields
from typing import TYPE_CHECKING

from ._protocol import wire
from ._requests import questions
from .errors import ClusterError

if TYPE_CHECKING:
    from ._submitter import Submitter


@dataclass(frozen=True)
class StoreMemory:
    """The state of one store of large values: that of a worker, or the scheduler's own."""

    #: The name of the worker or the scheduler.
    name: str
    #: The worker's session as sixteen hexadecimal digits, as in `Outcome.worker`; zeros for the scheduler.
    session: str
    #: The bytes of values in memory, and their limit.
    memory_bytes: int
    memory_max: int
    #: The bytes of values on disk, and their limit.
    spilled_bytes: int
    spill_max: int
    #: The number of values.
    objects: int
    #: The number of tasks and transfers that wait for room.
    waiting: int
    #: The number of transfers in progress.
    transfers: int
    #: The bytes that it has received from other stores, and sent to them.
    received_bytes: int
    sent_bytes: int
    #: The bytes that it has received through the scheduler, because no direct connection could be made.
    relayed_bytes: int
    #: Why it takes no more values; empty if it does.
    trouble: str

    def __repr__(self) -> str:
        facts = [
            f"{self.objects} object{'' if self.objects == 1 else 's'}",
            f"memory {_size(self.memory_bytes)} of {_size(self.memory_max)}",
            f"disk {_size(self.spilled_bytes)} of {_size(self.spill_max)}",
        ]
        moved = {"received": self.received_bytes, "sent": self.sent_bytes, "relayed": self.relayed_bytes}
        facts += [f"{how} {_size(count)}" for how, count in moved.items() if count]
        busy = {"in transfer": self.transfers, "waiting": self.waiting}
        facts += [f"{count} {how}" for how, count in busy.items() if count]
        trouble = f"; {self.trouble}" if self.trouble else ""
        return f"<StoreMemory {self.name!r}: {', '.join(facts)}{trouble}>"


def _size(count: int) -> str:
    for unit, shift in (("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if count >> shift:
            return f"{count / (1 << shift):.1f} {unit}"
    return f"{count} B"


def ask(submitter: Submitter, timeout: float | None = None) -> list[StoreMemory]:
    """See `Client.memory`. Raises `ClusterError` if there is no answer within `timeout` seconds."""
    report = questions.ask(submitter, wire.memory, timeout)
    try:
        # Keys that a later scheduler has added are ignored.
        names = [field.name for field in fields(StoreMemory)]
        return [StoreMemory(*(store[name] for name in names)) for store in report]
    except (KeyError, TypeError) as error:
        raise ClusterError(f"the scheduler sent a malformed report of its memory: {error!r}") from None
