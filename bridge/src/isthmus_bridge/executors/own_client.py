"""Lends the package `isthmus` of the worker's installation to an environment that lacks this release of it.

Streams, nested tasks and the handles of actors need it, and it works only with the bridge of its own release.
Nothing else of that installation becomes visible.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder

__all__ = ["lend"]


class _Finder:
    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        if name != "isthmus":
            return None
        own, installed = _beside_bridge(), PathFinder.find_spec(name)
        if own is None or own.origin is None:
            return None
        # The installed package comes first, because only that may have the compiled kernels.
        if installed and installed.origin and _release(installed.origin) == _release(own.origin):
            return None
        return own


def _beside_bridge() -> ModuleSpec | None:
    """It lies beside the bridge, except in a checkout."""
    beside = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", ".."))
    folders = [beside]
    if beside.endswith("/bridge/src"):
        folders.append(beside.removesuffix("bridge/src") + "python/src")
    return PathFinder.find_spec("isthmus", folders)


def _release(path: str) -> bytes:
    """The line that sets the version. A package of another release would fail to import."""
    try:
        with open(path, "rb") as file:
            return next((line.strip() for line in file if line.startswith(b"__version__")), b"")
    except NotADirectoryError:
        # It is in a zip file, where it has no kernels either.
        return b""


def lend() -> None:
    """Let `import isthmus` find the package of this release."""
    sys.meta_path.insert(0, _Finder())
