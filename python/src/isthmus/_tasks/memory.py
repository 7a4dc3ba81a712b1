"""Asks the scheduler about the stores that keep large values."""

from __future__ import annotations

from dataclasses import dataclass, fields
from typing import TYPE_CHECKING

from .._protocol import client_records
from ..errors import ClusterError
from .requests import questions

if TYPE_CHECKING:
    from .submitter import Submitter


@dataclass(frozen=True)
class StoreMemory:
    """The state of a worker's or the scheduler's store of large values, from `Client.memory`."""

    #: The name of the worker or the scheduler.
    name: str
    #: The worker's session as sixteen hexadecimal digits, as in `Outcome.worker`; zeros for the scheduler.
    session: str
    #: The size of the values in memory.
    memory_bytes: int
    #: The limit of `memory_bytes`.
    memory_max: int
    #: The size of the values on disk.
    spilled_bytes: int
    #: The limit of `spilled_bytes`.
    spill_max: int
    #: The number of values.
    objects: int
    #: The number of tasks and transfers that wait for room.
    waiting: int
    #: The number of transfers in progress.
    transfers: int
    #: The bytes received from other stores.
    received_bytes: int
    #: The bytes sent to other stores.
    sent_bytes: int
    #: The bytes received through the scheduler, because no direct connection could be made.
    relayed_bytes: int
    #: Why the store accepts no more values; empty while it accepts them.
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
    report = questions.ask(submitter, client_records.memory, timeout)
    try:
        names = [field.name for field in fields(StoreMemory)]
        return [StoreMemory(*(store[name] for name in names)) for store in report]
    except (KeyError, TypeError) as error:
        raise ClusterError(f"the scheduler sent a malformed report of its memory: {error!r}") from None
