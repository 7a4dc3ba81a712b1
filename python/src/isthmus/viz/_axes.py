"""The axes of a picture: ticks at round numbers, dates or durations, and a title for each."""

from __future__ import annotations

import datetime as dt
import itertools
import math
from collections.abc import Iterator
from typing import Final

from PIL import Image, ImageDraw

from . import _legend
from ._colors import Rgba
from ._layers import Bounds
from ._times import Time, Times, number_of

#: Each is a value and its text.
Ticks = list[tuple[float, str]]
#: Pixels from the left and the top: the first column and row, and those after the last.
Box = tuple[int, int, int, int]

_SECOND, _MINUTE, _HOUR, _DAY = 1e6, 60e6, 3600e6, 86_400e6
_MONTH: Final = 30.44 * _DAY
#: The steps that are round on a clock. Beyond them, round numbers of microseconds or days serve.
_CLOCK: Final = [
    *(unit * count for unit in (_SECOND, _MINUTE) for count in (1, 2, 5, 10, 15, 30)),
    *(_HOUR * count for count in (1, 2, 3, 6, 12)),
]
_UNITS: Final = {"d": _DAY, "h": _HOUR, "min": _MINUTE, "s": _SECOND, "ms": 1e3, "us": 1.0}
_EPOCH: Final = dt.datetime(1970, 1, 1, tzinfo=dt.timezone.utc)
#: The least distance between ticks, in the size of the font.
_APART_EMS: Final = 4


def _round_step(least: float) -> float:
    power = 10.0 ** math.floor(math.log10(least))
    return next((power * factor for factor in (1, 2, 5) if power * factor >= least), power * 10)


def _multiples(low: float, high: float, step: float) -> list[float]:
    # An end that is a multiple but for rounding has its tick.
    return [at * step for at in range(math.ceil(low / step - 1e-9), math.floor(high / step + 1e-9) + 1)]


def _numbers(low: float, high: float, least: float) -> Ticks:
    step, most = _round_step(least), max(abs(low), abs(high))
    last = math.floor(math.log10(step))
    if 1e-4 <= most < 1e10:
        # Years have no separator.
        form = f"{',' * (most >= 10_000)}.{max(-last, 0)}f"
    else:
        form = f".{max(math.floor(math.log10(most)) - last, 0)}e"
    return [(value, format(value, form)) for value in _multiples(low, high, step)]


def _time_step(least: float) -> float:
    if least < _SECOND:
        return _round_step(max(least, 1))
    return next((step for step in _CLOCK if step >= least), _DAY * _round_step(max(least / _DAY, 1)))


