"""Decides whether the neutral form gives a Python value back as it was."""

from __future__ import annotations

import sys
from typing import Any, Final

from isthmus_bridge.base.limits import EXACT_DEPTH_MAX, INLINE_BYTES_MAX
from isthmus_bridge.values.neutral_arrays import NeutralArray
from isthmus_bridge.values.neutral_tags import TAGS

__all__ = ["is_exact"]

_SCALARS: Final = frozenset({type(None), bool, int, float, str, bytes})
#: By name, so that their modules need not be imported.
_OTHERS: Final = frozenset({"uuid.UUID", "datetime.date", "datetime.timedelta"})


def is_exact(value: Any, *, large_arrays: bool = True) -> bool:
    """Whether the value comes back equal and with the same types, provided that it can be packed."""
    return type(value) in _SCALARS or _is_exact(value, 0, large_arrays)


def _is_exact(value: Any, depth: int, large_arrays: bool) -> bool:
    kind = type(value)
    if kind is dict:
        if len(value) == 1 and not TAGS.isdisjoint(value):
            return False
        if not _SCALARS.issuperset(map(type, value)) and not _is_exact(list(value), depth, large_arrays):
            return False
        items = value.values()
    elif kind is list:
        items = value
    else:
        return kind in _SCALARS or _is_exact_object(value, large_arrays)
    if _SCALARS.issuperset(map(type, items)):
        return True
    return depth < EXACT_DEPTH_MAX and all(_is_exact(item, depth + 1, large_arrays) for item in items)


def _is_exact_object(value: Any, large_arrays: bool) -> bool:
    kind = type(value)
    name = f"{kind.__module__}.{kind.__qualname__}"
    if name == "datetime.datetime":
        return value.tzinfo is sys.modules["datetime"].timezone.utc
    if name == "decimal.Decimal":
        return bool(value.is_finite()) or str(value) == "NaN"
    if name == "numpy.ndarray":
        dtype = value.dtype
        is_simple = not dtype.hasobject and dtype.kind != "V" and dtype.metadata is None
        return is_simple and (large_arrays or value.nbytes < INLINE_BYTES_MAX)
    return name in _OTHERS or kind is NeutralArray
