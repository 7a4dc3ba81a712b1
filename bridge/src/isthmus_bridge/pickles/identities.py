"""Identifies the globals of functions and the mutable objects in them.

If a statement such as `found = []` runs again, it creates a new list that is equal to the one sent before.
Tasks that have filled their copy of the old list must then get a new one. The address of the list is no
sufficient criterion, because the new list may have the same address. Each object therefore gets a number when
it is first sent. The same applies to globals that do not belong to a module, such as those of a console or of
`exec`.
"""

from __future__ import annotations

import itertools
import sys
import types
import weakref
from typing import Any, Final

from isthmus_bridge.base.limits import HELD_ITEMS_MAX, SPACES_KNOWN_MAX

__all__ = ["numbers_of", "space_of"]

_FIXED: Final = frozenset(
    {type(None), bool, int, float, complex, str, bytes, tuple, frozenset, range, types.ModuleType}
    | {types.FunctionType, types.BuiltinFunctionType, type}
)
"""Types that are immutable, or whose marks cover their whole state."""

_numbers = itertools.count(1)
_known: dict[tuple[str, str], tuple[Any, int]] = {}
"""For each module and name: the object that was sent last (or a reference to it), and its number."""

_spaces: dict[int, tuple[int, weakref.WeakSet[types.FunctionType]]] = {}
"""Globals without a module, by `id`: a number, and the functions that use them.

While one of these functions exists, the dict exists too, so no other object can have its address.
"""


def space_of(function: types.FunctionType) -> str | int:
    """The name of the module that has these globals, or a number if they do not belong to a module."""
    space = function.__globals__
    name = space.get("__name__")
    module = sys.modules.get(name) if isinstance(name, str) else None
    if isinstance(name, str) and getattr(module, "__dict__", None) is space:
        return name
    known = _spaces.get(id(space))
    if known is None or not known[1]:
        if len(_spaces) >= SPACES_KNOWN_MAX:
            for identity in [identity for identity, (_, alive) in _spaces.items() if not alive]:
                del _spaces[identity]
            if len(_spaces) >= SPACES_KNOWN_MAX:
                del _spaces[next(iter(_spaces))]
        known = _spaces[id(space)] = next(_numbers), weakref.WeakSet()
    known[1].add(function)
    return known[0]


def numbers_of(space: str | int, values: dict[str, Any]) -> dict[str, int]:
    """The numbers of mutable values of a module or class. Other globals are rarely assigned again."""
    if isinstance(space, int):
        return {}
    return {
        name: _number((space, name), value)
        for name, value in values.items()
        if type(value) not in _FIXED and not isinstance(value, type)
    }


def _number(key: tuple[str, str], value: Any) -> int:
    known = _known.get(key)
    if known is not None:
        holder = known[0]
        if (holder() if type(holder) is weakref.ref else holder) is value:
            return known[1]
    holder = _holder(value)
    if holder is None:
        _known.pop(key, None)
        return -id(value)
    number = next(_numbers)
    _known[key] = holder, number
    return number


def _holder(value: Any) -> Any:
    """An object that prevents the address of `value` from being reused, or that detects this. May be None.

    Lists and dicts do not support weak references. Large ones are not kept, to save memory.
    """
    try:
        return weakref.ref(value)
    except TypeError:
        pass
    if type(value) in {list, dict} and len(value) <= HELD_ITEMS_MAX:
        inside = value.values() if type(value) is dict else value
        return value if all(type(one) in {type(None), bool, int, float} for one in inside) else None
    return None
