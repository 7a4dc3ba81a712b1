"""Makes a layer from arrays in this process."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

import numpy as np
from numpy.typing import ArrayLike

from . import _limits as limits
from ._layers import Extent, Floats, Layer, Part, Reduction
from ._styles import Look, style_of


def layer_of(
    x: ArrayLike,
    y: ArrayLike,
    x1: ArrayLike | None = None,
    y1: ArrayLike | None = None,
    *,
    value: ArrayLike | None = None,
    reduction: Literal["sum", "mean"] = "mean",
    category: ArrayLike | None = None,
    categories: Sequence[Any] = (),
    column: str = "",
    rows: Any = None,
    ids: Any = None,
    size: Floats | None = None,
    rank: Floats | None = None,
    look: Look | None = None,
) -> Layer:
    """Points, or with `x1` and `y1` lines. They are counted, unless they have a `value` or a `category`.

    `category` has places in `categories`, and `column` is what the legend calls them or the values. `rows`
    is an Arrow table and `ids` an Arrow array.
    """
    numbers: list[Any] = [
        None if one is None else np.ascontiguousarray(one, np.float64) for one in (x, y, x1, y1, value)
    ]
    codes = None if category is None else np.ascontiguousarray(category, np.int32)
    columns: list[Any] = [*numbers, codes, rows, ids, size, rank]
    whole = Part(*columns)
    if any(one is not None and len(one) != len(whole) for one in columns):
        raise ValueError("the columns of a layer must have the same length")
    how: Reduction = "category" if codes is not None else "count" if value is None else reduction
    sizes = None if codes is None else np.bincount(codes[codes >= 0], minlength=len(categories))
    style = style_of("points" if x1 is None else "lines", how, look or Look(), column, categories, sizes)
    step = limits.PART_ROWS // (1 if x1 is None else limits.STEPS_PER_LINE)
    parts = [whole.take(slice(start, start + step)) for start in range(0, len(whole), step)]
    width = sum(one.itemsize for one in (*numbers, codes) if one is not None)
    return Layer(
        style, parts, [Extent(len(part), part.bounds(), len(part) * width) for part in parts], categories
    )
