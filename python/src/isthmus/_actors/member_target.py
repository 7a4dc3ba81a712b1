"""The actor behind one of the handles in `ActorPool.actors`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from .target import Target


class MemberTarget(Target):
    """Its calls come after those that were made on its pool, as if the pool had sent each at once."""

    def __init__(self, member: Target, send_waiting_calls: Callable[[], None]) -> None:
        vars(self).update(vars(member), _views={}, _viewed=None)
        self._send_waiting_calls = send_waiting_calls

    def with_options(self, changes: Mapping[str, Any]) -> Target:
        """See `Target`."""
        return MemberTarget(super().with_options(changes), self._send_waiting_calls)

    def view(self, method: str) -> Any:
        """See `Target`. Each call asks for it."""
        self._send_waiting_calls()
        return super().view(method)

    def wait_for_calls(self) -> None:
        """See `Target`."""
        self._send_waiting_calls()
        super().wait_for_calls()
