"""Efficient pickling of NumPy arrays that are not contiguous.

Pickle would copy such an array to a `bytes` object, copy that into the pickle, and copy it out again at the
other end. Here the array is copied once and then sent like any other. If an array repeats the same data along
an axis, as Dask's constant arrays do, the data is sent once and repeated at the other end.
"""

from __future__ import annotations

from typing import Any

from isthmus_bridge._limits import INLINE_BYTES_MAX
from isthmus_bridge.payload_limit import PAYLOAD_BYTES_MAX

__all__ = ["dense", "spread"]


class _Spread:
    """Pickled as the array that it represents."""

    def __init__(self, once: Any, shape: tuple[int, ...]) -> None:
        self._made = once, shape

    def __reduce__(self) -> Any:
        return spread, self._made


def dense(array: Any) -> Any:
    """A contiguous equivalent of the ndarray `array`, for pickling."""
    if array.flags.forc or array.dtype.hasobject or not INLINE_BYTES_MAX <= array.nbytes <= PAYLOAD_BYTES_MAX:
        return array
    if 0 in array.strides:
        first = tuple(slice(None if step else 1) for step in array.strides)
        return _Spread(array[first].copy(), array.shape)
    return array.copy()


def spread(once: Any, shape: tuple[int, ...]) -> Any:
    """Create a writable array of this shape by repeating `once`."""
    import numpy as np

    return np.broadcast_to(once, shape).copy()
