"""What a scene consists of: layers of points or lines, their partitions, and how they are drawn."""

from __future__ import annotations

import math
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from . import _limits as limits
from ._times import Time, Times

if TYPE_CHECKING:
    from ..future import Future

Floats = NDArray[np.float64]
Kind = Literal["points", "lines"]
Reduction = Literal["count", "sum", "mean", "category"]
ScaleName = Literal["linear", "log", "equalized"]


def _widened(low: float, high: float) -> tuple[float, float]:
    if low > high:
        return -1.0, 1.0
    # Below this, the cells for each unit would be infinite.
    if high - low > 1e-300:
        return low, high
    room = max(1.0, abs(low) * 1e-9)
    return max(low - room, -sys.float_info.max), min(high + room, sys.float_info.max)


class Bounds(NamedTuple):
    """A rectangle, with its edges. The default is the empty one, which changes no union."""

    x0: float = math.inf
    x1: float = -math.inf
    y0: float = math.inf
    y1: float = -math.inf

    @classmethod
    def around(cls, rectangles: Iterable[Bounds]) -> Bounds:
        """The union."""
        x0, x1, y0, y1 = zip(cls(), *rectangles, strict=True)
        return cls(min(x0), max(x1), min(y0), max(y1))

    def overlaps(self, other: Bounds) -> bool:
        """Whether they have a point in common."""
        return self.x0 <= other.x1 and other.x0 <= self.x1 and self.y0 <= other.y1 and other.y0 <= self.y1

    def widened(self) -> Bounds:
        """With an area: an empty range becomes -1 to 1, and a single value gets room on both sides."""
        return Bounds(*_widened(self.x0, self.x1), *_widened(self.y0, self.y1))

    def padded(self, x_share: float, y_share: float) -> Bounds:
        """Larger on each side by these shares of the width and of the height."""
        x, y = self.x1 * x_share - self.x0 * x_share, self.y1 * y_share - self.y0 * y_share
        edges = self.x0 - x, self.x1 + x, self.y0 - y, self.y1 + y
        return Bounds(*(min(max(edge, -sys.float_info.max), sys.float_info.max) for edge in edges))


def _range(values: Floats) -> tuple[float, float]:
    low, high = np.fmin.reduce(values, initial=np.inf), np.fmax.reduce(values, initial=-np.inf)
    if low == -np.inf or high == np.inf:
        return _range(values[np.isfinite(values)])
    return float(low), float(high)


@dataclass(frozen=True, eq=False)
class Part:
    """One partition, as columns of the same length. Rows with NaN or infinite numbers are not drawn."""

    x: Floats
    y: Floats
    #: The other ends of lines.
    x1: Floats | None = None
    y1: Floats | None = None
    #: What a sum or a mean is taken of.
    value: Floats | None = None
    #: Places in the categories of the style. A negative one is missing, and is not drawn.
    category: NDArray[np.int32] | None = None
    #: An Arrow table with what a click shows.
    rows: Any = None
    #: An Arrow array with what is written beside single points.
    ids: Any = None
    #: The radius of a point, as a share of the largest. See `Style.sizes`.
    size: Floats | None = None
    #: The points of the highest ranks have labels even where a map is crowded.
    rank: Floats | None = None

    def __len__(self) -> int:
        return len(self.x)

    def take(self, places: NDArray[Any] | slice) -> Part:
        """The rows at these places. A slice copies nothing."""
        columns = (getattr(self, column.name) for column in fields(self))
        taken: list[Any] = [
            None if one is None else one[places] if isinstance(places, slice) else one.take(places)
            for one in columns
        ]
        return Part(*taken)

    def bounds(self) -> Bounds:
        """The ranges of the finite coordinates."""
        starts = Bounds(*_range(self.x), *_range(self.y))
        if self.x1 is None or self.y1 is None:
            return starts
        return Bounds.around([starts, Bounds(*_range(self.x1), *_range(self.y1))])


