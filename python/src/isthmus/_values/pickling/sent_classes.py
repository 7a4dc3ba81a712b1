"""Warns when `put` sends a class of the script that has changed since the client first sent it.

A value does not update a class that its receiver already has, because the value may be the older of the two.
A task that gets the value may therefore see the earlier attributes of the class and globals of its methods.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import Final, Protocol
from weakref import WeakKeyDictionary, WeakValueDictionary

from isthmus_bridge.pickles.by_value import digest_of

#: For each client, the digest of each class when it was first sent. None: it has none, or has been reported.
_first_digests: Final[WeakKeyDictionary[object, WeakKeyDictionary[type, bytes | None]]] = WeakKeyDictionary()


class Listener(Protocol):
    """See `changed_classes.ChangedClasses`."""

    def add(self, kind: type, digest: bytes | None) -> None:
        """The client sends this class for the first time."""

    def renew(self, classes: Iterable[type]) -> None:
        """A call has the current state of these classes."""


#: By the `id` of the client, which owns its listener.
listeners: Final[WeakValueDictionary[int, Listener]] = WeakValueDictionary()


def note(client: object, classes: Iterable[type], *, is_call: bool) -> None:
    """The client sends these classes by value. A call updates them in its executor, and needs no check."""
    digests = _first_digests.setdefault(client, WeakKeyDictionary())
    listener = listeners.get(id(client))
    if listener is not None and is_call:
        listener.renew(classes)
    for kind in classes:
        if kind not in digests:
            digests[kind] = digest_of(kind)
            if listener is not None:
                listener.add(kind, digests[kind])
        elif not is_call and digests[kind] is not None and digests[kind] != digest_of(kind):
            digests[kind] = None
            logging.getLogger("isthmus").warning(
                "the class %s, or a global that its methods use, has changed since it was first sent. A "
                "value of put does not update the class in executors that have it, so tasks may see the "
                "earlier state. Use put_argument instead",
                kind.__qualname__,
            )
