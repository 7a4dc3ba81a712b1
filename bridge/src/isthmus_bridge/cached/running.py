"""A call of a cached function in an executor.

The arguments are hashed here and not in the client, because only an executor has the values of futures.
"""

from __future__ import annotations

import hashlib
import logging
import sys
import threading
import time
import types
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge._limits import INLINE_BYTES_MAX
from isthmus_bridge.cached import entries, outlines
from isthmus_bridge.cached.directory import Directory
from isthmus_bridge.cached.in_cluster import InCluster, turn, turn_async
from isthmus_bridge.cached.keys import KeyHasher
from isthmus_bridge.cached.values import LEAVES, encoded
from isthmus_bridge.results import CACHED, Detailed
from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    from isthmus_bridge.cached_plans import Plan

__all__ = ["Runner"]

_logger = logging.getLogger("isthmus")

#: The flag of a function with `**kwargs`.
_TAKES_KEYWORDS: Final = 8


class Runner:
    """Makes the calls of one function."""

    def __init__(self, function: Callable[..., Any], plan: Plan) -> None:
        self._function = function
        self._plan = plan
        self._prefix = encoded((sys.version_info[:2], plan.digest, outlines.differences(plan.outlines)))
        self._classes = plan.classes
        self._is_whole_task = plan.is_whole_task
        self._needs_coroutine = plan.needs_coroutine
        store = plan.store
        self._store = Directory(store, plan.group) if isinstance(store, str) else InCluster(store, plan.group)
        if isinstance(self._store, Directory):
            self._store.open()

    def run(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """The result of the call, as the executor or a chunk of `map` expects it."""
        if self._needs_coroutine and (guests.running() is not None or not self._is_whole_task):
            return self._run_beside_others(args, kwargs)
        classes: Sequence[type] = self._classes
        if not kwargs and LEAVES.issuperset(map(type, args)):
            key = hashlib.sha256(self._prefix + encoded(args)).hexdigest()
        else:
            key, classes = self._key(*_normalised(self._function, args, kwargs))
        result = self._stored(key, classes)
        if result is None:
            with turn(key), self._store.locked(key):
                result = self._stored(key, classes) or self._computed(key, classes, args, kwargs)
        value = result if self._is_whole_task and result.detail else result.value
        return _returning(value) if self._needs_coroutine else value

    async def _run_beside_others(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """The same in an event loop that other calls share, one of which may be computing this result."""
        from asyncio import to_thread

        key, classes = self._key(*_normalised(self._function, args, kwargs))
        result = await to_thread(self._stored, key, classes)
        if result is None:
            async with turn_async(key), self._store.locked_async(key):
                result = await to_thread(self._stored, key, classes)
                if result is None:
                    value = await self._call(args, kwargs)
                    result = await to_thread(self._kept, key, classes, value)
        return result if self._is_whole_task and result.detail else result.value

    def _key(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[str, Sequence[type]]:
        if not kwargs and LEAVES.issuperset(map(type, args)):
            return hashlib.sha256(self._prefix + encoded(args)).hexdigest(), self._classes
        hasher = KeyHasher()
        hasher.write(self._prefix, len(args), list(kwargs))
        parts = [(f"argument {place}", value) for place, value in enumerate(args, 1)]
        hasher.add([*parts, *((f"the argument {name!r}", value) for name, value in kwargs.items())])
        return hasher.digest().hex(), [*self._classes, *hasher.classes]

    def _stored(self, key: str, classes: Sequence[type]) -> Detailed | None:
        if self._plan.refreshes:
            return None
        entry, ttl = self._store.get(key), self._plan.ttl
        if entry is None and isinstance(self._store, Directory):
            entry = self._store.get_older(key)
        if entry is None or (ttl is not None and abs(time.time() - entry.stored_at) > ttl):
            return None
        try:
            # Also if the pickle is passed on, because one that cannot be loaded any more must be a miss.
            value = entries.load(entry, classes)
        except Exception:
            return None
        is_small = entry.is_plain and not entry.buffers and len(entry.data) < INLINE_BYTES_MAX
        return Detailed(CACHED, value, entry.data if is_small else None)

    def _computed(
        self, key: str, classes: Sequence[type], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Detailed:
        value = self._call(args, kwargs)
        if isinstance(value, types.CoroutineType):
            import asyncio

            from isthmus_bridge.runtime import coroutines

            # The executor's loop belongs to its main thread.
            is_main = threading.current_thread() is threading.main_thread()
            value = coroutines.run(value) if is_main else asyncio.run(value)
        return self._kept(key, classes, value)

    def _call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        value = self._function(*args, **kwargs)
        if self._needs_coroutine and not isinstance(value, types.CoroutineType):
            raise TypeError(
                f"{self._function!r} was submitted with mode asyncio, but is not a coroutine function"
            )
        return value

    def _kept(self, key: str, classes: Sequence[type], value: Any) -> Detailed:
        try:
            self._store.put(key, entries.dump(value, classes)._replace(stored_at=time.time()))
            if isinstance(self._store, InCluster) and (self._plan.refreshes or self._plan.ttl):
                self._store.revoke_answers()
        except Exception as error:
            detail = f"the result was not stored: {type(error).__name__}: {error}"
            _logger.warning("%s", detail)
            return Detailed(detail, value)
        return Detailed("", value)


async def _returning(value: Any) -> Any:
    return value


def _normalised(
    function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The same call with as few keywords as possible, so that `f(1, b=2)` has the key of `f(1, 2)`."""
    if hasattr(type(function), "reduce_by_value"):
        function = function.__wrapped__
    if not kwargs or type(function) is not types.FunctionType:
        return args, kwargs
    code, rest = function.__code__, dict(kwargs)
    while code.co_posonlyargcount <= len(args) < code.co_argcount and code.co_varnames[len(args)] in rest:
        args = (*args, rest.pop(code.co_varnames[len(args)]))
    # Only with `**kwargs` can the function see their order.
    return args, rest if code.co_flags & _TAKES_KEYWORDS else {name: rest[name] for name in sorted(rest)}
