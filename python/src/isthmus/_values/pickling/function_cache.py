"""Functions that are sent by value, pickled once. Each has a number in its session while it is unchanged.

The first call contains the pickled function, because most functions created in a loop are called only once.
The second call defines the function, and later calls refer to its number, until its watch reports a change.
If a function changes repeatedly, more and more calls contain the pickle before the next definition. If a
change could go unnoticed, the sent pickle is kept here for comparison.

If arguments have classes that are sent by value, and that the function has not captured, it is defined once
more, with these classes; see `known_classes`.
"""

from __future__ import annotations

import functools
import threading
import types
from collections.abc import Callable
from typing import Any, Final

from isthmus_bridge.pickles import known_classes
from isthmus_bridge.pickles.captured import DISPATCHES, Watch
from isthmus_bridge.tasks.graphs import Listing

from ..._base import limits
from .packing import Packed, PickleOwner, pack


class Known:
    """A function that has been defined in this session."""

    __slots__ = ("classes", "number", "options", "size", "watch")

    def __init__(self, number: int, size: int, watch: Watch, classes: frozenset[type]) -> None:
        self.number = number
        self.size = size
        self.watch = watch
        #: The classes that the definition has by value, and that the watch covers.
        self.classes = classes
        #: Maps a set of options to the same options with the function's name.
        self.options: dict[Any, Any] = {}


class _Source:
    """A code object, with the number of times that the values captured by its functions have changed."""

    __slots__ = ("code", "latest", "misses", "pause")

    def __init__(self, code: Any) -> None:
        self.code = code
        self.latest: Known | None = None
        self.pause = 1
        self.misses = 0

    def lengthen_pause(self) -> None:
        self.misses += 1
        self.pause = min(1 << min(self.misses, 16), limits.UNWATCHED_SUBMITS_MAX)


class WithClasses:
    """Is loaded as the function. Its watch covers only the classes, because the function has its own.

    `own` is the definition of the function alone, unless that is importable.
    """

    __slots__ = ("classes", "function", "head", "own", "source")

    def __init__(
        self, function: Callable[..., Any], classes: known_classes.Classes, own: Known | None
    ) -> None:
        self.function = function
        self.classes = classes
        self.head = known_classes.head(classes)
        #: Set if no second definition is needed.
        self.own = own if own is not None and own.classes.issuperset(classes) else None
        self.source = _Source(None) if own is None or own.size <= limits.REDEFINED_BYTES_MAX else None

    def __reduce__(self) -> tuple[Any, ...]:
        return known_classes.with_classes, (self.function, self.classes)


class FunctionCache:
    """The functions sent by value that one session has defined.

    The caller provides `define` and `forget`. `changing` is held while this object changes.
    """

    def __init__(
        self,
        client: PickleOwner,
        define: Callable[[Packed], int],
        forget: Callable[[int], None],
        changing: threading.Lock,
    ) -> None:
        self._client = client
        self._define = define
        self._forget = forget
        #: Definitions by the `id` of the function.
        self.known: dict[int, Known] = {}
        #: Sources by the `id` of the code and the type of its wrapper.
        self._sources: dict[tuple[int, type], _Source] = {}
        #: By the number of the function, and the classes.
        self._with_classes: dict[tuple[int, known_classes.Classes], WithClasses] = {}
        self._bytes = 0
        self._clearings = 0
        self._changing = changing

    def with_classes(
        self, number: int, function: Callable[..., Any], classes: known_classes.Classes
    ) -> tuple[Known, bytes] | None:
        """Like `find`, for the function that has this number now, and the classes of its arguments.

        Also returns the head of these arguments.
        """
        both = self._with_classes.get((number, classes))
        if both is None:
            own = next((known for known in list(self.known.values()) if known.number == number), None)
            both = WithClasses(function, classes, own)
            with self._changing:
                if len(self._with_classes) >= limits.VALUES_KEPT_MAX:
                    self._drop(id(self._with_classes.pop(next(iter(self._with_classes)))))
                self._with_classes[number, classes] = both
        # Several functions may share a number, and what an earlier one has captured may have changed since.
        both.function = function
        known = both.own or self.find(both)
        return None if known is None else (known, both.head)

    def find(self, function: Any) -> Known | None:
        """The definition that matches the function's current state.

        None: the call must contain the function.
        """
        known = self.known.get(id(function))
        if known is not None and known.watch.function is function:
            if known.watch.holds(function):
                return known
            with self._changing:
                self._drop(id(function))
            source = self._source(function)
            if source is not None:
                source.lengthen_pause()
            return None
        source = self._source(function)
        if source is None:
            return None
        latest = source.latest
        if latest is not None and latest.watch.holds(function):
            return latest
        if source.pause:
            source.pause -= 1
            return None
        return self._learn(function, source)

    def _source(self, function: Any) -> _Source | None:
        if type(function) is WithClasses:
            return function.source
        inner, kind = function, type(function)
        while True:
            if type(inner) is functools.partial:
                inner = inner.func
            elif type(inner) is Listing:
                inner = inner.function
            elif type(inner) is _CACHED or getattr(inner, "__code__", None) is DISPATCHES:
                inner = inner.__wrapped__
            else:
                break
        if type(inner) is not types.FunctionType:
            return None
        code = inner.__code__
        source = self._sources.get((id(code), kind))
        if source is None or source.code is not code:
            with self._changing:
                if len(self._sources) >= 4 * limits.VALUES_KEPT_MAX:
                    self._sources.pop(next(iter(self._sources)))
                source = self._sources[id(code), kind] = _Source(code)
        return source

    def _learn(self, function: Callable[..., Any], source: _Source) -> Known | None:
        clearings = self._clearings
        try:
            watch = Watch(function)
            packed = pack(self._client, function)
        except Exception:
            # If the function cannot be pickled at all, the next call reports the error.
            source.lengthen_pause()
            return None
        if packed.dependencies or packed.size > limits.PAYLOAD_BYTES_MAX or not watch.holds(function):
            source.lengthen_pause()
            return None
        if watch.is_blind:
            watch.compare = functools.partial(packed.is_same, self._client)
        classes = known_classes.among(watch.classes, packed.data)
        known = Known(self._define(packed), packed.size, watch, classes)
        with self._changing:
            if self._clearings != clearings:
                self._forget(known.number)
                return None
            self._drop(id(function))
            self.known[id(function)] = known
            self._bytes += known.size
            if source.latest is not None:
                source.lengthen_pause()
            source.latest = known
            self._make_room()
        return known

    def clear(self) -> None:
        """Drop all definitions, because the set of modules that are pickled by value has changed."""
        with self._changing:
            self._clearings += 1
            self._with_classes.clear()
            for identity in list(self.known):
                self._drop(identity)

    def _make_room(self) -> None:
        while len(self.known) > limits.VALUES_KEPT_MAX or (
            self._bytes > limits.VALUE_BYTES_KEPT_MAX and len(self.known) > 1
        ):
            self._drop(next(iter(self.known)))

    def _drop(self, identity: int) -> None:
        known = self.known.pop(identity, None)
        if known is None:
            return
        self._bytes -= known.size
        for source in self._sources.values():
            if source.latest is known:
                source.latest = None
                break
        if type(both := known.watch.function) is WithClasses and both.source is not None:
            both.source.latest = None
        for key in [key for key in self._with_classes if key[0] == known.number]:
            self._drop(id(self._with_classes.pop(key)))
        self._forget(known.number)


_CACHED: Final = type(functools.lru_cache(len))
