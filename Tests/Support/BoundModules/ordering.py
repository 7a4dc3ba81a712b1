"""Functions that show the order in which their dictionaries arrive."""

import inspect
from collections.abc import Mapping
from pathlib import Path
from typing import Any


def optional(weights: dict[str, int] | None = None, scale: int = 1) -> str:
    return repr(weights)


def nullable(weights: Mapping[str, int] | None) -> str:
    return repr(weights)


def union(columns: dict[str, str] | list[str] | str) -> str:
    return repr(columns)


def several(
    headers: dict[str, str] | None = None,
    extra: dict[str, Any] | None = None,
    by: dict[str, float] | int | None = 7,
) -> str:
    return repr((headers, extra, by))


def anything(extra: dict[str, Any] | None = None) -> str:
    return repr(extra)


def beside_union(payload: dict[str, int], key: str | bytes) -> str:
    return repr((payload, key))


def is_task(tags: dict[str, str] | None = None, extra: dict[str, Any] | None = None) -> bool:
    """An interpreter runs each call for `isthmus_bridge.executors.objects`."""
    return not any("objects" in Path(frame.filename).parts for frame in inspect.stack(0))
