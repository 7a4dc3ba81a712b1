"""What the integrations need to know about a client or a view of one."""

from __future__ import annotations

import time
import weakref
from typing import Any, Final

import isthmus
from isthmus_bridge.base.machine import cores

from ._capacity import capacity

#: How long a count of slots is used. joblib asks several times for each call.
COUNT_SECONDS: Final = 2.0

_counts: Final[weakref.WeakKeyDictionary[isthmus.Client, tuple[float, int]]] = weakref.WeakKeyDictionary()


def known_slots(view: Any) -> int | None:
    """The slots of an embedded cluster. A client is not told those of another one."""
    return getattr(view, "_slots", None)


def estimated_slots(view: Any) -> int:
    """The slots of a cluster. If they are not known, its workers times the cores of this machine."""
    if known := known_slots(view):
        return known
    client = view.client
    until, slots = _counts.get(client, (0.0, 0))
    if time.monotonic() >= until:
        # One of the stores is the scheduler's.
        slots = capacity(client) or max(len(client.memory()) - 1, 1) * cores()
        _counts[client] = time.monotonic() + COUNT_SECONDS, slots
    return slots
