"""Keeps a large `bytes` argument or result out of its pickle, which saves a copy into new pages."""

from __future__ import annotations

from pickle import PickleBuffer
from typing import Any

from isthmus_bridge.base.limits import OUT_OF_BAND_BYTES_MIN
from isthmus_bridge.pickles.later import Later

__all__ = ["OUT_OF_BAND_BYTES_MIN", "out_of_band", "with_out_of_band"]


def out_of_band(value: Any) -> Any:
    """What to pickle in place of a value. It names only the standard library, so any release reads it."""
    is_large = type(value) is bytes and len(value) >= OUT_OF_BAND_BYTES_MIN
    return Later(bytes, PickleBuffer(value)) if is_large else value


def with_out_of_band(values: tuple[Any, ...]) -> tuple[Any, ...]:
    """The same for several values. One that occurs twice is still sent once."""
    replaced = {id(value): out_of_band(value) for value in values}
    return tuple(replaced[id(value)] for value in values)
