"""Recognises the most frequent request: a call of an ordinary method or function that needs nothing else.

After a process has slept, each step of Python takes several times as long. The general way of `entry` then
costs a fifth of a whole call.
"""

from __future__ import annotations

import inspect
import sys
import weakref
from types import FunctionType, MethodType, ModuleType
from typing import TYPE_CHECKING, Any

from isthmus_bridge.executors.objects import table
from isthmus_bridge.executors.objects.awaiting import cleanups
from isthmus_bridge.executors.objects.closures import stack
from isthmus_bridge.executors.objects.scopes import opened
from isthmus_bridge.executors.objects.table import (
    entered,
    failures,
    holds,
    objects,
    released,
    unread,
    unused,
    when_freed,
)
from isthmus_bridge.values import hints
from isthmus_bridge.values.hints.limits import CACHED_MAX

if TYPE_CHECKING:
    from collections.abc import Sequence

IMPORT = "import "
"""Begins the global name by which bindings mean a module. That saves them a request."""

_short: dict[tuple[Any, ...], Any] = {}
"""By the class or the id of the module, the name, and the types of the arguments: a weak reference to the
function if it takes these as they are, False if it does not, and None after the first such call."""


def find(words: list[int], names: Any, args: Sequence[Any]) -> Any:  # noqa: PLR0912 - calls take time
    """Do the releases and the lookup of a short request, and return its function. None for other requests."""
    if stack.is_used or unused or failures or cleanups or holds or unread or len(opened) > 1:
        return None
    if type(names) is str and words[5] and words[2] == words[6] and words[2] not in objects:
        owner, name, end = objects.get(words[7]), names, 10
    elif not words[5] and not words[2] and len(names) == 2 and names[0].startswith(IMPORT):
        owner, name, end = sys.modules.get(names[0][len(IMPORT) :]), names[1], 6
    else:
        return None
    # Releasing twice does no harm, if the request turns out not to be short.
    if when_freed or entered or released:
        released.extend(words[end:])
        table.free()
    else:
        for number in sorted(words[end:]):
            objects.pop(number, None)
    kind = type(owner)
    try:
        known = _short[key := (id(owner) if kind is ModuleType else kind, name, *map(type, args))]
    except KeyError:
        if len(_short) >= CACHED_MAX:
            _short.clear()
        _short[key] = None
        return None
    except TypeError:
        # A metaclass has taken away the hash.
        return None
    if known is None:
        known = _short[key] = _examine(owner, name, key[2:])
    if not known or cleanups:
        return None
    # Reading the attribute runs no code of the user as long as it is this function.
    if kind is ModuleType:
        function = found = owner.__dict__.get(name)
    else:
        function = getattr(owner, name) if getattr(kind, name, False) is known() else None
        found = function.__func__ if type(function) is MethodType and function.__self__ is owner else None
    if found is None or found is not known():
        return None
    if words[5]:
        objects[words[2]] = function
    return function


def _examine(owner: Any, name: str, kinds: Sequence[Any]) -> Any:
    kind: Any = type(owner)
    if kind is ModuleType:
        bound = plain = owner.__dict__.get(name)
    elif owner is not None and kind.__getattribute__ is object.__getattribute__:
        plain = inspect.getattr_static(kind, name, None)
        bound = MethodType(plain, owner) if type(plain) is FunctionType else None
    else:
        return False
    return type(plain) is FunctionType and hints.takes_unchanged(bound, kinds) and weakref.ref(plain)
