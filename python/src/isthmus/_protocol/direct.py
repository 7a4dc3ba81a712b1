"""What the link and the futures need of direct calls. The rest is imported once an actor is called."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Protocol


class Unanswered(Protocol):
    """The connection on which the answer to a direct call is still to come."""

    def note_poll(self) -> None:
        """Its future was asked whether it is done. A program that keeps asking has its call watched."""

    def watch(self) -> None:
        """Let the answer wake the thread that drives the link. For any thread, under any lock."""


class DirectAnswers(Protocol):
    """Reads the answers to the direct calls of a session."""

    #: Set by the thread that finds `Lead.direct_input` readable.
    has_input: bool
    #: When `tend` has to be called without any input, on the monotonic clock.
    due: float
    #: The sequence number of the last direct call.
    last_call: int

    def offered(self, body: bytes) -> None:
        """A `direct offer` has arrived. This takes no lock."""

    def wait(self, awaited: Any, timeout: float | None) -> bool:
        """A wait begins. If it is for a direct call, wait a moment for that. Returns true if it is over."""

    def turns(self, future: Any) -> Iterator[None]:
        """Yield to the event loop once, and then wait a moment for the answer to a short direct call."""

    def watch_needed(self) -> None:
        """Records are about to be sent. Watch the calls whose answers the scheduler needs for them."""

    def tend(self) -> None:
        """Called in each turn of the link, before the outbox is sent."""

    def forked(self) -> None:
        """Called in a forked child, before `end`."""

    def end(self) -> None:
        """The session has ended."""
