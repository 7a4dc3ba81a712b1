"""Joins the out-of-band buffers of a pickle, if it has many small ones.

All values that a task gets may have only 16,384 buffers together, and each buffer has a cost on its way. The
result is a pickle that contains the first one and names only the standard library, so any release reads it.
"""

from __future__ import annotations

import pickle
from functools import partial
from operator import getitem
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import (
    ATTACHMENTS_MAX,
    BUNDLE_ALIGNMENT,
    BUNDLE_BYTES_MAX,
    BUNDLED_BYTES_MAX,
    LOOSE_BUFFERS_MAX,
)
from isthmus_bridge.pickles.later import Later

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

__all__ = ["bundled"]


def bundled(data: bytes, buffers: list[pickle.PickleBuffer]) -> tuple[bytes, list[pickle.PickleBuffer]]:
    """A pickle of the same value that has few small buffers."""
    views = [buffer.raw() for buffer in buffers]
    large = [place for place, view in enumerate(views) if len(view) >= BUNDLED_BYTES_MAX]
    joined = sorted(set(range(len(views))).difference(large[: ATTACHMENTS_MAX // 2]))
    if len(joined) <= LOOSE_BUFFERS_MAX:
        return data, buffers
    parts: list[Any] = list(buffers)
    for group in _groups(joined, views):
        pieces: list[bytes | memoryview] = []
        places, end = [], 0
        for place in group:
            padding = -end % BUNDLE_ALIGNMENT
            pieces += (bytes(padding), views[place])
            places.append(slice(end + padding, end := end + padding + len(views[place])))
        # It is writable. The inner pickle says which of its buffers are not.
        bundle = Later(memoryview, pickle.PickleBuffer(bytearray().join(pieces)))
        for place, part in zip(group, places, strict=True):
            parts[place] = Later(getitem, bundle, part)
    outside: list[pickle.PickleBuffer] = []
    whole = Later(partial(pickle.loads, buffers=parts), data)
    return pickle.dumps(whole, 5, buffer_callback=outside.append), outside


def _groups(places: list[int], views: Sequence[memoryview]) -> Iterator[list[int]]:
    group: list[int] = []
    size = 0
    for place in places:
        if size >= BUNDLE_BYTES_MAX:
            yield group
            group, size = [], 0
        group.append(place)
        size += len(views[place])
    yield group
