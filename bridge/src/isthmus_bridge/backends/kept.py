"""Values that stay in an engine between two calls.

An engine keeps the reply of a group while its handle exists. A later call on the same engine then gets a
value from that reply, and the value is not sent to the engine again.
"""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Sequence

    from isthmus_bridge.backends.base import Call
    from isthmus_bridge.tasks.calls import Payload
    from isthmus_bridge.tasks.results import Part

__all__ = ["BYTES_MIN", "Kept", "find", "replace"]

BYTES_MIN = 64 << 10
"""Smaller values are sent again, because this takes less time than getting them from another process."""

_CODEC = 0
"""Marks a payload that says where the value is. The codecs of values begin with 1."""
_PLACE = struct.Struct("<II")


class Kept(NamedTuple):
    """A value that an engine keeps while this exists."""

    handle: Any
    """The engine's own object for the reply."""
    place: int
    """The index of the value's call in its group."""
    connection: int
    """The number of the connection to the engine, since a handle is useless after a reconnect."""


class _Result(Protocol):
    """What a reply has for a call that has ended."""

    @property
    def parts(self) -> Sequence[Part]: ...


def replace(calls: Sequence[Call], connection: int) -> tuple[Sequence[Call], list[Any]]:
    """Replace the values that the engine keeps. Returns the handles of their replies as well.

    Second attempts get the values themselves, in case the engine has lost its own.
    """
    if not any(any(call.kept) for call in calls):
        return calls, []
    handles: list[Any] = []
    numbers: dict[int, int] = {}

    def place(value: Payload, kept: Kept | None) -> Payload:
        if kept is None or kept.connection != connection:
            return value
        number = numbers.setdefault(id(kept.handle), len(handles))
        if number == len(handles):
            handles.append(kept.handle)
        return _CODEC, _PLACE.pack(number, kept.place), ()

    replaced = [
        call._replace(values=tuple(map(place, call.values, call.kept)))
        if any(call.kept) and call.id.attempt == 1
        else call
        for call in calls
    ]
    return replaced, handles


def find(value: Payload, replies: Sequence[Sequence[_Result | None]]) -> Payload:
    """The payload of a value, which may be in one of these replies."""
    codec, data, _ = value
    if codec != _CODEC:
        return value
    number, place = _PLACE.unpack(data)
    result = replies[number][place]
    assert result is not None, "only values of calls that have ended are kept"
    _, codec, data, buffers = result.parts[0]
    # Other calls may get the same memory.
    return codec, data, tuple(memoryview(buffer).toreadonly() for buffer in buffers)