class Unread(Protocol):
    """A partition that is still a user's table, a future of one, or a piece of a file."""

    def read(self, *, rows: bool) -> Part:
        """Convert it. Only a task can do that if it has a future."""


def loaded(part: Part | Unread | Future[Part], *, rows: bool = False) -> Part:
    """One of `Layer.parts` as a `Part`, in the task that got it as an argument, or here if it is local.

    With `rows`, it has the `rows` and `ids` that its source offers, which takes longer.
    """
    if isinstance(part, Part):
        return part
    return part.read(rows=rows) if hasattr(part, "read") else part.result()


class Sizes(NamedTuple):
    """The values that the areas of points stand for."""

    #: The title of their legend, or None for no legend.
    label: str | None
    least: float
    greatest: float
    #: The area of all points, as a multiple of the largest.
    total: float


@dataclass(frozen=True)
class Style:
    """How a layer is counted and coloured. Tasks get this instead of the layer. See `_styles.style_of`."""

    kind: Kind
    reduction: Reduction
    #: RGB bytes: a colour for each category, or else the 256 of a colour map.
    colors: bytes = field(repr=False)
    scale: ScaleName = "equalized"
    #: The values at the ends of the scale. None fits them to the picture.
    span: tuple[float, float] | None = None
    opacity: float = 1.0
    #: The opacity at the low end of the scale, as a share of `opacity`. It rises to 1 at the high end.
    faintest: float = 1.0
    #: Of a point, in pixels; 0 is a single pixel. None leaves it to `fit`, which enlarges sparse points.
    radius: float | None = None
    #: The title of the legend, or None for no legend.
    label: str | None = None
    #: The categories that the legend names, as their places and texts.
    named: tuple[tuple[int, str], ...] = ()
    #: The type of the values, unless they are numbers.
    time: Time | None = None
    #: With these, the parts have a `size`, and `radius` is that of the largest point.
    sizes: Sizes | None = None

    @property
    def table(self) -> NDArray[np.uint8]:
        """The colours, with a row for each."""
        return np.frombuffer(self.colors, np.uint8).reshape(-1, 3)

    @property
    def margin(self) -> int:
        """How many pixels a point may reach beyond its own. A tile counts so many more, and crops them."""
        automatic = limits.SIZED_RADIUS_MAX if self.sizes else limits.AUTOMATIC_RADIUS_MAX
        return math.ceil(automatic if self.radius is None else self.radius)


class Extent(NamedTuple):
    """What is known about a partition without reading it again."""

    size: int
    bounds: Bounds
    #: What it takes in an object store; 0 for a piece of a file.
    stored_bytes: int = 0
    #: The worker that made it, if that is known.
    home: str | None = None
    #: The cores there, which say how many tasks are worth making.
    cores: int = 2


@dataclass(frozen=True, eq=False)
class Layer:
    """Points or lines with one style. `_arrays.layer_of` makes one from arrays."""

    style: Style
    #: Each can be an argument of a task, where `loaded` turns it into a `Part`.
    parts: Sequence[Part | Unread | Future[Part]]
    #: One for each part.
    extents: Sequence[Extent]
    #: The values that the codes of `Part.category` stand for.
    categories: Sequence[Any] = ()
    #: Whether `loaded` works in this process, and drawing needs no cluster.
    is_local: bool = True
    times: Times = None, None
    #: The columns of x and y, as titles of axes.
    names: tuple[str, str] = "", ""

    @property
    def kind(self) -> Kind:
        """Points or lines."""
        return self.style.kind

    @property
    def size(self) -> int:
        """The number of rows."""
        return sum(extent.size for extent in self.extents)

    @property
    def bounds(self) -> Bounds:
        """The ranges of the finite coordinates. They may be empty or have no width: see `Bounds.widened`."""
        return Bounds.around(extent.bounds for extent in self.extents)
