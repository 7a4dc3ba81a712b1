"""Pickles views that show the same memory many times, such as broadcasts and sliding windows, as views."""

from __future__ import annotations

import math
import sys
from functools import partial
from operator import getitem
from typing import Any

from isthmus_bridge.pickles.later import Later

__all__ = ["reduced"]


def reduced(array: Any) -> Any:
    """How to pickle an array that is not contiguous. None unless it has more elements than its memory."""
    numpy = sys.modules["numpy"]
    # Unlike `flags.writeable`, this does not warn for a result of `broadcast_arrays`.
    is_read_only = array.__array_interface__["data"][1]
    axes = [(step, length) for step, length in zip(array.strides, array.shape, strict=True) if length > 1]
    if is_read_only and not all(step for step, _ in axes):
        once = array[tuple(slice(None if step else 1) for step in array.strides)]
        return numpy.broadcast_to, (once, array.shape)
    if array.dtype.hasobject:
        return None
    # All elements are on a grid with this distance.
    unit = math.gcd(*(step for step, _ in axes)) or array.itemsize
    count = 1 + sum(abs(step) * (length - 1) for step, length in axes) // unit
    if unit < array.itemsize or count >= array.size:
        return None
    as_strided = numpy.lib.stride_tricks.as_strided
    ascending = array[tuple(slice(None, None, -1 if step < 0 else 1) for step in array.strides)]
    grid = as_strided(ascending, (count,), (unit,), writeable=not is_read_only)
    first = sum(-step * (length - 1) for step, length in axes if step < 0) // unit
    strides = tuple(step // unit * array.itemsize for step in array.strides)
    # The strides are for a dense grid, and that of a mapped file would keep its gaps.
    rest = Later(getitem, Later(numpy.ascontiguousarray, grid), slice(first, None))
    return partial(as_strided, writeable=not is_read_only), (rest, array.shape, strides)
