"""A result in the form in which it is stored.

A class of a script is pickled by value, and the next run of the script would get a second class of that name,
whose instances equal none of its own. The key covers the classes that the call reaches, so these are stored
as names, and the call that hits puts its own in their place.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.pickles import arrays, mapped
from isthmus_bridge.pickles.pickling import MAIN

__all__ = ["Entry", "dump", "load"]


class Entry(NamedTuple):
    """A pickle and its out-of-band buffers."""

    data: bytes
    buffers: Sequence[Any] = ()
    is_plain: bool = True
    """Whether `pickle.loads` reads it in any process."""
    stored_at: float = 0.0
    """Seconds since 1970, by the clock of the worker."""
    fingerprint: bytes = b""
    """Of the code that has computed it."""


def _by_name(classes: Iterable[type]) -> dict[str, type]:
    """Equal keys list the classes in the same order, which tells apart those that share a name."""
    found: dict[str, type] = {}
    for kind in {id(kind): kind for kind in classes}.values():
        name = f"{kind.__module__}:{kind.__qualname__}"
        while name in found:
            name += "'"
        found[name] = kind
    return found


@mapped.copied()
def dump(value: Any, classes: Iterable[type]) -> Entry:
    """Pickle a result. Raises the errors of the pickler."""
    buffers: list[memoryview] = []

    def keep_inside(buffer: pickle.PickleBuffer) -> bool:
        if memoryview(buffer).nbytes < INLINE_BYTES_MAX:
            return True
        buffers.append(buffer.raw())
        return False

    try:
        data = arrays.dumps(value, keep_inside)
        if MAIN not in data:
            return Entry(data, buffers)
    except Exception:
        pass
    from isthmus_bridge.pickles import by_value

    names = {id(kind): name for name, kind in _by_name(classes).items() if not by_value.is_importable(kind)}

    class Pickler(by_value.Pickler):
        def persistent_id(self, value: Any) -> str | None:
            return names.get(id(value))

    buffers.clear()
    file = io.BytesIO()
    Pickler(file, 5, buffer_callback=keep_inside).dump(value)
    return Entry(file.getvalue(), buffers, is_plain=False)


def load(entry: Entry, classes: Iterable[type]) -> Any:
    """Unpickle a result. Raises the errors of the unpickler."""
    if entry.is_plain:
        return pickle.loads(entry.data, buffers=entry.buffers)
    known = _by_name(classes)

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, name: Any) -> type:
            return known[name]

    return Unpickler(io.BytesIO(entry.data), buffers=entry.buffers).load()
