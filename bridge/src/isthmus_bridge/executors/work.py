"""The numbers with which `_isthmus` describes work."""

from __future__ import annotations

from typing import Any, TypeAlias

Work: TypeAlias = tuple[int, int, int, Any, Any]
"""Kind, session, function, payload and the rest; see `_isthmus.next`."""

# Kinds of work.
PLAIN_CALL = 0
CALL = 1
FUNCTION = 2
SETUP = 3
FORGET_SESSION = 4
FORGET_FUNCTION = 5
DEVICES = 6
NO_MEMORY = 7
HOST_ENDS = 8
STOP_GUEST = 9
REPLACED = 10
SWIFT_FUNCTION = 11
#: Stands for the work None.
SHUTDOWN = -1

# Modes of a call.
ASYNCIO = 2
THREAD_HOST = 3
ACTOR_HOST = 5
