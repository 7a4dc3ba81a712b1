"""Turns the names of colours and colour maps into tables of RGB bytes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import cmap
import numpy as np
from numpy.typing import NDArray

Rgba = tuple[int, int, int, int]

BACKGROUND: Final = "#0b0d14"
#: The colours of a colour map.
LEVELS: Final = 256
_MISSING: Final = 140, 140, 140


def color_of(color: Any, name: str = "a colour") -> Rgba:
    """The bytes of a CSS colour or a tuple. None is transparent."""
    try:
        red, green, blue, alpha = cmap.Color(color).rgba8
    except (ValueError, TypeError, KeyError):
        raise ValueError(
            f'{name} is a name such as "teal" or a code such as "#1f77b4", not {color!r}'
        ) from None
    return red, green, blue, round(alpha * 255)


def is_dark(background: Rgba) -> bool:
    """Whether light colours stand out on it. A transparent picture mostly ends up on white."""
    red, green, blue, alpha = background
    return alpha >= 128 and 0.299 * red + 0.587 * green + 0.114 * blue < 128


def hex_of(color: Sequence[int] | NDArray[Any]) -> str:
    """The CSS code of RGB bytes."""
    return "#" + bytes(map(int, color[:3])).hex()


def _map_of(name: Any) -> cmap.Colormap:
    try:
        return cmap.Colormap(name)
    except (ValueError, TypeError, KeyError, IndexError):
        raise ValueError(
            f'cmap is the name of a colour map, such as "viridis", or a list of colours, not {name!r}'
        ) from None


def _sampled(colors: cmap.Colormap, places: NDArray[Any]) -> bytes:
    return bytes(np.rint(colors(places)[:, :3] * 255).astype(np.uint8).tobytes())


def ramp(name: Any, *, dark: bool, density: bool) -> bytes:
    """The colour map `name`, or the default. That begins where it can be told from the background."""
    if name is not None:
        return _sampled(_map_of(name), np.linspace(0, 1, LEVELS))
    if not density:
        return _sampled(_map_of("bids:viridis"), np.linspace(0.08 * dark, 1, LEVELS))
    # The strongest colours are left for the few densest pixels, where they would otherwise hide the detail.
    rising = np.linspace(0, 1, LEVELS) ** 1.5
    if dark:
        return _sampled(_map_of("bids:inferno"), 0.18 + 0.82 * rising)
    return _sampled(_map_of("colorbrewer:YlGnBu"), 0.36 + 0.64 * rising)


def palette(colors: Any, categories: Sequence[Any], ranks: NDArray[Any], *, dark: bool) -> bytes:
    """A colour for each category. Those with the first `ranks` get the clearest of the default ones."""
    first = _map_of("observable:observable10").color_stops.color_array[:9]
    more = _map_of("glasbey:glasbey").color_stops.color_array
    brightness = more[:, :3] @ [0.299, 0.587, 0.114]
    more = more[(brightness > 0.4) & (brightness < 0.85) if dark else (brightness > 0.2) & (brightness < 0.7)]
    # Glasbey's colours are distinct but garish. On a dark ground, all need more light.
    chosen = np.concatenate([first, 0.78 * more + 0.12])[:, :3]
    if dark:
        chosen = chosen / chosen.max(axis=1, keepdims=True) ** 0.7
    defaults = np.rint(chosen * 255).astype(np.uint8)
    table = defaults[ranks % len(defaults)]
    if len(categories) and categories[-1] is None:
        table[-1] = _MISSING
    if isinstance(colors, Mapping):
        for place, category in enumerate(categories):
            if category in colors:
                table[place] = color_of(colors[category], f"the colour of {category!r}")[:3]
    elif isinstance(colors, (list, tuple)) and colors:
        given = np.array([color_of(color)[:3] for color in colors], np.uint8)
        table = given[np.arange(len(categories)) % len(given)]
    elif colors is not None:
        raise TypeError(f"colors is a dict from categories to colours, or a list of colours, not {colors!r}")
    return bytes(table.tobytes())
