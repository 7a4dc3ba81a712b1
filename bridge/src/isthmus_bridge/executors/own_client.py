"""Lends the package `isthmus` of the worker's installation to an environment that has none.

Streams, nested tasks and the handles of actors need it. Nothing else of that installation becomes visible.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder

__all__ = ["lend"]


class _Finder:
    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        """It lies beside the bridge, except in a checkout."""
        if name != "isthmus":
            return None
        beside = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", ".."))
        folders = [beside]
        if beside.endswith("/bridge/src"):
            folders.append(beside.removesuffix("bridge/src") + "python/src")
        spec = PathFinder.find_spec(name, folders)
        return spec if spec is not None and spec.origin else None


def lend() -> None:
    """It is found last, so the environment's own comes first."""
    sys.meta_path.append(_Finder())
