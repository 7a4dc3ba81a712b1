"""Functions that are sent by value, pickled once. Each has a number in its session while it is unchanged.

The first call contains the pickled function, because most functions created in a loop are called only once.
The second call defines the function, and later calls refer to its number, until its watch reports a change.
If a function changes repeatedly, more and more calls contain the pickle before the next definition. If a
change could go unnoticed, the sent pickle is kept here for comparison.
"""

from __future__ import annotations

import functools
import threading
import types
from collections.abc import Callable
from typing import Any, Final

from isthmus_bridge.tasks.graphs import Listing

from ..._base import limits
from .captured import DISPATCHES, Watch
from .packing import Packed, PickleOwner, pack


class Known:
    """A function that has been defined in this session."""

    __slots__ = ("number", "options", "size", "watch")

    def __init__(self, number: int, size: int, watch: Watch) -> None:
        self.number = number
        self.size = size
        self.watch = watch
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
        self._bytes = 0
        self._clearings = 0
        self._changing = changing

    def find(self, function: Callable[..., Any]) -> Known | None:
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
        known = Known(self._define(packed), packed.size, watch)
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
        self._forget(known.number)


_CACHED: Final = type(functools.lru_cache(len))
