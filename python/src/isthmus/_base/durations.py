"""Durations, which are given in seconds or as a `timedelta`. Past the public functions, they are seconds."""

from __future__ import annotations

from datetime import timedelta
from typing import TypeAlias, TypeVar

T = TypeVar("T")

Duration: TypeAlias = float | timedelta


def in_seconds(duration: timedelta | T) -> float | T:
    """The seconds of a `timedelta`. Anything else is left to the checks of the caller."""
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def checked_seconds(name: str, duration: object) -> float:
    """The seconds of the argument with this name. Raises `TypeError`; its range is left to the caller."""
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, bool) or not isinstance(duration, (int, float)):
        raise TypeError(f"{name} is a number of seconds or a timedelta, not {duration!r}")
    return duration
