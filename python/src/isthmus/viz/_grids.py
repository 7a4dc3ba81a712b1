"""Counts points and lines into grids, in any process.

A grid has the shape (height, width, channels), and its row 0 is at the bottom. The grids of one style add up
with `add`. The channels are:

- for a count, the count, as int32;
- for a sum or a mean, the count and the sum, as float64;
- for few categories, the count of each, as int32;
- for many, the count and the sums of red, green and blue, as float64. So their number costs nothing.

Points with sizes have another grid: see `_sizes`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final

import numpy as np
from numpy.typing import NDArray

from .._native.kernels import Out, call, floats
from . import _limits as limits
from . import _sizes
from ._layers import Bounds, Part, Style, Unread, loaded

if TYPE_CHECKING:
    from ..future import Future

Grid = NDArray[Any]

#: The cases of `GridTally.Reduction` in Swift.
_COUNT, _VALUES, _CATEGORIES, _COLORS = range(4)
_NO_CODES: Final = np.empty(0, np.int32)
#: A kernel with more steps can be interrupted, which costs a thread.
_SHORT_STEPS_MAX: Final = 1 << 26
_SPARE_CELLS: Final = 17


def _layout(style: Style, separate: bool) -> tuple[int, int, np.dtype[Any]]:
    if style.reduction == "count":
        return _COUNT, 1, np.dtype(np.int32)
    if style.reduction != "category":
        return _VALUES, 2, np.dtype(np.float64)
    if separate or len(style.table) <= limits.SEPARATE_CATEGORIES_MAX:
        return _CATEGORIES, len(style.table), np.dtype(np.int32)
    return _COLORS, 4, np.dtype(np.float64)


def cell_bytes(style: Style, *, separate: bool = False) -> int:
    """The size of one cell of a grid."""
    if style.sizes and not separate:
        return np.dtype(np.complex128).itemsize
    _, channels, dtype = _layout(style, separate)
    return channels * dtype.itemsize


def count(
    parts: Iterable[Part | Unread | Future[Part]],
    style: Style,
    bounds: Bounds,
    width: int,
    height: int,
    *,
    separate: bool = False,
) -> Grid:
    """The grid of what lies within `bounds`, which must have an area. Parts may reach outside.

    A point on an upper bound is in the last cell. A line takes the same cells wherever the bounds cut it,
    so neighbouring grids fit together. With `separate`, even many categories have a channel each, and
    points with sizes are counted like others.
    """
    if style.sizes and not separate:
        return _sizes.count(map(loaded, parts), bounds, width, height)
    reduction, channels, dtype = _layout(style, separate)
    # With a width such as 1,024, the cells of a steep line would compete for one set of the cpu's cache.
    row_length = width + _SPARE_CELLS * (style.kind == "lines" and width % 64 == 0)
    grid = np.zeros((height, row_length, channels), dtype)
    counts, sums = (grid, np.empty(0)) if dtype == np.int32 else (np.empty(0, np.int32), grid)
    canvas = *map(float, bounds), width, height, row_length
    for part in map(loaded, parts):
        ends = (part.x, part.y) if style.kind == "points" else (part.x, part.y, part.x1, part.y1)
        codes = _NO_CODES if part.category is None else part.category
        tally = reduction, floats(part.value), codes, style.table, Out(counts), Out(sums)
        steps = len(part) * (1 if style.kind == "points" else max(width, height))
        call(f"count_{style.kind}", *map(floats, ends), *canvas, *tally, long=steps > _SHORT_STEPS_MAX)
    return np.ascontiguousarray(grid[:, :width])


def add(one: Grid, other: Grid, out: Grid | None = None) -> Grid:
    """The grid of what is in both."""
    both: Grid = (np.maximum if one.dtype.kind == "c" else np.add)(one, other, out=out)
    return both


def totals(grid: Grid) -> NDArray[Any]:
    """How many points or lines each cell has."""
    if grid.dtype.kind == "f" or grid.shape[2] == 1:
        return grid[:, :, 0]
    found: NDArray[Any] = np.einsum("ijk->ij", grid)
    return found
