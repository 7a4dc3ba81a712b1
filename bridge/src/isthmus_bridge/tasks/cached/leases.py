"""The right to store a result. A call takes it before it computes, and `clear_cached` revokes it.

Otherwise a call that began before the results were cleared would store an outdated one afterwards.
"""

from __future__ import annotations

from typing import Protocol

from isthmus_bridge.tasks.cached.entries import Entry

__all__ = ["Lease", "Unavailable"]


class Lease(Protocol):
    """Each store has its own kind."""

    def fill(self, key: str, entry: Entry) -> bool:
        """Store the result, unless the lease has been revoked. Returns whether it is stored."""

    def close(self) -> None:
        """Give the lease up, whether it was filled or not."""


class Unavailable:
    """Stands for a lease that could not be taken. The call runs all the same, and then reports the error."""

    def __init__(self, error: Exception) -> None:
        self._error = error

    def fill(self, key: str, entry: Entry) -> bool:  # noqa: ARG002
        """Raises the error."""
        raise self._error

    def close(self) -> None:
        """There is nothing to give up."""
