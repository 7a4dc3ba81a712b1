"""Defines Swift functions and commands in a session."""

from __future__ import annotations

from typing import Any

from ..._protocol import wire
from ..._values.command import kind_of
from ...options import SwiftFunction, TaskOptions
from .outbox import Outbox


class BuildChecked(SwiftFunction):
    """The outcomes of its calls have a warning as their detail if the executable has been replaced."""


def swift_number(
    outbox: Outbox, function: SwiftFunction, chunked: bool = False, options: TaskOptions | None = None
) -> int:
    """The number of its definition. That has the options of the cache, which the executor carries out."""
    caching = None
    if options is not None and options.cache and options.role is None:
        if "://" in str(options.cache):
            raise ValueError("a Swift function cannot keep results at a URL: use cache=True or a directory")
        caching = (
            None if options.cache is True else options.cache,
            options.cache_ttl,
            bool(options.cache_refresh),
        )
    kind = kind_of(function)
    checks_build = isinstance(function, BuildChecked)
    key = (kind, function.name, chunked, caching, checks_build)
    number = outbox.by_name.get(key)
    if number is None:
        from isthmus_bridge.values import neutral

        flags: dict[str, Any] = {"chunks": True} if chunked else {}
        if checks_build:
            flags["check_build"] = True
        if caching:
            flags["cache"] = dict(zip(("directory", "ttl", "refresh"), caching, strict=True))
        named = {"name": function.name, **flags} if flags else function.name
        number = outbox.define_once(key, kind, wire.NEUTRAL, neutral.pack(named))
    return number
