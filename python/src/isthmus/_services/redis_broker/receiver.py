"""The messages that one process takes from a queue or a topic, holds, and settles."""

from __future__ import annotations

import contextlib
import math
import time
from collections import deque
from collections.abc import Callable
from typing import Any

from ...errors import NotHeld, ServiceError
from .. import limits as service_limits
from . import limits
from .caller import Caller
from .requests import Hold, Scope, Settle, Take, rows_of


class Receiver:
    """Belongs to the thread of its lane."""

    def __init__(self, caller: Caller, name: str) -> None:
        self._caller = caller
        self._name = name
        self.takes: list[Take] = []
        self.settles: list[Settle] = []
        self.held: dict[bytes, Hold] = {}
        #: The owner of each subscription.
        self.subscriptions: dict[int, Scope | None] = {}
        #: Adaptive takes that have got several messages, each with the time.
        self._prefetched: list[tuple[float, Take]] = []
        #: The time at which the next delayed message is due, as far as it is known.
        self.due_at = math.inf
        self._round_trips: deque[float] = deque(maxlen=limits.REDIS_ROUND_TRIP_SAMPLES)

    def take(self) -> tuple[bytes, bytes] | None:
        """Try to answer all takes. If some are left, returns the entry and the signal to wait after."""
        positions = None
        for take in list(self.takes):
            # What one consumer of a queue has not found, the next will not find either.
            if take.future.done() or (positions and not take.subscription):
                continue
            self._caller.be_present()
            asked_at = time.monotonic()
            try:
                word, *values = self._caller.call("take", take.count, take.subscription)
            except ServiceError as error:
                self.fail_all(error)
                return None
            self._round_trips.append(time.monotonic() - asked_at)
            take.round_trip = min(self._round_trips)
            if word == b"lost":
                self._answer(take, NotHeld(f"the subscription to {self._name!r} has ended; subscribe again"))
            elif not self._fill(take, values):
                positions = positions or (values[1], values[2])
        return positions

    def _fill(self, take: Take, values: list[Any]) -> bool:
        take.items += [(row, Hold(row.entry, take.scope)) for row in rows_of(values[3:])]
        if take.subscription:
            take.missed = values[0]
        else:
            self.note_due(values[0])
            self.held.update((hold.entry, hold) for _, hold in take.items)
            if take.is_adaptive and len(take.items) > 1:
                self._prefetched.append((time.monotonic(), take))
        if not take.items and not take.missed:
            return False
        take.is_empty = False
        if take.future.done():
            # Its deadline has passed during an outage.
            self.withdraw(take)
        else:
            self._answer(take, None)
        return True

    def note_due(self, milliseconds: int) -> None:
        """A delayed message is due after this time. A negative one means that there is none."""
        if milliseconds >= 0:
            self.due_at = min(self.due_at, time.monotonic() + milliseconds / 1000)

    def _answer(self, take: Take, error: Exception | None) -> None:
        if take in self.takes:
            self.takes.remove(take)
            if error is None:
                take.future.set_result(None)
            else:
                take.future.set_exception(error)

    def expire(self) -> None:
        """Answer the takes whose deadline has passed."""
        now = time.monotonic()
        for take in [take for take in self.takes if take.deadline <= now]:
            self._answer(take, None)

    def withdraw(self, take: Take) -> None:
        """End a take, and give back what it has got."""
        self._answer(take, None)
        unread = []
        with contextlib.suppress(IndexError):
            while not take.subscription:
                unread.append(Settle(take.items.pop()[1], "unread"))
        self.settles += reversed(unread)

    def withdraw_stuck(self) -> None:
        """Give back the messages that wait behind a consumer that has become slow."""
        old = time.monotonic() - service_limits.STREAM_LOOK_SECONDS
        for since, take in self._prefetched:
            if since + 2 * take.lead < old:
                self.withdraw(take)
        self._prefetched = [pair for pair in self._prefetched if pair[1].items]

    def settle(self) -> None:
        """Send all settlements."""
        while self.settles:
            batch = self.settles[: limits.REDIS_CALL_MESSAGES]
            del self.settles[: len(batch)]
            lost = self._send(batch)
            # Messages that are acknowledged together share a future, which the last of them ends.
            for index, one in enumerate(batch):
                if one.future is not None and not one.future.done() and index in lost:
                    one.future.fail(lost[index])
            waiting = {id(one.future) for one in self.settles[:1]}
            for one in batch:
                if one.future is not None and not one.future.done() and id(one.future) not in waiting:
                    one.future.set_result(None)

    def _send(self, batch: list[Settle]) -> dict[int, Exception]:
        """The error of each settlement that has one."""
        words: list[Any] = []
        places: dict[bytes, int] = {}
        errors: dict[int, Exception] = {}
        for index, one in enumerate(batch):
            entry = one.hold.entry
            if self.held.get(entry) is one.hold:
                self.held.pop(entry).is_over = True
                words += entry, one.how, one.delay_ms, one.reason.encode(errors="replace")
                places[entry] = index
                if one.delay_ms:
                    self.note_due(one.delay_ms)
            else:
                errors[index] = self._lost(entry)
        try:
            if words:
                errors |= {
                    places[entry]: self._lost(entry) for entry in self._caller.call("settle", *words)[1:]
                }
        except ServiceError as error:
            self.fail_all(error)
            return dict.fromkeys(range(len(batch)), error)
        return errors

    def _lost(self, entry: bytes) -> NotHeld:
        return NotHeld(
            f"the entry {entry.decode()} of {self._name!r} is no longer held by this consumer, because its "
            "task or its lease has ended, or Redis has lost it; it may be delivered again"
        )

    def give_back(self, has_ended: Callable[[Scope | None], bool]) -> list[int]:
        """Give back the messages of owners that have ended. Returns the numbers of their subscriptions."""
        for take in [take for take in self.takes if has_ended(take.scope)]:
            self._answer(take, NotHeld(f"the task or the client that reads {self._name!r} has ended"))
        self.settles += [
            Settle(hold, "nack" if hold.is_shown else "unread", 0, "its consumer has ended")
            for hold in self.held.values()
            if has_ended(hold.scope)
        ]
        return [number for number, scope in self.subscriptions.items() if has_ended(scope)]

    def fail_all(self, error: Exception) -> None:
        """End all takes. It is unknown what Redis thinks that this process holds, so start afresh."""
        self._caller.rename()
        for hold in self.held.values():
            hold.is_over = True
        self.held.clear()
        self.subscriptions.clear()
        for take in list(self.takes):
            self._answer(take, error)
