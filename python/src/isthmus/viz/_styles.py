"""Checks the options of a layer, and fills in the defaults."""

from __future__ import annotations

import math
import numbers
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, get_args

import numpy as np
from numpy.typing import NDArray

from . import _colors
from . import _limits as limits
from ._layers import Kind, Reduction, ScaleName, Style
from ._times import Time, number_of


def range_of(
    name: str, given: Any, time: Time | None = None, whole: tuple[float, float] | None = None
) -> tuple[float, float]:
    """The argument `name` as two finite numbers that rise. An end that is None is that of `whole`."""
    try:
        start, end = given
        low = whole[0] if whole and start is None else number_of(start, time)
        high = max(whole[1], low) if whole and end is None else number_of(end, time)
        low = min(low, high) if start is None else low
    except (TypeError, ValueError, OverflowError):
        raise TypeError(f"{name} is a pair of numbers or dates, such as (0, 10), not {given!r}") from None
    if not (math.isfinite(low) and math.isfinite(high) and low <= high):
        raise ValueError(f"{name} is a pair of finite numbers, the smaller one first, not {given!r}")
    return low, high


def _check_number(name: str, given: Any, most: float) -> None:
    if not isinstance(given, numbers.Real) or not 0 <= float(given) <= most:
        raise ValueError(f"{name} is a number from 0 to {most}, not {given!r}")


@dataclass(frozen=True)
class Look:
    """The options of `viz.points` about colours. Making this checks them, before any data is read."""

    cmap: Any = None
    colors: Any = None
    scale: ScaleName | None = None
    span: tuple[float, float] | None = None
    opacity: float = 1.0
    radius: float | None = None
    #: The title, True for the default one, or False for no legend.
    legend: bool | str = True
    #: That of the scene. The default colours stand out on it.
    background: Any = _colors.BACKGROUND

    def __post_init__(self) -> None:
        if self.scale is not None and self.scale not in get_args(ScaleName):
            raise ValueError(f'scale is "linear", "log" or "equalized", not {self.scale!r}')
        _check_number("opacity", self.opacity, 1)
        if self.radius is not None:
            _check_number("radius", self.radius, limits.RADIUS_MAX)
        if self.span is not None:
            range_of("span", self.span)
            if self.scale == "equalized":
                raise ValueError('an equalized scale has no span: pass scale="linear" or scale="log"')
        _colors.color_of(self.background, "background")
        if self.cmap is not None:
            _colors.ramp(self.cmap, dark=True, density=True)


def style_of(
    kind: Kind,
    reduction: Reduction,
    look: Look,
    column: str = "",
    categories: Sequence[Any] = (),
    sizes: NDArray[Any] | None = None,
    time: Time | None = None,
) -> Style:
    """The style of a layer. `column` names the values or categories, and `sizes` counts the latter."""
    dark = _colors.is_dark(_colors.color_of(look.background))
    named: tuple[tuple[int, str], ...] = ()
    if reduction == "category":
        if look.cmap is not None:
            raise ValueError("cmap is for counts, sums and means. Give the colours of categories as colors=")
        order = np.arange(len(categories)) if sizes is None else np.argsort(-sizes, kind="stable")
        if len(categories) <= limits.LEGEND_ENTRIES_MAX:
            # A category then keeps its colour in pictures of other data with the same categories.
            order = np.arange(len(categories))
        colors = _colors.palette(look.colors, categories, np.argsort(order), dark=dark)
        texts = ((int(at), categories[at]) for at in order[: limits.LEGEND_ENTRIES_MAX])
        named = tuple((at, "missing" if one is None else str(one)) for at, one in texts)
    else:
        if look.colors is not None:
            raise ValueError("colors is for the categories of by=. For counts, sums and means, pass cmap=")
        colors = _colors.ramp(look.cmap, dark=dark, density=reduction != "mean")
    title = {"count": f"{kind} per pixel", "category": column}.get(reduction, f"{reduction} of {column}")
    # Only the opacity can show how dense a single colour is.
    fades = reduction == "category" or colors == colors[:3] * _colors.LEVELS
    return Style(
        kind,
        reduction,
        colors,
        look.scale or ("linear" if reduction == "mean" or look.span is not None else "equalized"),
        None if look.span is None else range_of("span", look.span, time),
        float(look.opacity),
        (0.3 if kind == "points" else 0.16) if fades else 1.0,
        0.0 if kind == "lines" and look.radius is None else look.radius,
        look.legend if isinstance(look.legend, str) else title if look.legend else None,
        named,
        time,
    )
