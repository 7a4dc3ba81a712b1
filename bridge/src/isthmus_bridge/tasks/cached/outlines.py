"""Finds where the modules of an executor differ from those of the client.

Equal source can give other values: a module reads a file when it is imported, or another one patches it. What
an executor then computes must not be stored under the client's key. So the client lists the names that it has
reached, each with an outline: its code, or its value if that is data. Outlines that differ join the key.
"""

from __future__ import annotations

import contextlib
import hashlib
import importlib
import sys
import types
from collections import deque
from typing import Any, Final

from isthmus_bridge.base.limits import PLAIN_DEPTH_MAX
from isthmus_bridge.tasks.cached import bytecode, libraries, tables
from isthmus_bridge.tasks.cached.keys import members, wrapped_by
from isthmus_bridge.tasks.cached.values import LEAVES, Hasher, UnhashableError, encoded

__all__ = ["Outlines", "differences", "digest", "of_names"]

Outlines = tuple[tuple[str, str, bytes], ...]
"""Module, name and outline. Without a name, it is the version of a library."""

#: The modules whose objects are nothing but data.
_DATA: Final = frozenset(
    {
        "decimal",
        "fractions",
        "datetime",
        "re",
        "uuid",
        "collections",
        "types",
        "argparse",
        "configparser",
        "numpy",
    }
)

#: The first outline of each global, because tasks may fill a table later.
_first: dict[tuple[str, str], tuple[Any, bytes]] = {}


def of_names(names: set[tuple[str, str]], used_libraries: set[str]) -> Outlines:
    """The outlines in this process."""
    found = [(top, "", _version(top)) for top in sorted(used_libraries)]
    for module, name in sorted(names):
        value = getattr(sys.modules.get(module), "__dict__", {}).get(name)
        # What is None or empty is usually filled by the tasks.
        if value is not None and not (issubclass(type(value), (dict, list, set, deque)) and not value):
            found.append((module, name, digest(value)))
    return tuple(found)


def differences(expected: Outlines) -> Outlines:
    """The outlines in this process that are not as expected."""
    found = ((module, name, _here(module, name), outline) for module, name, outline in expected)
    return tuple((module, name, here) for module, name, here, outline in found if here != outline)


def _version(top: str) -> bytes:
    return str(libraries.version(top)).encode()


def _here(module: str, name: str) -> bytes:
    if not name:
        return _version(module)
    try:
        value = vars(importlib.import_module(module))[name]
    except (ImportError, KeyError):
        return b""
    first = _first.get((module, name))
    if first is None or first[0] is not value:
        first = _first[module, name] = value, digest(value)
    return first[1]


def digest(value: Any) -> bytes:
    """The outline of a value."""
    return hashlib.sha256(encoded(_outline(value, PLAIN_DEPTH_MAX, set()))).digest()[:16]


def _outline(value: Any, depth: int, seen: set[int]) -> Any:
    kind = type(value)
    if kind in LEAVES:
        return value
    if not depth or id(value) in seen:
        return None
    if kind is set or kind is frozenset:
        return sorted(encoded(item) for item in value if type(item) in LEAVES)
    if kind is not tuple:
        seen.add(id(value))
    return [_outline(part, depth - 1, seen) for part in _parts(value, kind)]


def _parts(value: Any, kind: type) -> list[Any]:
    if issubclass(kind, tuple) or kind is list:
        return list(value)
    if kind is dict:
        return list(value.items())
    if kind is types.FunctionType:
        if libraries.version(value.__module__) is not None:
            return []
        code = bytecode.read(value.__code__).digest
        return [code, value.__defaults__, value.__kwdefaults__, *_captured(value)]
    if issubclass(kind, type):
        return [] if libraries.version(value.__module__) is not None else members(value)
    inner = wrapped_by(value)
    if inner is not None:
        return list(inner)
    if kind.__module__ in _DATA or tables.content(value) is not None:
        hasher = Hasher()
        with contextlib.suppress(UnhashableError):
            hasher.add([("", value)])
            return [hasher.digest()]
    # Other objects of libraries may have another state in each process.
    is_own = libraries.version(kind.__module__) is None
    if not is_own:
        return []
    slots = [name for name, one in vars(kind).items() if type(one) is types.MemberDescriptorType]
    return [*getattr(value, "__dict__", {}).items(), *(getattr(value, name, None) for name in slots)]


def _captured(function: types.FunctionType) -> list[Any]:
    found = []
    for cell in function.__closure__ or ():
        try:
            found.append(cell.cell_contents)
        except ValueError:
            continue
    return found
