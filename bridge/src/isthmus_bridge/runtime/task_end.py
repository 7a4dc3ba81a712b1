"""Lets the client inside a task finish its work before the outcome of the task is reported."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, TypeAlias

from isthmus_bridge import cancellation
from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["How", "actions", "add", "run"]

How: TypeAlias = Literal["returned", "raised", "stopped"]

actions: list[tuple[tuple[int, int, int], Callable[[How], None]]] = []
"""Each with its attempt. The executor only looks whether there are any."""


def add(attempt: tuple[int, int, int], action: Callable[[How], None]) -> None:
    """Call `action` when this attempt ends. If it raises an exception, the task fails with it."""
    guest = guests.running()
    if guest is not None and guest.attempt == attempt:
        guest.actions += (action,)
    elif attempt == guests.host.attempt:
        guests.host.actions.append(action)
    else:
        actions.append((attempt, action))


def run(how: How) -> None:
    """The function of the running attempt has ended."""
    for entry in actions.copy():
        if not cancellation.inner or entry[0] == cancellation.inner[-1]:
            actions.remove(entry)
            entry[1](how)
