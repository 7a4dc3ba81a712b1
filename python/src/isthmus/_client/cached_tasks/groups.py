"""Names the group of all results of one function, by which they are cleared."""

from __future__ import annotations

import functools
import hashlib
from typing import Any

from isthmus_bridge.base.released_names import released_name
from isthmus_bridge.tasks.graphs import Listing

from ..._values.command import Command
from ...options import SwiftFunction


def group_of(function: Any) -> str:
    """Depends only on the name, so that it survives edits."""
    # A Swift executor makes the same name.
    return hashlib.blake2b(_name(function).encode(errors="replace"), digest_size=16).hexdigest()[:16]


def _name(function: Any) -> str:
    if isinstance(function, Command):
        return repr(function)
    if isinstance(function, SwiftFunction):
        return f"swift:{function.name}"
    if isinstance(function, Listing):
        return _name(function.function)
    if isinstance(function, functools.partial):
        # Our own wrappers, as those of pipelines, stand for the function that they are given.
        own = _name(function.func)
        return next(map(_name, filter(callable, function.args)), own) if own.startswith("isthmus.") else own
    if not hasattr(function, "__qualname__") and hasattr(function, "__wrapped__"):
        return _name(function.__wrapped__)
    title = getattr(function, "__qualname__", None) or getattr(function, "__name__", type(function).__name__)
    return f"{released_name(str(getattr(function, '__module__', '')), str(title))}:{title}"
