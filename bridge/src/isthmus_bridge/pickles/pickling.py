"""Pickling for the client and the executor.

The C pickler is tried first, because it is several times faster. cloudpickle is used if it fails, or if the
pickle refers to the main module, which is a different one in the other process. Dask uses the same rule.
"""

from __future__ import annotations

import pickle
from typing import Any

from isthmus_bridge.base.limits import INLINE_BYTES_MAX, LOOSE_BUFFERS_MAX
from isthmus_bridge.pickles import arrays, mapped, sources
from isthmus_bridge.pickles.bundles import bundled

__all__ = ["MAIN", "dump", "dump_by_value"]

MAIN = b"main__"
"""Part of every pickle that refers to `__main__` or to `__mp_main__`, its name in `multiprocessing`."""

_PLAIN = frozenset({type(None), bool, int, float, str, bytes})
"""Types that never need cloudpickle or out-of-band buffers."""


def dump(value: Any, *, is_result: bool = False) -> tuple[bytes, list[pickle.PickleBuffer]]:
    """Pickle `value`. Buffers of at least `INLINE_BYTES_MAX` bytes are returned separately, in order.

    Many small ones are joined; see `bundles`. With `is_result`, the same classes are likely to follow; see
    `known_classes`.

    Raises the exceptions of the picklers: `PicklingError`, `TypeError`, `AttributeError`, `RecursionError`,
    or anything that a `__reduce__` raises.
    """
    if type(value) in _PLAIN:
        return pickle.dumps(value, 5), []
    buffers: list[pickle.PickleBuffer] = []

    def keep_inside(buffer: pickle.PickleBuffer) -> bool:
        if memoryview(buffer).nbytes >= INLINE_BYTES_MAX:
            buffers.append(buffer)
            return False
        return True

    try:
        # The first attempt would only fail, which takes as long as the second.
        is_of_script = is_result and type(value).__module__ == "__main__"
        data = MAIN if is_of_script else arrays.dumps(value, keep_inside)
        if MAIN not in data:
            data = sources.included(data)
            return (data, buffers) if len(buffers) <= LOOSE_BUFFERS_MAX else bundled(data, buffers)
    except Exception:
        pass
    from isthmus_bridge.pickles import by_value, known_classes

    buffers.clear()
    data, classes = known_classes.body(value, keep_inside) if is_result else (b"", ())
    if classes and MAIN not in data:
        data = known_classes.head_of_result(classes) + data
    else:
        buffers.clear()
        data = by_value.dumps(value, keep_inside)
    data = sources.included(data)
    return (data, buffers) if len(buffers) <= LOOSE_BUFFERS_MAX else bundled(data, buffers)


def dump_by_value(value: Any) -> bytes:
    """Pickle `value` without out-of-band buffers."""
    try:
        data = pickle.dumps(value, 5)
        if MAIN not in data:
            return sources.included(data)
    except Exception:
        pass
    from isthmus_bridge.pickles import by_value

    with mapped.copied():
        return sources.included(by_value.dumps(value))
