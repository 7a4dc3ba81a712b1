"""Draws the legends of a picture."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from typing import Any, Final

import numpy as np
from PIL import Image, ImageColor, ImageDraw, ImageFont

from ._colors import Rgba, is_dark

Font = ImageFont.FreeTypeFont | ImageFont.ImageFont

#: Longer titles and names of categories are cut.
_CHARACTERS_MAX: Final = 32
#: A legend that would cover more of the width, or of the height, is left out.
_SHARES_MAX: Final = 0.6, 0.9
#: Pillow draws shapes with hard edges, so the panel is drawn larger and then reduced.
_OVERSAMPLING: Final = 3
#: The length of a ramp, in the size of the font.
_RAMP_EMS: Final = 15


@functools.cache
def font(size: int, plain: bool) -> Font:
    """Pillow's own font is the same everywhere, but has little more than ASCII."""
    if not plain:
        for name in ("DejaVuSans.ttf", "NotoSans-Regular.ttf", "LiberationSans-Regular.ttf"):
            try:
                return ImageFont.truetype(name, size)
            except OSError:
                continue
    return ImageFont.load_default(size)


def em_of(size: tuple[int, int]) -> int:
    """The size of the font in a picture."""
    return min(max(round(max(size) / 90), 12), 64)


def inks(background: Rgba) -> tuple[str, str]:
    """The colours of titles, and of other text."""
    return ("#f0f2f7", "#b4bac8") if is_dark(background) else ("#15181f", "#474d5a")


def _short(text: str) -> str:
    line = " ".join(text[: 2 * _CHARACTERS_MAX].split())
    return line if len(line) <= _CHARACTERS_MAX else line[: _CHARACTERS_MAX - 3] + "..."


class _Panel:
    """Is drawn from the top down, on a sheet that is large enough for any legend, and is cut at the end."""

    def __init__(self, em: int, lines: int, background: Rgba, *, plain: bool) -> None:
        self._em, self._font = em, font(em, plain)
        self._paper = background[:3] if background[3] >= 128 else (255, 255, 255)
        self._ink, self._pale = inks(background)
        self._sheet = Image.new("RGB", ((_CHARACTERS_MAX + 6) * em, (2 * lines + 2) * em), self._paper)
        self._pen = ImageDraw.Draw(self._sheet, "RGBA")
        self._top, self._right = 0.7 * em, 0.0

    def _write(self, text: str, left: float, color: str) -> None:
        self._pen.text((left, self._top), _short(text), color, self._font)
        self._right = max(self._right, left + self._pen.textlength(_short(text), self._font))

    def add(self, legend: dict[str, Any]) -> None:
        """See `_shading.legend`."""
        em = self._em
        if legend["title"]:
            self._write(legend["title"], em, self._ink)
            self._top += 1.6 * em
        if "ramp" in legend:
            self._add_ramp(legend["ramp"], legend["ticks"])
        for text, color in legend.get("entries", ()):
            self._pen.ellipse((em, self._top + 0.22 * em, 1.8 * em, self._top + 1.02 * em), color)
            self._write(text, 2.3 * em, self._pale)
            self._top += 1.45 * em
        if "discs" in legend:
            self._add_discs([(radius * _OVERSAMPLING, text) for radius, text in legend["discs"]])
        if legend.get("more"):
            self._write(f"and {legend['more']:,} more", 2.3 * em, self._pale)
            self._top += 1.45 * em
        self._top += 0.4 * em

    def _add_discs(self, discs: Sequence[tuple[float, str]]) -> None:
        em, most = self._em, discs[0][0]
        for radius, text in discs:
            beyond = max(radius - 0.55 * em, 0)
            self._top += beyond
            x, y = em + most, self._top + 0.62 * em
            self._pen.ellipse((x - radius, y - radius, x + radius, y + radius), self._pale)
            self._write(text, 1.6 * em + 2 * most, self._pale)
            self._top += 1.45 * em + beyond

    def _add_ramp(self, colors: Sequence[str], ticks: Sequence[tuple[float, str]]) -> None:
        em, length = self._em, _RAMP_EMS * self._em
        stops = Image.fromarray(np.array([[ImageColor.getrgb(color) for color in colors]], np.uint8))
        ramp = stops.resize((length, round(0.7 * em)), Image.Resampling.BILINEAR)
        self._sheet.paste(ramp, (em, round(self._top)), ramp)
        self._top += 1.1 * em
        taken: list[tuple[float, float]] = []
        # The ends come first, because a text that would touch another one is left out.
        for place, text in [ticks[0], *ticks[:0:-1]]:
            width, middle = self._pen.textlength(text, self._font), em + place * (length - 1)
            left = min(max(middle - width / 2, em), em + length - width)
            if all(left > end + em / 2 or left + width < start - em / 2 for start, end in taken):
                taken.append((left, left + width))
                self._pen.line(
                    (middle, self._top - 0.4 * em, middle, self._top - 0.1 * em), self._pale, em // 12
                )
                self._write(text, left, self._pale)
        self._top += 1.45 * em
        self._right = max(self._right, em + length)

    def finished(self) -> Image.Image:
        """With round corners, and a little transparent."""
        size = round(self._right + self._em), round(self._top + 0.2 * self._em)
        panel, mask = self._sheet.crop((0, 0, *size)), Image.new("L", size)
        frame = (0, 0, size[0] - 1, size[1] - 1), self._em // 2
        ImageDraw.Draw(panel, "RGBA").rounded_rectangle(*frame, outline="#8088a050", width=self._em // 12)
        ImageDraw.Draw(mask).rounded_rectangle(*frame, fill=235)
        panel.putalpha(mask)
        return panel.reduce(_OVERSAMPLING)


def panel(legends: Sequence[dict[str, Any]], size: tuple[int, int], background: Rgba) -> Image.Image | None:
    """These results of `_shading.legends`, if there are any, and they fit into a picture of this size."""
    if not legends:
        return None
    em = em_of(size)
    texts = [text for one in legends for text, _ in [(one["title"], None), *one.get("entries", ())]]
    plain = all(text.isascii() for text in texts)
    discs = sum(int(radius / em) + 2 for one in legends for radius, _ in one.get("discs", ()))
    sheet = _Panel(em * _OVERSAMPLING, len(texts) + discs + 2 * len(legends), background, plain=plain)
    for legend in legends:
        sheet.add(legend)
    made = sheet.finished()
    return None if made.width > size[0] * _SHARES_MAX[0] or made.height > size[1] * _SHARES_MAX[1] else made


def empty_corner(picture: Image.Image, panel: Image.Image, background: Rgba) -> tuple[int, int] | None:
    """A place for the panel where nothing is drawn."""
    em = em_of(picture.size)
    right, bottom = picture.width - panel.width - em, max(picture.height - panel.height - em, 0)
    for left, top in (right, bottom), (em, bottom), (right, em), (em, em):
        if (
            np.asarray(picture.crop((left, top, left + panel.width, top + panel.height))) == background
        ).all():
            return left, top
    return None
