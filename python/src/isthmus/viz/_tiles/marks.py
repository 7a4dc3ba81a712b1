"""The tasks that describe single points, for their labels and for a click.

A *mark* is data for the page: `at`, its place from the top left of the world; its `id`; its `row`, as pairs
of a name and a cell; a `weight`, by which labels get room; and its `size`, as in `Part`. Ids and cells are
text, because JavaScript would round large integers.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from .._layers import Bounds, Floats, Part
from . import limits
from .index import Read
from .world import World

Mark = dict[str, Any]


def _text(value: object) -> str:
    text = "" if value is None else str(value)
    return text if len(text) <= limits.CHARACTERS_MAX else text[: limits.CHARACTERS_MAX - 1] + "…"


def texts(column: Any) -> list[str]:
    """A column of Arrow as the page shows it."""
    try:
        return [_text(value) for value in column.to_pylist()]
    except (ValueError, OverflowError):
        # Python has no object for some values, such as a time after the year 9999.
        return [_text(value) for value in column.cast("string").to_pylist()]


def weights(part: Part) -> Floats:
    """Greater ones get their labels first."""
    return next((one for one in (part.rank, part.value) if one is not None), np.zeros(len(part)))


def described(part: Part, world: World) -> list[Mark]:
    """The mark of each row."""
    xs, ys = part.x.tolist(), part.y.tolist()
    ranks, sizes = weights(part).tolist(), [0] * len(part) if part.size is None else part.size.tolist()
    ids = [None] * len(part) if part.ids is None else [text or None for text in texts(part.ids)]
    if part.rows is not None and part.rows.num_columns:
        named = zip(part.rows.column_names[: limits.COLUMNS_MAX], part.rows.columns, strict=False)
        columns = [(name, texts(column)) for name, column in named]
    else:
        columns = [
            (name, [axis.text(place) for place in places])
            for name, axis, places in (("x", world.x, xs), ("y", world.y, ys))
        ]
    return [
        {
            "at": (xs[at], 1 - ys[at]),
            "id": ids[at],
            "weight": ranks[at],
            "size": round(sizes[at], 3),
            "row": [(name, cells[at]) for name, cells in columns],
        }
        for at in range(len(part))
    ]


def _inside(part: Part, bounds: Bounds) -> NDArray[np.intp]:
    x0, x1, y0, y1 = bounds
    return np.flatnonzero((part.x >= x0) & (part.x < x1) & (part.y >= y0) & (part.y < y1))


def largest(reads: Sequence[Read], bounds: Bounds, world: World) -> list[Mark]:
    """The marks of a tile that have the greatest weights."""
    found = []
    for part in (part for read in reads for part in read.parts()):
        places = _inside(part, bounds)
        found.append(
            described(part.take(places[np.argsort(-weights(part)[places])[: limits.LARGEST]]), world)
        )
    return largest_of(found)


def largest_of(lists: Sequence[list[Mark]]) -> list[Mark]:
    """One result for several of `largest`."""
    return sorted((mark for one in lists for mark in one), key=lambda mark: -mark["weight"])[: limits.LARGEST]


def within(reads: Sequence[Read], bounds: Bounds, most: int, world: World) -> list[Mark] | None:
    """The marks of a tile, or None if there are more than `most`."""
    found = []
    for part in (part for read in reads for part in read.parts()):
        places = _inside(part, bounds)
        most -= len(places)
        if most < 0:
            return None
        if len(places):
            found.append((part, places))
    return [mark for part, places in found for mark in described(part.take(places), world)]


def united(lists: Sequence[list[Mark] | None], most: int) -> list[Mark] | None:
    """One result for several of `within`."""
    marks = [mark for one in lists for mark in one or ()]
    return None if None in lists or len(marks) > most else marks


def nearest(reads: Sequence[Read], x: float, y: float, reach: float, world: World) -> Mark | None:
    """The mark of the nearest point, if that is within reach."""
    found, least = None, reach * reach
    for part in (part for read in reads for part in read.parts()):
        with np.errstate(over="ignore"):
            squares = (part.x - x) ** 2 + (part.y - y) ** 2
        place = int(squares.argmin())
        if squares[place] <= least:
            found, least = part.take(slice(place, place + 1)), squares[place]
    return None if found is None else described(found, world)[0]


def nearest_of(marks: Sequence[Mark | None], x: float, y: float) -> Mark | None:
    """One result for several of `nearest`."""
    return min(filter(None, marks), key=lambda mark: math.dist(mark["at"], (x, 1 - y)), default=None)
