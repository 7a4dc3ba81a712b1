"""The objects of which Swift has handles, and the replies that describe them."""

from __future__ import annotations

import sys
from typing import Any

from isthmus_bridge import endings, neutral
from isthmus_bridge.objects.limits import SMALL_LENGTH_MAX

NAMES, VERBS = 0, 1
objects: dict[int, Any] = {2: None, 3: False, 4: True}
"""By number. Swift chooses the positive ones, so it can release a result that it has never heard of."""

released: list[int] = []
"""Numbers that have no handle any more."""

VALUE, CALLBACK = 1, 3
EXHAUSTED = neutral.Packed(neutral.pack([2, None]))
LATER = neutral.Packed(neutral.pack([4, None]))
OPAQUE: list[Any] = []
"""The form of an object whose value does not come with its handle."""
OPAQUE_REPLY = neutral.Packed(neutral.pack(OPAQUE))


def find(number: int, path: list[str]) -> Any:
    """An object, or an attribute of it."""
    found = objects[number]
    for name in path:
        found = getattr(found, name)
    return found


def free() -> None:
    """Drop the released objects. This runs their finalizers."""
    while released:
        objects.pop(released.pop(), None)


def keep(number: int, value: Any) -> Any:
    """Keep an object for a handle, and return its form: its value if that is small and cannot change."""
    kind = type(value)
    if value is None or kind is bool:
        return value
    objects[number] = value
    if kind is int:
        return value if -(1 << 63) <= value < 1 << 64 else OPAQUE
    if kind is float:
        return value
    if kind is str or kind is bytes:
        return value if len(value) <= SMALL_LENGTH_MAX and (kind is bytes or _is_unicode(value)) else OPAQUE
    numpy = sys.modules.get("numpy")
    if numpy is not None and kind in (numpy.float64, numpy.float32, numpy.int64, numpy.int32):
        return value.item()
    return OPAQUE


def _is_unicode(text: str) -> bool:
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


def value_reply(value: Any) -> Any:
    """The reply with a copy of the value."""
    numpy = sys.modules.get("numpy")
    if numpy is not None and type(value) is numpy.ndarray and value.dtype.kind in "biufc":
        # The executor aligns a large array, and copies it only once.
        return [VALUE, value]
    try:
        return neutral.Packed(neutral.list_header(2) + neutral.pack(VALUE) + neutral.pack(value))
    except neutral.NeutralError as error:
        raise endings.OutcomeError(endings.NOT_SERIALIZABLE, error) from None
