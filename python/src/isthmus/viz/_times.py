"""Dates and durations, which are drawn as microseconds. Ranges, legends and maps have them as they were."""

from __future__ import annotations

import datetime as dt
import zoneinfo
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

import numpy as np

_EPOCH: Final = dt.datetime(1970, 1, 1, tzinfo=dt.timezone.utc)
_MICROSECOND: Final = dt.timedelta(microseconds=1)
_MINUTE: Final = 60e6
_DAY: Final = 86_400e6
_UNITS: Final = {"d": _DAY, "h": 3600e6, "min": _MINUTE, "s": 1e6, "ms": 1e3, "us": 1.0}


class Time(NamedTuple):
    """The type of a column of dates or durations."""

    is_duration: bool = False
    #: As Arrow has it: a name such as "Asia/Tokyo", or an offset such as "+09:00".
    zone: str | None = None

    @property
    def tzinfo(self) -> dt.tzinfo | None:
        """Dates without a zone count as UTC."""
        if self.zone in {None, "UTC"}:
            return dt.timezone.utc
        zone = str(self.zone)
        return dt.datetime.strptime(zone, "%z").tzinfo if zone[0] in "+-" else zoneinfo.ZoneInfo(zone)

    def text(self, value: float, step: float = 0) -> str:
        """With the digits that tell it from a value that is `step` away."""
        if self.is_duration:
            unit = next((name for name, size in _UNITS.items() if abs(value) >= size), "s")
            return f"{value / _UNITS[unit]:.{3 if step > abs(value) / 100 else 9}g} {unit}"
        # A mean lacks its last digits, which must not turn midnight into the day before.
        value = round(value, -6 if step >= 1e6 else 0)
        try:
            date = (_EPOCH + int(value) * _MICROSECOND).astimezone(self.tzinfo).replace(tzinfo=None)
        except (OverflowError, ValueError):
            return f"{value:.12g}"
        if step >= _DAY:
            return date.date().isoformat()
        return date.isoformat(" ", "minutes" if step >= _MINUTE else "seconds" if step >= 1e6 else "auto")


#: Those of x and y. None stands for numbers.
Times = tuple[Time | None, Time | None]


def first(times: Iterable[Time | None]) -> Time | None:
    """What several partitions or layers have. An empty one may not know its type."""
    return next(filter(None, times), None)


def number_of(given: Any, time: Time | None) -> float:
    """An end of a range. A date without a zone is in that of the column, as in pandas."""
    if isinstance(given, str):
        given = dt.datetime.fromisoformat(given)
    if isinstance(given, dt.datetime) and given.tzinfo is not None:
        return (given - _EPOCH) / _MICROSECOND
    if isinstance(given, (dt.date, np.datetime64)):
        local = float((np.array(given, "datetime64[us]") - np.datetime64(0, "us")) / np.timedelta64(1, "us"))
        if time is None or time.zone is None:
            return local
        return number_of((_EPOCH + local * _MICROSECOND).replace(tzinfo=time.tzinfo), time)
    if isinstance(given, (dt.timedelta, np.timedelta64)):
        return float(np.array(given, "timedelta64[us]") / np.timedelta64(1, "us"))
    if isinstance(given, bytes):
        raise TypeError
    return float(given)
