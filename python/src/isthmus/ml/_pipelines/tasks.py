"""The functions that a pipeline runs on workers beside those of the user.

The option `cache` covers only Python functions on the cluster's own workers. Any other step is cached by two
such functions around it: `ticket` names the call, and `kept` stores its value under that name.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any


class NotKept(Exception):
    """The call has a ticket but no value: it failed or was stopped, or the value was deleted."""


class Unkeyed:
    """Carries a value, or none, past the key of a cached call."""

    #: The function and the arguments that have made the value. The files that they name must stay the same.
    isthmus_call: Any = None

    def __init__(self, *values: Any, call: Any = None) -> None:
        self.values = values
        self.isthmus_call = call

    def __isthmus_key__(self) -> None:
        return None


def stamped(_stamp: object, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call the function. The stamp only counts in the key."""
    return function(*args, **kwargs)


def with_files(
    _stamp: object, function: Callable[..., Any], _files: object, /, *args: Any, **kwargs: Any
) -> Any:
    """Like `stamped`, with a first argument that also only counts in the key."""
    return function(*args, **kwargs)


def ticket(*_call: Any) -> str:
    """A new name. Because this is cached, equal calls get the same one."""
    return os.urandom(16).hex()


def kept(_function: object, _ticket: object, offered: Unkeyed) -> Any:
    """The value that was first offered with this ticket.

    The function is given so that the cache knows the classes of a script that the value may contain.
    """
    if not offered.values:
        raise NotKept
    return offered.values[0]


# A pipeline compares what these have stored with the present files, so their arguments name no inputs.
vars(ticket)["isthmus_reads_nothing"] = vars(kept)["isthmus_reads_nothing"] = True
