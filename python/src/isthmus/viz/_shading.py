"""Turns grids into pictures. An image has the shape (height, width, 4), RGBA bytes, and row 0 at the top."""

from __future__ import annotations

import io
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from PIL import Image as Pillow

from .._native.kernels import Out, call
from . import _colors, _sizes
from . import _limits as limits
from ._colors import LEVELS, Rgba
from ._grids import Grid, totals
from ._layers import Floats, Style

Image = NDArray[np.uint8]

#: Sparse points are enlarged until they would cover this share of the picture, if none overlapped.
_COVERAGE: Final = 0.12
#: A disc that is smaller than this looks like a blurred pixel.
_RADIUS_MIN: Final = 0.8
#: Sums and means are coloured by their first eleven digits.
_PRECISION: Final = 2.0**36
#: Larger sums get the colour of this one, so that no difference overflows.
_VALUE_MAX: Final = 1e307


@dataclass(frozen=True)
class Scale:
    """Maps the values of cells to places from 0 to 1, by interpolating between some of them."""

    #: Ascending. There are none if no cell has a value.
    values: tuple[float, ...]
    places: tuple[float, ...]
    #: Of a point, in pixels. It is at most `Style.margin`.
    radius: float = 0.0

    def levels(self, values: NDArray[Any]) -> NDArray[np.uint8]:
        """The places as numbers from 0 to 255."""
        if not self.values:
            return np.full(len(values), LEVELS - 1, np.uint8)
        if values.dtype.kind == "i" and (most := int(values.max(initial=0))) < len(values):
            return self.levels(np.arange(most + 1.0)).take(values)
        places: Floats = np.interp(values, self.values, self.places)
        return (places * (LEVELS - 1) + 0.5).astype(np.uint8)


def _filled(grid: Grid, style: Style) -> tuple[NDArray[np.intp], NDArray[Any]]:
    """The numbers of the cells that have something, and the values that the scale applies to."""
    counts = totals(grid).reshape(-1)
    cells = np.flatnonzero(counts != 0)
    if style.sizes:
        values = grid.imag.reshape(-1)[cells].clip(-_VALUE_MAX, _VALUE_MAX)
        return cells, values if style.reduction == "mean" else np.ones(len(cells), np.int64)
    if style.reduction in {"count", "category"}:
        return cells, counts[cells].astype(np.int64)
    sums = np.nan_to_num(grid.reshape(-1, 2)[cells, 1]).clip(-_VALUE_MAX, _VALUE_MAX)
    # The last bits depend on the order of the additions. A scale would turn that noise into colours.
    fractions, exponents = np.frexp(sums if style.reduction == "sum" else sums / counts[cells])
    return cells, np.ldexp(np.rint(fractions * _PRECISION) / _PRECISION, exponents)


