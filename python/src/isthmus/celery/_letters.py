"""A message of Celery in a queue of the cluster."""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

#: That of AMQP.
PRIORITY_MAX: Final = 255
_VERSION: Final = 1
#: The version, the numbers and flags of a `Letter`, and the length of its head.
_START: Final = struct.Struct("<BiI??I")


class Letter(NamedTuple):
    """Nothing in it is a pickle of ours, so the app's `accept_content` decides what is decoded."""

    #: JSON with the arguments of `kombu.Message`.
    head: bytes
    body: bytes
    #: In the queue: larger first.
    priority: int = 0
    #: How often it has come back to its queue.
    returns: int = 0
    #: Whether it is delivered before its `eta`, to see whether it is revoked.
    is_early: bool = False
    #: Whether it has waited for its turn under a `rate_limit`.
    has_turn: bool = False

    def encode(self) -> bytes:
        """The value for the queue."""
        return b"".join((_START.pack(_VERSION, *self[2:], len(self.head)), self.head, self.body))

    @staticmethod
    def decode(data: bytes) -> Letter:
        """Undo `encode`. Raises `ValueError`."""
        if not isinstance(data, bytes) or len(data) < _START.size or data[0] != _VERSION:
            raise ValueError("this is no message of isthmus.celery, or one of a later release")
        _, *fields, length = _START.unpack_from(data)
        end = _START.size + length
        return Letter(data[_START.size : end], data[end:], *fields)
