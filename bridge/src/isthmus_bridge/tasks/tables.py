"""Gives each task its own copy of a table that many tasks depend on, without unpickling it each time.

A table is a large dict, set or list of immutable items. Copying it is several times faster than loading it.
"""

from __future__ import annotations

import pickle
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base import limits

if TYPE_CHECKING:
    from typing_extensions import Buffer

__all__ = ["load"]

_IMMUTABLE: Final = frozenset({type(None), bool, int, float, str, bytes})
_END_BYTES: Final = 64

#: By the length and the ends of a recent pickle: its bytes and its value, once a table has come again.
_recent: Final[dict[tuple[int, bytes, bytes], tuple[bytes, Any] | None]] = {}


def load(data: Buffer) -> Any:
    """Like `pickle.loads`. Only the second use of a pickle keeps it, because most values have just one."""
    view = memoryview(data)
    if not limits.INLINE_BYTES_MAX <= len(view) <= limits.TABLE_BYTES_MAX:
        return pickle.loads(view)
    key = len(view), bytes(view[:_END_BYTES]), bytes(view[-_END_BYTES:])
    has_come_before = key in _recent
    kept = _recent.pop(key, None)
    if kept is not None and kept[0].startswith(view):
        value = kept[1].copy()
    else:
        value = pickle.loads(view)
        kept = (bytes(view), value.copy()) if has_come_before and _is_table(value) else None
    _recent[key] = kept
    for old in list(_recent)[: -limits.TABLES_KEPT_MAX]:
        _recent.pop(old, None)
    return value


def _is_table(value: Any) -> bool:
    if type(value) not in {dict, set, list} or not _IMMUTABLE.issuperset(map(type, value)):
        return False
    return type(value) is not dict or _IMMUTABLE.issuperset(map(type, value.values()))
