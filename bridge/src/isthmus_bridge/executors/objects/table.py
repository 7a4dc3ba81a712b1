"""The objects of which Swift has handles, and the replies that describe them."""

from __future__ import annotations

import sys
import threading
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from isthmus_bridge.executors.objects.limits import SMALL_LENGTH_MAX
from isthmus_bridge.values import neutral

if TYPE_CHECKING:
    from collections.abc import Callable

    from isthmus_bridge.executors.objects.scopes import Scope

NAMES, VERBS = 0, 1
objects: dict[int, Any] = {2: None, 3: False, 4: True}
"""By number. Swift chooses the positive ones, so it can release a result that it has never heard of."""

released: list[int] = []
"""Numbers that have no handle any more."""

failures: dict[int, BaseException] = {}
"""The exceptions of attributes that could not be read. They are raised when the attribute is used."""

entered: dict[int, Any] = {}
"""The context managers from which objects have come, and which a later `with` has to leave."""

unused: dict[int, bool] = {}
"""Awaitables that Swift has not used yet, and whether they were only kept for a function of asyncio."""

when_freed: dict[int, Callable[[int], None]] = {}


class Hold:
    """A time in which one Swift task has the interpreter to itself; see the module `holds`."""

    def __init__(self, scope: Scope | None, lock: Any, caller: int, *, pauses_loop: bool) -> None:
        self.scope = scope
        self.lock = lock
        self.caller = caller
        self.thread = threading.get_ident()
        self.pauses_loop = pauses_loop
        """Whether the event loop has work of others, which has to stand still."""
        self.entries: set[int] = set()
        """Those that were made during the hold. The others are not freed, as a finalizer may be anyone's."""


holds: list[Hold] = []
"""The innermost is last."""

spared: list[int] = []
"""Released numbers that wait for the end of a hold."""


class Lookup(NamedTuple):
    """An attribute that Swift has named."""

    name: str
    owner: int
    scope: Scope
    caller: int
    read: Callable[[], None]


unread: dict[int, Lookup] = {}


class Client:
    """What is known about the Swift side."""

    takes_coroutines = False
    """Whether its present request calls a function of asyncio."""

    has_unlocked = False
    """Whether the hold of a lock has ended since it last asked. It sees the other holds end."""


VALUE, CALLBACK = 1, 3
EXHAUSTED = neutral.Packed(neutral.pack([2, None]))
LATER = neutral.Packed(neutral.pack([4, None]))
SUSPENDED = neutral.Packed(neutral.pack([5, None]))
STOPPED = neutral.Packed(neutral.pack([6, None]))
OPAQUE: list[Any] = []
"""The form of an object whose value does not come with its handle."""


def find(number: int, path: list[str]) -> Any:
    """An object, or an attribute of it."""
    if unread and number in unread:
        unread[number].read()
    if failures and number in failures:
        raise failures[number]
    if unused and unused.pop(number, False) and not Client.takes_coroutines:
        raise TypeError(
            "inside the arguments of a function of asyncio, a coroutine is not awaited, so it has no result "
            "to use: call it in a statement of its own"
        )
    found = objects[number]
    for name in path:
        found = getattr(found, name)
    return found


def free() -> None:
    """Drop the released objects. This runs their finalizers."""
    # The oldest first, so that a loop is the last to refer to its generator, and closes it.
    released.sort(reverse=True)
    while released:
        number = released.pop()
        if holds and (number in objects or number in when_freed):
            if number not in holds[-1].entries:
                spared.append(number)
                continue
            holds[-1].entries.remove(number)
        if number in when_freed:
            when_freed.pop(number)(number)
        if failures or entered or unused or unread:
            for entries in (failures, entered, unused, unread):
                entries.pop(number, None)
        objects.pop(number, None)


def note_made(number: int) -> None:
    """This entry belongs to the present hold, if there is one."""
    if holds:
        holds[-1].entries.add(number)


def keep(number: int, value: Any) -> Any:
    """Keep an object for a handle. Returns its `form_of`, or a list with its summary."""
    if value is None or type(value) is bool:
        return value
    objects[number] = value
    if holds:
        note_made(number)
    form = form_of(value)
    return [_summary(value)] if form is OPAQUE else form


def _summary(value: Any) -> str:
    """What Swift prints. No code of the object runs, and nothing is said that could change."""
    kind = type(value)
    if kind is ModuleType:
        return f"module {vars(value).get('__name__')}"
    if kind is FunctionType:
        return f"function {value.__qualname__}"
    word, kind = ("class ", value) if issubclass(kind, type) else ("", kind)
    return word + f"{getattr(kind, '__module__', 'builtins')}.{kind.__qualname__}".removeprefix("builtins.")


def form_of(value: Any) -> Any:
    """The value itself if it is small and cannot change, and otherwise `OPAQUE`."""
    kind = type(value)
    if value is None or kind is bool:
        return value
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
