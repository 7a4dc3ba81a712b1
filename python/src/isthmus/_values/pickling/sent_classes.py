"""Warns when `put` sends a class of the script that has changed since the client first sent it.

A value does not update a class that its receiver already has, because the value may be the older of the two.
A task that gets the value may therefore see the earlier attributes of the class and globals of its methods.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import Final
from weakref import WeakKeyDictionary

from isthmus_bridge.pickles.by_value import digest_of

#: For each client, the digest of each class when it was first sent. None: it has none, or has been reported.
_first_digests: Final[WeakKeyDictionary[object, WeakKeyDictionary[type, bytes | None]]] = WeakKeyDictionary()


def note(client: object, classes: Iterable[type], *, is_call: bool) -> None:
    """The client sends these classes by value. A call updates them in its executor, and needs no check."""
    digests = _first_digests.setdefault(client, WeakKeyDictionary())
    for kind in classes:
        if kind not in digests:
            digests[kind] = digest_of(kind)
        elif not is_call and digests[kind] is not None and digests[kind] != digest_of(kind):
            digests[kind] = None
            logging.getLogger("isthmus").warning(
                "the class %s, or a global that its methods use, has changed since it was first sent. A "
                "value of put does not update the class in executors that have it, so tasks may see the "
                "earlier state. Use put_argument instead",
                kind.__qualname__,
            )
