"""Points whose areas show a value.

A cell of their grid holds its largest point, as one complex number, because NumPy's `maximum` orders those
by the real part and brings the imaginary one along. The real part is 1 + `Part.size`, or 0 in an empty
cell; the imaginary part is the point's value or category.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from .._native.kernels import Out, call
from ._layers import Bounds, Floats, Part, Style

#: The discs would cover this share of the scene, if none overlapped.
_COVERAGE: Final = 0.06
#: Below this radius of the largest disc, sizes cannot be told apart.
_LARGEST_MIN: Final = 3
#: The smallest disc stays visible: its radius is this share of the largest, up to so many pixels.
_SMALLEST: Final = 1 / 10, 1.5
#: Radii are multiples of this, and each takes a call of the kernel.
_STEP: Final = 0.25
#: From this radius on, a darker rim tells overlapping discs of one colour apart.
_RIMMED_MIN: Final = 3


def count(parts: Iterable[Part], bounds: Bounds, width: int, height: int) -> NDArray[np.complex128]:
    """See `_grids.count`."""
    grid = np.zeros(height * width, np.complex128)
    for part in parts:
        assert part.size is not None
        shown = next(one for one in (part.value, part.category, np.zeros(len(part))) if one is not None)
        inside = (part.x >= bounds.x0) & (part.x <= bounds.x1) & (part.y >= bounds.y0) & (part.y <= bounds.y1)
        inside &= np.isfinite(shown)
        columns, rows = (
            ((at[inside] / 2 - low / 2) * (cells / (high / 2 - low / 2))).astype(np.intp).clip(0, cells - 1)
            for at, (low, high), cells in ((part.x, bounds[:2], width), (part.y, bounds[2:], height))
        )
        np.maximum.at(grid, rows * width + columns, 1 + part.size[inside] + 1j * shown[inside])
    return grid.reshape(height, width, 1)


def largest(style: Style, area: float) -> float:
    """The radius of the largest disc, when the whole scene takes `area` pixels."""
    assert style.sizes is not None
    if style.radius is not None:
        return float(style.radius)
    radius = math.sqrt(_COVERAGE * area / max(style.sizes.total, 1) / math.pi)
    return float(round(min(max(radius, _LARGEST_MIN), style.margin)))


def draw(
    image: NDArray[np.uint8], grid: NDArray[Any], cells: NDArray[Any], colors: NDArray[Any], most: float
) -> None:
    """Paint these cells of the grid, the largest discs on top. `most` is their radius."""
    radii: Floats = (grid.real.reshape(-1)[cells] - 1) * most
    radii = np.rint(radii.clip(min(most * _SMALLEST[0], _SMALLEST[1])) / _STEP) * _STEP
    for radius in np.unique(radii).tolist():
        places, own = cells[radii == radius], colors[radii == radius]
        coats = [(own, radius)]
        if radius >= _RIMMED_MIN and own[:, 3].min() == 255:
            coats = [((own * (0.55, 0.55, 0.55, 1)).astype(np.uint8), radius), (own, radius - 1)]
        for coat, reach in coats:
            call("draw_discs", places, coat, reach, image.shape[1], Out(image), long=True)


def examples(style: Style, most: float) -> list[tuple[float, float]]:
    """The radii and values that a legend shows: the greatest value, and round ones below it."""
    assert style.sizes is not None
    top = style.sizes.greatest
    values = [top, *(float(f"{top / divisor:.1g}") for divisor in (3, 12))]
    return [(most * math.sqrt(one / top), one) for one in values if top and one >= style.sizes.least]