def _equalized(values: NDArray[Any], low: float, high: float) -> tuple[Floats, Floats]:
    sample = np.sort(values[:: len(values) // limits.SCALE_SAMPLE_MAX + 1])
    quantiles = sample[np.linspace(0, len(sample) - 1, LEVELS).astype(np.intp)]
    knots = np.unique(np.concatenate([[low], quantiles, [high]]))
    # Most cells of a picture often have the count 1. By their share alone, they would take most of the
    # colours and leave a gap, so the scale is of the cells above the lowest value.
    above = sample[sample > low]
    ranks = np.searchsorted(above, knots, "left") + np.searchsorted(above, knots, "right")
    places = ranks / max(2 * len(above), 1)
    places[-1] = 1
    return knots, places


def _logarithmic(values: NDArray[Any], low: float, high: float) -> tuple[Floats, Floats]:
    places = np.linspace(0, 1, LEVELS)
    if low > 0:
        return np.geomspace(low, high, LEVELS), places
    # Zero and less have no logarithm, so all values are shifted until the lowest is as large as its
    # distance to the next.
    unit = max(float(values[values > low].astype(float).min(initial=high)) - low, (high - low) / _PRECISION)
    return low + unit * np.expm1(places * math.log1p((high - low) / unit)), places


def _radius(style: Style, filled: int, cells: int) -> float:
    if style.radius is not None:
        return float(style.radius)
    radius = math.sqrt(_COVERAGE * cells / max(filled, 1) / math.pi)
    return 0.0 if radius < _RADIUS_MIN else min(round(radius, 1), limits.AUTOMATIC_RADIUS_MAX)


def fit(grids: Iterable[Grid], style: Style, area: float = 0) -> Scale:
    """One scale for these grids, which may be a sample of those that it is used for.

    Points with sizes need the `area`, in pixels, of the whole scene.
    """
    found = [(_filled(grid, style)[1], grid.shape[0] * grid.shape[1]) for grid in grids]
    values = np.concatenate([one for one, _ in found]) if found else np.empty(0)
    cells = sum(cells for _, cells in found)
    radius = _sizes.largest(style, area) if style.sizes else _radius(style, len(values), cells)
    if not len(values) and style.span is None:
        return Scale((), (), radius)
    low, high = np.clip(style.span or (values.min(), values.max()), -_VALUE_MAX, _VALUE_MAX).tolist()
    if low == high:
        return Scale((low,), (0.5 if style.reduction == "mean" else 0.8,), radius)
    if style.scale == "linear":
        return Scale((low, high), (0.0, 1.0), radius)
    knots, places = (_logarithmic if style.scale == "log" else _equalized)(values, low, high)
    if radius and style.span is None and style.reduction in {"count", "category"}:
        # Single points are what a sparse picture shows, so they must not be faint.
        floor = min(0.25 + 0.15 * radius, 0.7)
        places = floor + (1 - floor) * places
    return Scale(tuple(knots.tolist()), tuple(places.tolist()), radius)


def _mixed(grid: Grid, cells: NDArray[np.intp], counts: NDArray[Any], style: Style) -> NDArray[Any]:
    """The mean colour of what is in each cell."""
    if style.sizes:
        return style.table.take(grid.imag.reshape(-1)[cells].astype(np.intp), axis=0)
    channels = grid.reshape(grid.shape[0] * grid.shape[1], -1).take(cells, axis=0)
    sums = channels[:, 1:] if grid.dtype.kind == "f" else channels.astype(float) @ style.table.astype(float)
    mixed: NDArray[Any] = sums / counts[:, None] + 0.5
    return mixed


def shade(grid: Grid, scale: Scale, style: Style) -> Image:
    """The image of a grid. It is transparent where the grid is empty."""
    height, width = grid.shape[:2]
    cells, values = _filled(grid, style)
    levels = scale.levels(values)
    table = np.zeros((LEVELS, 4), np.uint8)
    table[:, 3] = np.linspace(style.faintest, 1, LEVELS) * style.opacity * 255 + 0.5
    if style.reduction != "category":
        table[:, :3] = style.table
    colors = table.take(levels, axis=0)
    if style.reduction == "category":
        colors[:, :3] = _mixed(grid, cells, values, style)
    image = np.zeros((height, width, 4), np.uint8)
    if style.sizes:
        _sizes.draw(image, grid, cells, colors, scale.radius)
    elif scale.radius:
        # The highest values are on top. The order does not depend on where the grid begins.
        order = np.argsort(levels, kind="stable")
        call("draw_discs", cells[order], colors[order], float(scale.radius), width, Out(image), long=True)
    else:
        image.view(np.uint32).reshape(-1)[cells] = colors.view(np.uint32).reshape(-1)
    return image[::-1]


def compose(images: Sequence[Image], background: Rgba = (0, 0, 0, 0)) -> Image:
    """One or more images of the same size, each over the one before, on a background."""
    height, width = images[0].shape[:2]
    below = Pillow.new("RGBA", (width, height), background)
    for image in images:
        below = Pillow.alpha_composite(below, Pillow.fromarray(image))
    return np.asarray(below)


def png(image: Image) -> bytes:
    """The file of an image. Stronger compression would take three times as long, to save a tenth."""
    written = io.BytesIO()
    Pillow.fromarray(image).save(written, "PNG", compress_level=1)
    return written.getvalue()


def _number(value: float) -> str:
    return f"{value:,.0f}" if 1000 <= abs(value) < 1e9 else f"{value:.3g}"


def _ticks(scale: Scale, style: Style) -> list[tuple[float, str]]:
    first = scale.places[0]
    if len(scale.values) == 1:
        return [(0.5, (style.time.text if style.time else _number)(scale.values[0]))]
    values = np.interp(np.linspace(first, 1, 5), scale.places, scale.values)
    # The inner ones become the roundest numbers that stay near their places.
    for at, gap in enumerate(np.minimum(np.diff(values)[1:], np.diff(values)[:-1]).tolist(), 1):
        if gap > 0:
            values[at] = round(float(values[at]), -math.floor(math.log10(gap) - 0.2)) + 0.0
    values = np.unique(np.rint(values) if style.reduction == "count" else values)
    places = (np.interp(values, scale.values, scale.places) - first) / (1 - first)
    texts = [_number(value) for value in values]
    if style.time is not None:
        texts = [style.time.text(value, np.diff(values).min()) for value in values.tolist()]
    elif len(set(texts)) < len(texts):
        texts = [f"{value:.12g}" for value in values]
    return list(zip(places.tolist(), texts, strict=True))


def legends(scale: Scale, style: Style) -> list[dict[str, Any]]:
    """The `legend`, and that of the sizes. This has a `title` and `discs`, each a radius and a text."""
    found = [legend(scale, style)]
    if style.sizes and style.sizes.label is not None:
        discs = [(radius, _number(value)) for radius, value in _sizes.examples(style, scale.radius)]
        found.append({"title": style.sizes.label, "discs": discs} if discs else None)
    return [one for one in found if one]


def legend(scale: Scale, style: Style) -> dict[str, Any] | None:
    """What the colours mean, as data for JSON; None if the layer has no legend, or nothing to explain.

    It has a `title`. For categories, it has `entries`, each a text and a CSS colour, and `more`, the number
    of those that are left out. Otherwise it has `ramp`, CSS colours at even distances, and `ticks`, each a
    place from 0 to 1 on the ramp and a text.
    """
    if style.label is None or not scale.values:
        return None
    if style.reduction == "category":
        entries = [(text, _colors.hex_of(style.table[place])) for place, text in style.named]
        return {"title": style.label, "entries": entries, "more": len(style.table) - len(entries)}
    places = np.linspace(scale.places[0], scale.places[-1], 32)
    alphas = (style.faintest + (1 - style.faintest) * places) * style.opacity
    ramp = [
        f"{_colors.hex_of(style.table[round(place * (LEVELS - 1))])}{round(alpha * 255):02x}"
        for place, alpha in zip(places, alphas, strict=True)
    ]
    return {"title": style.label, "ramp": ramp, "ticks": _ticks(scale, style)}
