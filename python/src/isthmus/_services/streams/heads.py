"""Sends the classes of a script once for a series of items, although the pickle of each begins with them.

In place of that beginning, an item has a zero byte, with which no pickle begins, and the length of what it
shares with the last whole item. See `known_classes` for the heads of pickles.
"""

from __future__ import annotations

import pickle
import struct
from typing import Final

_MARK: Final = struct.Struct("<xI")
#: The end of a head, and the start of its body. Where other data has these bytes, the reader is right too.
_SEAM: Final = pickle.MEMOIZE + pickle.POP + pickle.PROTO


class Heads:
    """The state of one attempt to write a stream."""

    def __init__(self) -> None:
        self._last = b""

    def shortened(self, data: bytes) -> bytes:
        """What to send for this pickle."""
        last = self._last
        if last and data.startswith(last):
            return _MARK.pack(len(last)) + data[len(last) :]
        self._last = data[: max(data.find(_SEAM), 0)]
        return data


def restored(data: bytes, whole: bytes) -> bytes:
    """The pickle of a shortened item, given the last whole one."""
    return whole[: _MARK.unpack_from(data)[0]] + data[_MARK.size :]
