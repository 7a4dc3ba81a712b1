"""Lets a persisted collection of an engine stand for its futures, in the functions that wait."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any


def futures_of(given: Any) -> Iterable[Any]:
    """These futures, and those of the collections among them. It may also be one collection."""
    if "dask" not in sys.modules:
        futures: Iterable[Any] = given
        return futures
    from ..._engines.dask import persisted

    return persisted.futures_of(given)
