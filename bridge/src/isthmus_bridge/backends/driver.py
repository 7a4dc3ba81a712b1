"""The loop that connects a channel, which provides calls and accepts outcomes, with a backend.

It uses one thread, however many calls there are. It requests only as many calls as the backend has room for;
the others wait where they can still be sent elsewhere. While the engine is unavailable, it requests none.
Calls that the engine had are returned, and the scheduler decides whether there is another attempt.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, NamedTuple, Protocol

from isthmus_bridge.backends import base, demands
from isthmus_bridge.backends.base import Call, CallId, Outcome

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from isthmus_bridge.backends.base import Backend, Health

__all__ = ["Cancel", "Channel", "Work", "drive"]

TICK_SECONDS = 0.1
"""How often the state of the engine is checked while nothing happens."""


class Cancel(NamedTuple):
    """Stop these calls; running ones only if `running` is true."""

    calls: tuple[CallId, ...]
    running: bool


Work = Call | Cancel


class Channel(Protocol):
    """The source of calls: a scheduler, or a test."""

    def next(self, room: int, seconds: float) -> Sequence[Work] | None:
        """Wait for work, for `wake`, or for the end of the time.

        Returns at most `room` calls; None means to stop.
        """

    def wake(self) -> None:
        """Make `next` return. Can be called from any thread."""

    def report(self, outcomes: Sequence[Outcome]) -> None:
        """These calls have ended or are returned."""

    def started(self, calls: Sequence[CallId]) -> None:
        """These calls have been running for some time."""

    def tell(self, health: Health, slots: int, resources: Mapping[str, float]) -> None:
        """The state of the engine, its slots and its total resources. Called when one of them changes."""


def drive(channel: Channel, backend: Backend) -> None:
    """Run until the channel requests to stop, then close the backend."""
    backend.notify = channel.wake
    told: tuple[Health, int, Sequence[Mapping[str, float]]] | None = None
    try:
        while True:
            health = backend.health()
            state = (health, backend.slots(), [*backend.machines()]) if health.is_ready else (health, 0, [])
            if state != told:
                channel.tell(health, state[1], demands.total(state[2]))
                told = state
            work = channel.next(backend.capacity() if health.is_ready else 0, TICK_SECONDS)
            if work is None:
                return
            _pass_on(work, backend, channel)
            started = backend.started()
            if started:
                channel.started(started)
            outcomes = backend.outcomes()
            if outcomes:
                channel.report(outcomes)
    finally:
        backend.close()


def _pass_on(work: Sequence[Work], backend: Backend, channel: Channel) -> None:
    """Pass work to the backend in the order in which it arrived."""
    calls: list[Call] = []
    for item in work:
        if isinstance(item, Call):
            if problem := demands.problem(backend, item.options):
                channel.report([Outcome(item.id, base.REFUSED, base.UNSERVABLE, problem)])
            else:
                calls.append(item)
            continue
        if calls:
            backend.submit(calls)
            calls = []
        if item.running and not backend.stops_running:
            logging.getLogger("isthmus.backend").warning("this engine cannot stop calls that have started")
        backend.cancel(item.calls, running=item.running)
    if calls:
        backend.submit(calls)
