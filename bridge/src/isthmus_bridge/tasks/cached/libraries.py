"""Tells the user's modules from libraries, which have a distribution and count by its name and version."""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import os
import re
import sys
from collections.abc import Iterable
from typing import Final

from isthmus_bridge.base.limits import CODES_KEPT_MAX
from isthmus_bridge.runtime.imports import OWN, STANDARD, is_installed, stamp

__all__ = ["loaded_requirements", "of_file", "version"]

#: Modules without a file, in which compiled libraries keep the types of their functions.
_RUNTIMES: Final = ("_cython_", "pybind11_builtins")
_REQUIREMENT: Final = re.compile(r"^Requires-Dist: *([\w.-]+)(?!.*extra *==)", re.MULTILINE)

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
    if top in OWN or top in sys.builtin_module_names or top.startswith(_RUNTIMES):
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
    if top in sys.stdlib_module_names and place.startswith(STANDARD):
        # Each key has the version of Python.
        return ""
    return " ".join(_owners(folder, top, stamp(folder))) or ("" if is_installed(place) else None)


def of_file(module: str, path: str) -> str | None:
    """Like `version`, for a fingerprint: a file in `site-packages` without a distribution is the user's."""
    if path.startswith(STANDARD) and not is_installed(path):
        return ""
    folder = path
    for _ in range(module.count(".") + 1 + os.path.basename(path).startswith("__init__.")):
        folder = os.path.dirname(folder)
    owners = _owners(folder, module.partition(".")[0], stamp(folder))
    return " ".join(one + _build(os.path.join(folder, one)) for one in owners) or None


def loaded_requirements(modules: Iterable[str]) -> set[str]:
    """The loaded top-level modules of the libraries that these ones require, directly or through others."""
    due = list({name.partition(".")[0] for name in modules})
    found: set[str] = set()
    for top in due:
        place = _place(top) if top in sys.modules and version(top) else None
        if place is None:
            continue
        folder = os.path.dirname(place)
        for name in _required(folder, top, stamp(folder)) - found:
            # A namespace package has no version of its own.
            if name in sys.modules and version(name) and _has_file(name):
                found.add(name)
                due.append(name)
    return found


def _has_file(top: str) -> bool:
    place = _place(top) or ""
    return os.path.isfile(place) or os.path.isfile(os.path.join(place, "__init__.py"))


@functools.lru_cache(CODES_KEPT_MAX)
def _required(folder: str, top: str, then: object) -> frozenset[str]:
    """The top-level modules of the distributions in a folder that a library there always requires."""
    names: set[str] = set()
    for owner in _owners(folder, top, then):
        try:
            with open(os.path.join(folder, owner, "METADATA"), encoding="utf-8", errors="replace") as file:
                names.update(map(_normalised, _REQUIREMENT.findall(file.read().partition("\n\n")[0])))
        except OSError:
            continue
    required = (one for one in _distributions(folder) if _normalised(one.partition("-")[0]) in names)
    return frozenset(name for one in required for name in _contents(os.path.join(folder, one)))


def _normalised(distribution: str) -> str:
    return re.sub(r"[-_.]+", "_", distribution).lower()


def _build(distribution: str) -> str:
    """What `pip install .` has installed can change without a new version."""
    if not os.path.exists(os.path.join(distribution, "direct_url.json")):
        return ""
    try:
        with open(os.path.join(distribution, "RECORD"), "rb") as lines:
            files = [one for one in lines if b"=" in one and b".dist-info/" not in one and one[:2] != b".."]
    except OSError:
        return ""
    return hashlib.sha256(b"".join(sorted(files))).hexdigest()


@functools.lru_cache(CODES_KEPT_MAX)
def _owners(folder: str, top: str, _stamp: object) -> list[str]:
    """The distributions that have put a top-level module into a folder."""
    found = _distributions(folder)
    if not is_installed(folder + os.sep):
        # A build leaves metadata beside the sources too, but only an installer writes this file.
        found = [one for one in found if os.path.exists(os.path.join(folder, one, "RECORD"))]
    named = [one for one in found if one.partition("-")[0].lower() == top.lower()]
    return named or [one for one in found if top in _contents(os.path.join(folder, one))]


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