def _dates(low: float, high: float, least: float, time: Time) -> Iterator[tuple[float, str]]:
    """They are round on the clock and the calendar of the column's zone."""
    start, end = ((_EPOCH + dt.timedelta(microseconds=at)).astimezone(time.tzinfo) for at in (low, high))
    if least > 20 * _DAY:
        years = _round_step(max(least / _MONTH / 12, 1))
        step = next((count for count in (1, 2, 3, 6) if count * _MONTH >= least), 12 * years)
        for month in map(round, _multiples(12 * start.year, 12 * end.year + 11, step)):
            day = dt.date(month // 12, month % 12 + 1, 1)
            yield number_of(day, time), day.isoformat()[: 7 if step < 12 else 4]
        return
    step = _time_step(least)
    # The offset from UTC may change within the range.
    for offset in {one.utcoffset() or dt.timedelta() for one in (start, start + (end - start) / 2, end)}:
        shift = offset.total_seconds() * _SECOND
        for local in _multiples(low + shift, high + shift, step):
            date = (_EPOCH + dt.timedelta(microseconds=local - shift)).astimezone(time.tzinfo)
            if date.utcoffset() == offset:
                yield local - shift, time.text(local - shift, step)


def ticks(low: float, high: float, count: float, time: Time | None) -> Ticks:
    """Round values from `low` to `high`, which divide that range into at most `count` steps."""
    least = min(max(high / count - low / count, 4 * math.ulp(max(abs(low), abs(high)))), 5e307)
    if time is None:
        return _numbers(low, high, least)
    if time.is_duration:
        step = _time_step(least)
        name, unit = next((name, unit) for name, unit in _UNITS.items() if unit <= step)
        return [(value, f"{value / unit:,.0f} {name}") for value in _multiples(low, high, step)]
    try:
        return sorted(tick for tick in _dates(low, high, least, time) if low <= tick[0] <= high)
    except (OverflowError, ValueError):
        # Python has no dates outside the years 1 to 9999.
        return _numbers(low, high, least)


def _share(value: float, low: float, high: float) -> float:
    return (value / 2 - low / 2) / (high / 2 - low / 2)


class Axes:
    """Those of a picture whose font has the size `em`."""

    def __init__(self, titles: tuple[str, str], times: Times, em: int) -> None:
        self._titles, self._times, self._em = [" ".join(title.split()) for title in titles], times, em
        self._font = _legend.font(em, all(title.isascii() for title in titles))

    def _ticks(self, axis: int, frame: Bounds, pixels: int) -> Ticks:
        """As many as have room for their texts."""
        low, high = frame[2 * axis : 2 * axis + 2]
        count = max(pixels / self._em / _APART_EMS, 3)
        while True:
            found = ticks(low, high, count, self._times[axis])
            needed = self._em * 1.5 + (0 if axis else self._widest(found))
            places = [_share(value, low, high) * pixels for value, _ in found]
            if all(second - first >= needed for first, second in itertools.pairwise(places)):
                return found
            if count < 3:
                return found[len(found) // 2 :][:1]
            count *= 0.85

    def _widest(self, found: Ticks) -> float:
        return max((self._font.getlength(text) for _, text in found), default=0)

    def margins(self, frame: Bounds, height: int) -> Box:
        """The room that they need to the left, above, to the right and below the data."""
        em, (below, left) = self._em, (2 * self._em * bool(title) for title in self._titles)
        return (
            round(left + 1.5 * em + self._widest(self._ticks(1, frame, height))),
            em,
            em,
            below + 5 * em // 2,
        )

    def draw(self, picture: Image.Image, box: Box, frame: Bounds, background: Rgba) -> None:
        """Draw around `box`, which shows `frame`."""
        (left, top, right, bottom), em = box, self._em
        (ink, pale), line = _legend.inks(background), max(em // 12, 1)
        pen, width, height = ImageDraw.Draw(picture), right - left, bottom - top
        pen.rectangle((left - line, top - line, right + line - 1, bottom + line - 1), None, "#70788a", line)
        for value, text in self._ticks(0, frame, width):
            x = left + min(int(_share(value, *frame[:2]) * width), width - 1)
            pen.line((x, bottom, x, bottom + em // 3), pale, line)
            half = self._font.getlength(text) / 2
            if half - em <= x <= picture.width - half + em:
                middle = min(max(x, half), picture.width - half)
                pen.text((middle, bottom + 0.6 * em), text, pale, self._font, "ma")
        for value, text in self._ticks(1, frame, height):
            y = bottom - 1 - min(int(_share(value, *frame[2:]) * height), height - 1)
            pen.line((left - 1 - em // 3, y, left - 1, y), pale, line)
            pen.text((left - 0.7 * em, y), text, pale, self._font, "rm")
        picture.alpha_composite(self._title(0, width, ink), (left, bottom + 2 * em))
        upright = self._title(1, height, ink).transpose(Image.Transpose.ROTATE_90)
        picture.alpha_composite(upright, (left - self.margins(frame, height)[0] + em // 3, top))

    def _title(self, axis: int, length: int, ink: str) -> Image.Image:
        text = self._titles[axis][:length]
        while len(text) > 3 and self._font.getlength(text) > length:
            text = text[:-4] + "..."
        strip = Image.new("RGBA", (length, 2 * self._em))
        ImageDraw.Draw(strip).text((length / 2, self._em), text, ink, self._font, "mm")
        return strip
