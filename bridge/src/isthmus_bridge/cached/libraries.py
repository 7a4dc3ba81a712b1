"""Tells the user's modules from installed libraries, which a key covers only by name and version."""

from __future__ import annotations

import functools
import importlib.util
import os
import sys
from typing import Final

__all__ = ["version"]

_INSTALLED: Final = frozenset({"site-packages", "dist-packages"})
#: These are libraries even in an editable installation. An upgrade of them keeps the stored results.
_OWN: Final = frozenset({"isthmus", "isthmus_bridge", "_isthmus", "cloudpickle"})
#: Modules without a file, in which compiled libraries keep the types of their functions.
_RUNTIMES: Final = ("_cython_", "pybind11_builtins")
_STANDARD: Final = os.path.dirname(os.__file__) + os.sep

_versions: dict[str, str | None] = {}


def version(module: object) -> str | None:
    """The version of the library that has the module with this name; None if it is the user's.

    Nothing is imported, and the answer does not depend on what is imported.
    """
    if not isinstance(module, str):
        return None
    top = module.partition(".")[0]
    if top in _versions:
        return _versions[top]
    if top in _OWN or top in sys.builtin_module_names or top.startswith(_RUNTIMES):
        return ""
    place = _place(top)
    if place is None:
        # It may appear later.
        return "" if top in sys.stdlib_module_names and top != "__main__" else None
    found = _versions[top] = _version(top, place)
    return found


def _place(top: str) -> str | None:
    """The file or the folder of a top-level module."""
    if top in {"__main__", "__mp_main__", ""}:
        return None
    try:
        spec = importlib.util.find_spec(top)
    except (ImportError, ValueError):
        return None
    if spec is None:
        return None
    return next(iter(spec.submodule_search_locations or ()), spec.origin if spec.has_location else None)


def _version(top: str, place: str) -> str | None:
    folder = os.path.dirname(place)
    if top in sys.stdlib_module_names and place.startswith(_STANDARD):
        # Each key has the version of Python.
        return ""
    if _INSTALLED.isdisjoint(folder.split(os.sep)):
        return None
    installed = _distributions(folder)
    named = [one for one in installed if one.partition("-")[0].lower() == top.lower()]
    return " ".join(named or (one for one in installed if top in _contents(os.path.join(folder, one))))


@functools.cache
def _distributions(folder: str) -> list[str]:
    """Their folders, whose names have the versions. `importlib.metadata` would take a second for this."""
    try:
        return sorted(name for name in os.listdir(folder) if name.endswith((".dist-info", ".egg-info")))
    except OSError:
        return []


@functools.cache
def _contents(distribution: str) -> frozenset[str]:
    """The top-level modules of a distribution."""
    for name in ("top_level.txt", "RECORD"):
        try:
            with open(os.path.join(distribution, name), encoding="utf-8", errors="replace") as lines:
                return frozenset(line.strip().partition("/")[0].partition(".")[0] for line in lines)
        except OSError:
            continue
    return frozenset()
