"""Durations, which are given in seconds or as a `timedelta`. Past the public functions, they are seconds."""

from __future__ import annotations

from datetime import timedelta
from typing import TypeAlias, TypeVar

T = TypeVar("T")

Duration: TypeAlias = float | timedelta


def in_seconds(duration: timedelta | T) -> float | T:
    """The seconds of a `timedelta`. Anything else is left to the checks of the caller."""
    return duration.total_seconds() if isinstance(duration, timedelta) else duration
