"""The names under which tasks appear in listings, where the scheduler cannot read them from a definition."""

from __future__ import annotations

import sys
from functools import partial
from typing import Final

from isthmus_bridge.tasks.graphs import Listing

#: Their functions in a graph, such as the one that runs fused nodes, do not say what the node computes.
_GRAPH_PACKAGES: Final = frozenset({"dask", "toolz", "cytoolz", "isthmus_bridge"})


def _unwrapped(function: object) -> object:
    while isinstance(function, (partial, Listing)) and not hasattr(function, "__qualname__"):
        function = function.func if isinstance(function, partial) else function.function
    return function


def function_name(function: object) -> str:
    """The name of a function, of the one inside a partial, or of the class of a callable object."""
    name = getattr(function, "__qualname__", None)
    if name is None:
        function = _unwrapped(function)
        name = getattr(function, "__qualname__", None) or getattr(function, "__name__", None)
    return name if isinstance(name, str) else type(function).__qualname__


def node_name(key: object, function: object) -> str | None:
    """Dask's name for a node that calls one of Dask's own functions: its key without the hash."""
    utils = sys.modules.get("dask.utils")
    stem = key[0] if type(key) is tuple and key else key
    if utils is None or not isinstance(stem, str):
        return None
    package = str(getattr(_unwrapped(function), "__module__", "")).partition(".")[0]
    return str(utils.key_split(stem)) if package in _GRAPH_PACKAGES else None
