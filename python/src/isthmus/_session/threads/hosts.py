"""The tasks of a session that are actors. They never end by themselves, so a closing client ends them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Final

from ..._protocol import client_records, wire
from ..link.link import Link

#: How long a closing client waits for its actors to clean up: a little more than their longest default grace.
ENDING_SECONDS_MAX: Final = 12.0


class Hosts:
    """The actors that one session has made."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._table = link.ledger.table
        self._sequences: frozenset[int] = frozenset()
        #: How many there were when the last one was made.
        self.count = 0
        #: The sequence number of the last one.
        self.last = 0
        self._give_up_at: float | None = None

    def add(self, sequence: int, *, is_actor: bool = True) -> None:
        """A task is an actor, or else a probe that may wait for one as long as that exists."""
        with self._link.outbox.lock:
            self._sequences = frozenset({sequence, *(one for one in self._sequences if one in self._table)})
            self.count, self.last = len(self._sequences), max(self.last, sequence if is_actor else 0)

    def without(self, sequences: Iterable[int]) -> list[int]:
        """The tasks among these that are not actors."""
        return [sequence for sequence in sequences if sequence not in self._sequences]

    def are_alone(self) -> bool:
        """Whether no other task is unfinished."""
        return len(self._table) <= self.count and self._sequences.issuperset(self._table.copy())

    def end(self, give_up: Callable[[Iterable[int]], None]) -> None:
        """Called again and again while the client closes. Their outcomes say that they have cleaned up."""
        if self._link.ledger.detached or not self.are_alone():
            return
        if self._give_up_at is None:
            self._give_up_at = time.monotonic() + ENDING_SECONDS_MAX
            with self._link.outbox.lock:
                for sequence in self._table.copy():
                    self._link.outbox.add(client_records.cancel(sequence, wire.EVEN_IF_RUNNING))
        elif time.monotonic() >= self._give_up_at:
            give_up(self._sequences)
