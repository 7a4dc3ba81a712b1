"""Lays out a picture. Axes and legends take their room from the data, so the size is what was asked for."""

from __future__ import annotations

import dataclasses
import warnings
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from PIL import Image

from .._native import kernels
from . import _legend, _shading
from ._axes import Axes, Box
from ._colors import Rgba
from ._counting import grid_of, view_of
from ._layers import Bounds, Layer

if TYPE_CHECKING:
    from ..client import AnyClient

#: Less room than this, in the size of the font, shows nothing of the data.
_DATA_EMS_MIN = 3


@dataclasses.dataclass(frozen=True)
class Picture:
    """What is to be drawn."""

    layers: Sequence[Layer]
    client: AnyClient | None
    background: Rgba
    size: tuple[int, int]
    frame: Bounds
    #: Whether the user has chosen the frame. Otherwise, more may be shown around it.
    is_exact: bool
    same_units: bool

    def _frame(self, box: Box) -> Bounds:
        frame, (width, height) = self.frame, _size(box)
        reach = max((layer.style.margin for layer in self.layers if layer.style.sizes), default=0)
        if reach and not self.is_exact:
            # The usual border would cut a large node at the edge.
            frame = frame.padded(*(reach / max(side - 2 * reach, 2 * reach) for side in (width, height)))
        # The picture shows more on two sides, so that the data is not stretched.
        spare = height / width * (frame.x1 / 2 - frame.x0 / 2) / (frame.y1 / 2 - frame.y0 / 2)
        if self.same_units and not self.is_exact and 0 < spare < np.inf:
            return frame.padded(max(1 / spare - 1, 0) / 2, max(spare - 1, 0) / 2)
        return frame

    def _area(self, box: Box) -> float:
        """The pixels that all of the data would take at the scale of this box."""
        whole, frame = Bounds.around(layer.bounds for layer in self.layers).widened(), self._frame(box)
        x, y = ((whole[at + 1] / 2 - whole[at] / 2) / (frame[at + 1] / 2 - frame[at] / 2) for at in (0, 2))
        return x * _size(box)[0] * y * _size(box)[1]

    def _data(self, box: Box) -> tuple[Image.Image, list[_shading.Scale]]:
        images, scales = [], []
        for layer in self.layers:
            grid = grid_of(layer, self.client, self._frame(box), *_size(box))
            scales.append(_shading.fit([grid], layer.style, self._area(box)))
            coat = grid, scales[-1], layer.style
            # Only discs need a kernel.
            if (scales[-1].radius or layer.style.sizes) and self.client and not kernels.is_installed():
                images.append(view_of(self.client, "shade").submit(_shading.shade, *coat).result())
            else:
                images.append(_shading.shade(*coat))
        return Image.fromarray(_shading.compose(images, self.background)), scales

    def _panel(self, scales: Sequence[_shading.Scale]) -> Image.Image | None:
        pairs = zip(scales, self.layers, strict=True)
        legends = [one for scale, layer in pairs for one in _shading.legends(scale, layer.style)]
        return _legend.panel(legends, self.size, self.background)

    def _box(self, width: int, height: int, axes: Axes | None) -> Box | None:
        """Where the data goes, if it has so much room together with its axes."""
        margins = 0, 0, 0, 0
        while True:
            left, top, right, bottom = box = *margins[:2], width - margins[2], height - margins[3]
            if min(_size(box)) < _DATA_EMS_MIN * _legend.em_of(self.size):
                return None
            if self.same_units and self.is_exact:
                shrunk = min((right - left) / self.size[0], (bottom - top) / self.size[1])
                across, down = (max(round(side * shrunk), 1) for side in self.size)
                left, top = (left + right - across) // 2, (top + bottom - down) // 2
                box = left, top, left + across, top + down
            # The texts of the ticks depend on the box, and the box on their width.
            needed = axes.margins(self._frame(box), _size(box)[1]) if axes else margins
            if needed[0] <= margins[0]:
                return box
            margins = needed

    def _with_margins(self, has_legend: bool, axes: Axes | None) -> Image.Image:
        (width, height), em, whole = self.size, _legend.em_of(self.size), (0, 0, *self.size)
        # The size of a legend does not depend on its numbers, so it is known before anything is counted.
        radii = (_shading.fit([], layer.style, self._area(whole)).radius for layer in self.layers)
        draft = self._panel([_shading.Scale((0, 1), (0, 1), one) for one in radii]) if has_legend else None
        choices: list[tuple[Box, tuple[int, int] | None]] = []
        if draft is not None:
            left, top = width - draft.width - em, height - draft.height - em
            if box := self._box(left - (0 if axes else em), height, axes):
                choices.append((box, (left, max(min(max(box[1], em), top), 0))))
            if box := self._box(width, top - (0 if axes else em), axes):
                choices.append((box, (left, top)))
        if not choices:
            if (box := self._box(width, height, axes) if axes else whole) is None:
                raise ValueError(f"{width:,} x {height:,} pixels have no room for axes: choose a larger size")
            choices.append((box, None))
        box, corner = max(choices, key=lambda choice: self._area(choice[0]))
        data, scales = self._data(box)
        picture = Image.new("RGBA", self.size, self.background)
        picture.paste(data, box[:2])
        if axes:
            axes.draw(picture, box, self._frame(box), self.background)
        if corner and (panel := self._panel(scales)):
            picture.alpha_composite(panel, corner)
        return picture

    def drawn(self, legend: Any, axes: Axes | None) -> Image.Image:
        """See `Scene.image`."""
        if axes or legend == "beside":
            return self._with_margins(bool(legend), axes)
        picture, scales = self._data((0, 0, *self.size))
        if not legend or (panel := self._panel(scales)) is None:
            return picture
        if corner := _legend.empty_corner(picture, panel, self.background):
            picture = picture.copy()
            picture.alpha_composite(panel, corner)
            return picture
        if not self.is_exact:
            return self._with_margins(True, None)
        # The ranges are promised to be at the edges: a program may lay something over the picture.
        warnings.warn(
            "the legend is left out, because it would hide data, and the ranges fix the edges of the "
            'picture. Pass legend="beside" or axes=True to make room for it, or legend=False',
            stacklevel=3,
        )
        return picture


def _size(box: Box) -> tuple[int, int]:
    return box[2] - box[0], box[3] - box[1]
