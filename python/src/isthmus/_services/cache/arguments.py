"""Checks and converts the arguments of a cache's operations."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Any

from ..handle import microseconds
from . import limits
from .units import Item
from .values import encode_key


def ttl_nanoseconds(ttl: float | timedelta | None) -> int:
    """0 for no limit."""
    if ttl is None:
        return 0
    nanoseconds = microseconds("ttl", ttl) * 1000
    if not nanoseconds:
        raise ValueError(f"ttl is above 0, or None for no limit, not {ttl!r}")
    return nanoseconds


def are_equal(present: Any, expected: Any) -> bool:
    """Also for arrays and frames."""
    if hasattr(present, "equals"):
        return bool(present.equals(expected))
    if getattr(present, "ndim", 0) or getattr(expected, "ndim", 0):
        same_shape = getattr(present, "shape", None) == getattr(expected, "shape", None)
        return same_shape and bool((present == expected).all())
    return bool(present == expected)


def items_of(keys: Iterable[str]) -> list[Item]:
    """The keys as items without values."""
    if isinstance(keys, str):
        raise TypeError(
            f"the keys are one string, each of whose characters would be a key: pass [{keys[:50]!r}]"
        )
    return [(encode_key(key), b"") for key in keys]


def batches_of(items: list[Item]) -> Iterator[list[Item]]:
    """The items of each request."""
    batch: list[Item] = []
    size = 0
    for item in items:
        if len(batch) == limits.CACHE_BATCH_ITEMS or size >= limits.CACHE_BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(item)
        size += len(item[1]) if isinstance(item[1], bytes) else limits.CACHE_BATCH_BYTES
    if batch:
        yield batch
