"""The tasks that count and colour a tile."""

from __future__ import annotations

import dataclasses
import functools
import io
import itertools
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
from PIL import Image as Pillow

from .. import _grids, _shading
from .._colors import Rgba
from .._grids import Grid
from .._layers import Part, Style
from .._shading import Image, Scale
from . import limits
from .chunks import joined
from .index import Read
from .world import Tile

#: Copying fewer rows together is faster than a call of the kernel for them.
_LONG_ROWS = 32 * limits.BLOCK_ROWS
#: Odd multipliers for hashes of 16 bits. Each keeps 256 colours apart more often than not.
_HASHES = np.array([0x9E3779B1, 0x85EBCA6B, 0xC2B2AE35, 0x27D4EB2F], np.uint32)


#: One layer of a tile, with either the rows to count or the grids that other tasks have counted.
Coat = tuple[Style, Scale, Sequence[Read], Sequence[Grid]]


def margin(style: Style) -> int:
    """The pixels around a tile that are counted too. The outermost also take the points on their far edge."""
    return style.margin + 1


def _parts(reads: Sequence[Read]) -> Iterator[Part]:
    short = []
    for read in reads:
        bare = dataclasses.replace(read.chunk.part, rows=None, ids=None, rank=None)
        for start, end in read.ranges:
            if end - start < _LONG_ROWS:
                short.append(bare.take(slice(start, end)))
            else:
                yield bare.take(slice(start, end))
    if short:
        yield joined(short)


def count(reads: Sequence[Read], style: Style, tile: Tile) -> Grid:
    """The grid of a tile with its margin."""
    side = limits.TILE + 2 * margin(style)
    return _grids.count(_parts(reads), style, tile.bounds(margin(style)), side, side)


def _sum(grids: Sequence[Grid]) -> Grid:
    return functools.reduce(_grids.add, grids)


def fit(tiles: Sequence[Sequence[Grid]], empty: int, style: Style, area: float = 0) -> Scale:
    """The scale for some tiles, each given as the grids of its tasks, among so many empty ones."""
    inner = slice(margin(style), -margin(style))
    filled = (np.ascontiguousarray(_sum(grids)[inner, inner]) for grids in tiles)
    nothing = itertools.repeat(
        _grids.count([], style, Tile(0, 0, 0).bounds(), limits.TILE, limits.TILE), empty
    )
    return _shading.fit(itertools.chain(filled, nothing), style, area)


def _png(image: Image) -> bytes:
    """Most tiles have few colours. With a palette, the file is half as large and written twice as fast."""
    counted: list[Any] | None = Pillow.fromarray(image).getcolors(256)
    if counted is not None:
        palette = np.array([color for _, color in counted], np.uint8)
        for factor in _HASHES:
            hashes = palette.view(np.uint32)[:, 0] * factor >> 16
            if len(set(hashes.tolist())) == len(palette):
                places = np.zeros(1 << 16, np.uint8)
                places[hashes] = np.arange(len(palette))
                picture = Pillow.fromarray(places.take(image.view(np.uint32)[:, :, 0] * factor >> 16))
                picture.putpalette(palette[:, :3].tobytes())
                picture.save(written := io.BytesIO(), "PNG", compress_level=1, bits=8)
                return written.getvalue()
    return _shading.png(image)


def paint(coats: Sequence[Coat], tile: Tile, background: Rgba) -> bytes:
    """The PNG of a tile. It has no bytes if nothing is in the tile or near it."""
    images = []
    for style, scale, reads, grids in coats:
        grid = _sum(grids) if grids else count(reads, style, tile)
        if grid.any():
            inner = slice(margin(style), -margin(style))
            images.append(_shading.shade(grid, scale, style)[inner, inner])
    return _png(_shading.compose(images, background)) if images else b""


@functools.lru_cache(maxsize=8)
def blank(background: Rgba) -> bytes:
    """The PNG of a tile without anything."""
    return _png(np.full((limits.TILE, limits.TILE, 4), background, np.uint8))
