"""Calls that form one task of an engine, and what is known about that task."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from isthmus_bridge.backends import variables
from isthmus_bridge.tasks import references

if TYPE_CHECKING:
    from isthmus_bridge.backends.base import Call
    from isthmus_bridge.backends.remote import Packed

__all__ = ["BEGUN_SECONDS", "Group"]

BEGUN_SECONDS = 0.1
"""After this time, the backend asks whether an unfinished group has started."""
SHORT_CALLS_BEGUN_SECONDS = 1.0
"""The same for a group of several calls. It should have ended by then, which saves the question."""


class Group:
    """Calls that form one task of the engine."""

    __slots__ = (
        "calls", "handle", "has_begun", "is_direct", "is_late", "is_withdrawn", "name", "options",
        "references", "replies", "since", "stopped", "task", "told", "until",
    )  # fmt: skip

    def __init__(self, name: str, calls: list[Call], task: Packed, replies: list[Any]) -> None:
        self.name = name
        self.calls = calls
        self.options = calls[0].options
        self.task = task
        """The argument of `remote.run`."""
        self.references = references.found(calls[0].arguments[1]) if len(calls) == 1 else {}
        """The arguments that are values of an engine. A call with such arguments is alone in its group."""
        self.replies = replies
        """The handles of earlier groups whose replies `remote.run` needs; see `keeps_values`."""
        self.handle: Any = None
        """The engine's own object for the task."""
        self.since = time.monotonic()
        self.is_direct = False
        """Whether the engine had a free slot for it."""
        self.has_begun = False
        """Whether the group is known to be running."""
        self.stopped: dict[int, bool] = {}
        """The indexes of calls that have to stop; True means even if they are running."""
        self.is_withdrawn = False
        """Whether it is certain that none of its calls has started or will start."""
        self.until = float("inf")
        """The time at which the group is ended by force."""
        self.is_late = False
        """Whether it was ended by force because of its time limit."""
        self.told: set[int] = set()
        """The indexes of calls that have ended before the group."""

    @property
    def begun_seconds(self) -> float:
        """After this time, the backend has to know whether the group has started."""
        return BEGUN_SECONDS if len(self.calls) == 1 else SHORT_CALLS_BEGUN_SECONDS

    @property
    def variables(self) -> dict[str, str]:
        """See `variables.of_session`."""
        return variables.of_session(self.calls[0].setups)

    def to_stop(self) -> tuple[list[int], list[int]]:
        """The indexes of the calls that must not start, and of those that must stop even if they run."""
        stopped = list(self.stopped.items())
        return [index for index, hard in stopped if not hard], [index for index, hard in stopped if hard]
