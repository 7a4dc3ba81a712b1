"""Gets a slot for each rank, without a deadlock between gangs.

Only the holder of one lock of the cluster keeps a part of the slots that it needs, so two gangs never have
half each. A running rank may still wait for a task that needs one of those slots. The holder therefore gives
all back after a while, and queues again.
"""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import isthmus

from .._capacity import can_grow, capacity
from .._crews import dismiss, raise_if_refused
from .._views import known_slots
from . import limits
from .member import GangMember
from .network import Site

if TYPE_CHECKING:
    from isthmus import Actor, Client, Future, Held, TaskView

#: It is free again when its holder's client or task ends.
LOCK: Final = "isthmus.gangs"

_log: Final = logging.getLogger("isthmus")


class Gathering:
    """One wait for all slots."""

    def __init__(
        self, client: Client, view: TaskView, demand: Mapping[str, Any], size: int, timeout: float | None
    ) -> None:
        self._client, self._view, self._demand, self._size = client, view, demand, size
        self._timeout = timeout
        self._began = time.monotonic()
        self._next_question = self._began + limits.ASK_CAPACITY_SECONDS
        self._deadline = math.inf if timeout is None else self._began + timeout
        #: Since when the cluster is known to be too small.
        self._short_since: float | None = None
        self._most_placed = 0

    def gather(self) -> list[tuple[Actor, Site]]:
        """Actors that have their slots, with those of one machine next to each other."""
        patience = limits.FIRST_ROUND_SECONDS
        while True:
            held = self._acquire()
            actors: list[Actor] = []
            try:
                # Interrupted, it still knows the actors that it has made.
                actors.extend(self._view.actor(GangMember, concurrency=2) for _ in range(self._size))
                sites = self._sites([actor.site() for actor in actors], time.monotonic() + patience)
                if sites is not None:
                    placed, actors = list(zip(actors, sites, strict=True)), []
                    return sorted(placed, key=lambda pair: pair[1].machine)
            finally:
                dismiss(self._client, actors, ())
                with suppress(isthmus.ClusterError, RuntimeError):
                    held.release()
            if patience == limits.FIRST_ROUND_SECONDS:
                _log.warning("%s, and waits for more", self._progress())
            patience *= 2

    def _acquire(self) -> Held:
        lock = self._client.lock(LOCK)
        while True:
            seconds = self._seconds_until(math.inf)
            # Asking again loses the place in the line, so the questions are rare.
            with suppress(TimeoutError):
                return lock.acquire(seconds)
            self._check()

    def _sites(self, calls: list[Future[Site]], end: float) -> list[Site] | None:
        """None if the round is over first."""
        while True:
            done, waiting = isthmus.wait(calls, self._seconds_until(end), isthmus.FIRST_EXCEPTION)
            for call in done:
                if (error := call.exception()) is not None:
                    raise_if_refused(error, self._view)
                    raise error
            if not waiting:
                return [call.result() for call in calls]
            self._most_placed = max(self._most_placed, len(done))
            self._check()
            if time.monotonic() >= end:
                return None

    def _seconds_until(self, end: float) -> float | None:
        first = min(end, self._next_question, self._deadline)
        return None if first == math.inf else max(0.0, first - time.monotonic())

    def _check(self) -> None:
        """Raise if waiting is of no use."""
        now = time.monotonic()
        if now >= self._deadline:
            raise TimeoutError(
                f"{self._progress()} within {self._deadline - self._began:g} seconds. `isthmus nodes` shows "
                "what the workers offer, and start_timeout says how long to wait"
            )
        if now >= self._next_question:
            self._ask_capacity()

    def _ask_capacity(self) -> None:
        slots = known_slots(self._client)
        # `isthmus-local` has no control API, and never grows. An autoscaler does not grow beyond these slots.
        is_short = slots and slots < self._size
        if is_short and (not self._client.control or (self._timeout is None and can_grow(self._client))):
            raise isthmus.TaskRefused(
                f"a gang of {self._size} can never start: the cluster has {slots} slots. Make it smaller or "
                "add slots"
            )
        places = capacity(self._client, **self._demand)
        self._next_question = math.inf
        if places is not None and places >= self._size:
            self._short_since = None
            # Workers may leave.
            self._next_question = time.monotonic() + limits.BLIND_START_SECONDS
        elif places is None or can_grow(self._client):
            if self._timeout is None:
                self._deadline = min(self._deadline, time.monotonic() + limits.BLIND_START_SECONDS)
        # No worker joins an embedded cluster.
        elif self._client.control or (self._timeout is None and self._short_since is not None):
            raise isthmus.TaskRefused(
                f"a gang of {self._size} can never start: the workers have room for {places} ranks with "
                f"{self._demand['resources']}{' and its labels' * self._has_labels()}. Make it smaller or "
                "add slots; for workers that join later, give a start_timeout"
            )
        elif self._timeout is None:
            self._short_since = time.monotonic()
            self._next_question = self._short_since + limits.JOIN_SECONDS

    def _has_labels(self) -> bool:
        return bool(self._demand["affinity"] or self._demand["anti_affinity"])

    def _progress(self) -> str:
        return f"a gang has found room for {self._most_placed} of its {self._size} ranks"
