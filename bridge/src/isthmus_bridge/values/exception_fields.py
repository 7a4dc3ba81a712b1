"""Encodes the fields of an exception for clients that cannot unpickle it."""

from __future__ import annotations

import collections
import enum
import itertools
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any

from isthmus_bridge.values import neutral

__all__ = ["Fields", "fields"]

FIELDS_MAX = 64
"""More than any class declares. An exception that collects its fields may have any number.

As many further ones are sent as names without values, and a last name counts the rest.
"""

FIELDS_BYTES_MAX = 16 * 1024
"""For all fields together. They are repeated in the outcome of each task that depends on the failed one."""

FIELD_PARTS_MAX = 1024
"""The elements inside one field. Each exception pays for looking at them, whether they are read or not."""

Fields = tuple[tuple[str, "bytes | None"], ...]
"""Names, each with its neutral value, or with None if that is too large or does not exist."""

_SCALARS = frozenset({type(None), bool, int, float})


def fields(error: BaseException) -> Fields:
    """The public fields. Properties are left out, because they may do anything."""
    names = itertools.chain(_declared(type(error)), vars(error))
    found: dict[str, bytes | None] = {}
    public = list(dict.fromkeys(filter(_is_public, names)))
    for name in public[:FIELDS_MAX]:
        try:
            value = getattr(error, name)
        except AttributeError:
            continue
        try:
            # The object that lacks an attribute may be anything, such as a proxy that loads its data.
            is_subject = name == "obj" and isinstance(error, AttributeError)
            found[name] = neutral.pack(value) if not is_subject and _is_small(value) else None
        except Exception:
            found[name] = None
    room = FIELDS_BYTES_MAX
    for size, name in sorted((len(data), name) for name, data in found.items() if data is not None):
        room -= size
        if room < 0:
            found[name] = None
    further = public[FIELDS_MAX:]
    found |= dict.fromkeys(further[:FIELDS_MAX])
    if len(further) > FIELDS_MAX:
        found[f"and {len(further) - FIELDS_MAX} more"] = None
    return tuple(found.items())


def _is_public(name: object) -> bool:
    return (
        type(name) is str
        and len(name) < FIELDS_BYTES_MAX // FIELDS_MAX
        and name.isidentifier()
        and name[0] != "_"
    )


def _declared(kind: type) -> list[str]:
    """The slots, the fields of classes in C, and constants such as `status = 404`."""
    return [
        name
        for base in reversed(kind.__mro__[:-1])
        for name, member in vars(base).items()
        if name[0] != "_"
        and isinstance(member, (MemberDescriptorType, GetSetDescriptorType, int, float, str, enum.Enum))
    ]


def _is_small(value: Any) -> bool:
    """Whether encoding it takes little time and memory."""
    parts, size = [value], 0
    for part in parts:
        if type(part) in _SCALARS or isinstance(part, enum.Enum):
            continue
        if isinstance(part, (str, bytes, bytearray)):
            size += len(part)
        elif hasattr(type(part), "shape"):
            size += part.size
        else:
            parts.extend(itertools.islice(_inside(part), FIELD_PARTS_MAX))
        if size > FIELDS_BYTES_MAX or len(parts) > FIELD_PARTS_MAX:
            return False
    return True


def _inside(value: Any) -> Any:
    if isinstance(value, dict):
        return itertools.chain(value, value.values())
    if isinstance(value, (list, tuple, set, frozenset, range, collections.deque)):
        return value
    slots = (name for base in type(value).__mro__ for name in vars(base).get("__slots__", ()))
    return itertools.chain(
        getattr(value, "__dict__", {}).values(),
        (getattr(value, name, None) for name in slots if name[0] != "_"),
    )
