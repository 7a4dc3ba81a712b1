"""The public functions that make scenes from tables."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypedDict

from ._layers import Bounds, Kind, Layer, Reduction, ScaleName
from ._pieces import Columns
from ._sources import find
from ._spellings import warn_of_lookalikes
from ._styles import Look, style_of
from .scene import Scene, within

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ..client import AnyClient

Column = str | int


class Options(TypedDict, total=False):
    """The options of `points` and `lines`."""

    by: Column | None
    sum: Column | None
    mean: Column | None
    cmap: Any
    colors: Mapping[Any, Any] | Sequence[Any] | None
    scale: ScaleName | None
    span: tuple[float, float] | None
    opacity: float
    radius: float | None
    legend: bool | str
    background: Any
    x_range: tuple[Any, Any] | None
    y_range: tuple[Any, Any] | None
    same_units: bool | None
    ids: Column | None
    details: Iterable[Column] | None
    client: AnyClient | None


def _columns(coordinates: tuple[Column, ...], options: Mapping[str, Any]) -> tuple[Columns, Reduction]:
    chosen = [name for name in ("by", "sum", "mean") if options.get(name) is not None]
    if len(chosen) > 1:
        raise ValueError(f"pass only one of by=, sum= and mean=, not {' and '.join(chosen)}")
    details = options.get("details")
    if details is not None:
        details = (details,) if isinstance(details, (str, int)) else tuple(details)
    value = options.get("sum" if chosen == ["sum"] else "mean")
    columns = Columns(coordinates, value, options.get("by"), options.get("ids"), details)
    for name in (*coordinates, *(details or ()), *(one for one in columns[1:4] if one is not None)):
        if name is None or not isinstance(name, Hashable) or hasattr(name, "to_numpy"):
            raise TypeError(
                f"a column is given by its name, not as {type(name).__name__}. "
                'Pass arrays in a dict: points({"x": xs, "y": ys}, "x", "y")'
            )
    reductions: dict[str, Reduction] = {"by": "category", "sum": "sum", "mean": "mean"}
    return columns, reductions[chosen[0]] if chosen else "count"


def _scene(kind: Kind, data: Any, coordinates: tuple[Column, ...], options: Mapping[str, Any]) -> Scene:
    if unknown := sorted(options.keys() - Options.__annotations__.keys()):
        raise TypeError(
            f"{kind}() has no option {unknown[0]!r}. It has: {', '.join(Options.__annotations__)}"
        )
    columns, reduction = _columns(coordinates, options)
    look = Look(**{name: options[name] for name in options.keys() & Look.__annotations__.keys()})
    x_range, y_range, client = options.get("x_range"), options.get("y_range"), options.get("client")
    # Both raise what is wrong with the options, before the data is read.
    within(Bounds(), x_range, y_range)
    style_of(kind, reduction, look)
    found = find(data, columns, client)
    warn_of_lookalikes(found.categories, "categories", 3)
    column = str(columns.value if columns.by is None else columns.by)
    x_time, y_time, time = found.times
    if reduction == "sum" and time is not None and not time.is_duration:
        raise TypeError(f"the column {column!r} has dates, which have no sum: pass mean={column!r}")
    style = style_of(kind, reduction, look, column, found.categories, found.sizes, time)
    x, y = (name if isinstance(name, str) else "" for name in coordinates[:2])
    layer = Layer(
        style, found.pieces, found.extents, found.categories, found.client is None, (x_time, y_time), (x, y)
    )
    bounds = (
        None if x_range is None and y_range is None else within(layer.bounds, x_range, y_range, layer.times)
    )
    return Scene(
        [layer], bounds, found.client or client, look.background, same_units=options.get("same_units")
    )


def points(data: Any, x: Column = "x", y: Column = "y", **options: Unpack[Options]) -> Scene:
    """A scene with a point for each row. Rows with a missing or infinite number are left out.

    This reads the data once, for its bounds and categories. Tables in this process are counted here, on all
    cores; futures, Dask frames and files are counted by the cluster.

    A partition folder such as `kind=bus` counts as a column of strings. A program without a client reads
    files with up to 4 million rows itself, and starts a cluster for larger ones. If some values are zero or
    negative, a logarithmic scale measures from the lowest value.

    Args:
        data: a table of pandas, Polars, Arrow or Dask; a dict of columns; the path, folder or pattern of
            Parquet files; a future of a table; or a list of any of those.
        x: the name of a column of numbers or dates.
        y: the column for the vertical axis, given like `x`.
        by: a column of categories. A pixel mixes their colours, and is more opaque the more points it has.
        sum: a column whose sum in each pixel is shown. Without `by`, `sum` and `mean`, points are counted.
        mean: a column whose mean in each pixel is shown.
        cmap: the name of a colour map of the package cmap, such as "viridis", or a list of colours.
        colors: for `by`: a dict from categories to colours, or a list in the order of the categories.
        scale: "linear", "log", or "equalized", which gives each colour an equal area. The default is
            "equalized", but "linear" for a mean or with `span`.
        span: the values at the two ends of the scale. Default: the lowest and the highest in the picture.
        opacity: from 0 to 1.
        radius: the radius of a point in pixels; 0 is one pixel. By default, sparse points are drawn larger.
        legend: the title of the legend, or False for no legend.
        background: a colour, or None for a transparent one. The default colours adapt to it.
        x_range: the lowest and the highest x that is shown. None, also for one end, is all of the data.
        y_range: the same for y.
        same_units: whether a unit is as long along x as along y. Default: if their ranges are similar.
        ids: a column that a map writes beside single points.
        details: the columns that a click on a map shows. Default: the others that are named here.
        client: a client or a view. Default: the current client, or else an embedded cluster if needed.

    Raises:
        ValueError: a column is missing, or an option has an impossible value.
        TypeError: the data is no table, or a column has the wrong type.
    """
    return _scene("points", data, (x, y), options)


def lines(
    data: Any,
    x0: Column = "x0",
    y0: Column = "y0",
    x1: Column = "x1",
    y1: Column = "y1",
    **options: Unpack[Options],
) -> Scene:
    """A scene with a straight line for each row, from (`x0`, `y0`) to (`x1`, `y1`).

    A line counts once in each pixel that it crosses. The data and the options are those of `points`.
    """
    return _scene("lines", data, (x0, y0, x1, y1), options)
