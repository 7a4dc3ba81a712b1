"""Finds the rows of a sorted layer that a rectangle may overlap, without a task."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from .._layers import Bounds, Floats, Part
from . import limits
from .sorting import Run
from .world import Tile


class Read(NamedTuple):
    """Some rows of a chunk. As an argument of a task, a future of the chunk becomes the chunk."""

    chunk: Any
    #: Each is the first row, and the one after the last.
    ranges: list[list[int]]
    stored_bytes: int

    def parts(self) -> Iterator[Part]:
        """The rows with all their columns. Nothing is copied."""
        return (self.chunk.part.take(slice(*ends)) for ends in self.ranges)


def grouped(reads: Sequence[Read]) -> list[list[Read]]:
    """What each task reads."""
    groups: list[list[Read]] = []
    taken = 0
    for read in reads:
        taken += read.stored_bytes
        if not groups or taken > limits.TASK_BYTES:
            groups.append([])
            taken = read.stored_bytes
        groups[-1].append(read)
    return groups


def _overlapping(boxes: Floats, bounds: Bounds) -> NDArray[np.bool_]:
    x0, x1, y0, y1 = boxes
    found: NDArray[np.bool_] = (x0 <= bounds.x1) & (x1 >= bounds.x0) & (y0 <= bounds.y1) & (y1 >= bounds.y0)
    return found


class Index:
    """The boxes around the chunks of a layer, and around their blocks."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.has_ids = any(one.summary.has_ids for one in run)
        self.has_ranks = any(one.summary.has_ranks for one in run)
        blocks = (one.summary.boxes for one in run)
        outer = [(x0.min(), x1.max(), y0.min(), y1.max()) for x0, x1, y0, y1 in blocks]
        self._boxes = np.array(outer).reshape(-1, 4).T

    def reads(self, bounds: Bounds) -> list[Read]:
        """All that lies within `bounds` is among these rows."""
        found = []
        for place in np.flatnonzero(_overlapping(self._boxes, bounds)):
            chunk, summary = self._run[place]
            needed = np.zeros(summary.boxes.shape[1] + 2, bool)
            needed[1:-1] = _overlapping(summary.boxes, bounds)
            edges = np.flatnonzero(needed[1:] != needed[:-1])
            if len(edges):
                ranges = np.minimum(edges * limits.BLOCK_ROWS, summary.size).reshape(-1, 2).tolist()
                found.append(Read(chunk, ranges, summary.stored_bytes))
        return found

    def at_least(self, bounds: Bounds) -> int:
        """A number of rows that certainly lie within `bounds`."""
        count = 0
        for place in np.flatnonzero(_overlapping(self._boxes, bounds)):
            # The last block may be short.
            x0, x1, y0, y1 = self._run[place].summary.boxes[:, :-1]
            count += int(((x0 > bounds.x0) & (x1 < bounds.x1) & (y0 > bounds.y0) & (y1 < bounds.y1)).sum())
        return count * limits.BLOCK_ROWS

    def sample(self, level: int) -> list[Tile]:
        """The tiles that stand for a level: all, or else those of rows at even distances on the curve."""
        side = 1 << level
        if side * side <= limits.SCALE_TILES or not self._run:
            return [Tile(level, x, y) for x in range(side) for y in range(side)] if self._run else []
        x, y = np.concatenate([one.summary.anchors for one in self._run], axis=1)
        inside = np.flatnonzero((x >= 0) & (x <= 1) & (y >= 0) & (y <= 1))
        shares = (np.arange(limits.SCALE_TILES) + 0.5) / limits.SCALE_TILES
        places = inside[(shares * len(inside)).astype(np.intp)] if len(inside) else inside
        return sorted({Tile.at(level, x[place], y[place]) for place in places})
