"""How many messages a consumer asks for ahead, by the pace of its program and of its link."""

from __future__ import annotations

import math
import time

from .._protocol import service_records as records
from . import limits
from .call import Call
from .calls import Calls
from .deliveries import SERVICE


def fitting(each: float, lead: float) -> int:
    """The prefetch for messages that take `each` seconds, if the link needs the work of `lead` seconds."""
    each = max(each, 1e-9)
    return max(int(limits.PREFETCH_SECONDS / each), 1 + int(lead / each))


def growth(round_trip: float) -> int:
    """By what factor the prefetch may grow in one step, which costs a round trip.

    One quick message must not take many from other consumers.
    """
    return 4 if round_trip > limits.PREFETCH_SECONDS else 2


class RoundTrip:
    """Measures a link with calls that are answered at once.

    The wait for a message cannot tell a slow link from an empty queue.
    """

    def __init__(self) -> None:
        #: Zero until the consumer has had to wait.
        self.seconds = 0.0
        self._asked_at = -math.inf
        self._has_waited = False

    @property
    def lead(self) -> float:
        """The seconds of work that have to be at hand for the program not to wait for the link."""
        return min(self.seconds * limits.PREFETCH_ROUND_TRIPS, limits.PREFETCH_SECONDS_MAX)

    def waited(self, seconds: float) -> None:
        """A message has taken so long to come."""
        self._has_waited |= seconds > limits.SLOW_ROUND_TRIP_SECONDS

    def measure(self, calls: Calls, queue: str, now: float) -> None:
        """Send a call if one is due."""
        is_slow = self._has_waited or self.seconds > limits.SLOW_ROUND_TRIP_SECONDS
        if is_slow and now - self._asked_at >= limits.ROUND_TRIP_PERIOD_SECONDS:
            # A busy program may keep a reply from being read, so only one that waits finds the link slower.
            calls.add(_Probe(calls, queue, self, math.inf if self._has_waited else self.seconds))
            self._asked_at, self._has_waited = now, False
            calls.push()


class _Probe(Call[None]):
    """If it fails, so does the consumer's own call, which reports it."""

    def __init__(self, calls: Calls, queue: str, round_trip: RoundTrip, most: float) -> None:
        super().__init__(calls, records.call_body(SERVICE, "list", queue))
        self._round_trip, self._most, self._sent_at = round_trip, most, time.monotonic()

    def succeed(self, value: bytes, payloads: bytes) -> None:
        """See `Call`."""
        self._round_trip.seconds = min(self._most, time.monotonic() - self._sent_at)
        super().succeed(value, payloads)
