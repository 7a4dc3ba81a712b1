"""What this process knows of one cache. All handles share it, so they are one client to the cache."""

from __future__ import annotations

import os
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

from . import limits
from .units import Reply
from .values import near_form

#: What is kept, and what makes the value of it; until when it is valid; the counters, its counter and that
#: one's count; for a sequential cache, the position at which it is true.
NearCopy: TypeAlias = tuple[Any, Callable[[Any], Any] | None, float, Sequence[int], int, int, int | None]

MISSING: Final[Any] = object()

#: The most recently opened caches. A handle keeps the memory of its own cache alive.
_recent: Final[OrderedDict[int, Memory]] = OrderedDict()
#: Without it, a thread could overwrite a later position with an earlier one.
_lock = threading.RLock()


class Memory:
    """The position of this process in a cache, its near copies, and its way to the nodes."""

    __slots__ = (
        "_bytes",
        "consistency",
        "copies",
        "hits",
        "id",
        "nodes",
        "reopen_at",
        "seen",
        "since",
        "writes",
    )

    def __init__(self, cache: int, consistency: str) -> None:
        self.id, self.consistency = cache, consistency
        self.seen = self.since = self.hits = self._bytes = 0
        #: Counts the beginnings and ends of writes, which a read that they overlap must not outlive.
        self.writes = 0
        self.copies: dict[str, NearCopy] = {}
        #: The nodes on this machine that are left to try. Without any, requests go through the scheduler.
        self.nodes: list[int] = []
        self.reopen_at = 0.0

    def observe(self, seen: int, since: int) -> None:
        """Move forward in the log of the cache, and in the versions of its map."""
        with _lock:
            self.seen, self.since = max(self.seen, seen), max(self.since, since)

    def near(self, key: str) -> Any:
        """The value of a valid near copy, or `MISSING`."""
        try:
            copy = self.copies.get(key)
        except TypeError:
            # The request says what a key has to be.
            return MISSING
        if copy is None:
            return MISSING
        kept, load, until, counters, counter, count, seen = copy
        if (
            counters[counter] != count
            or time.monotonic() >= until
            or (seen is not None and seen != self.seen)
        ):
            return MISSING
        self.hits += 1
        return kept if load is None else load(kept)

    def keep(
        self, key: str, value: Any, reply: Reply, sent_at: float, counters: Sequence[int] | None
    ) -> None:
        """Make a near copy of what a read has found."""
        data = reply.items[0][1]
        if not isinstance(data, bytes) or len(data) > limits.NEAR_COPY_BYTES_MAX:
            return
        size = len(data) + len(key) + limits.NEAR_COPY_OVERHEAD_BYTES
        self._bytes += size
        if self._bytes > limits.NEAR_COPIES_BYTES_MAX:
            self.copies, self._bytes = {}, size
        guard = ((0,), 0, 0) if counters is None else (counters, reply.counter, reply.counted)
        seen = reply.seen if self.consistency == "sequential" else None
        self.copies[key] = (*near_form(value, data), sent_at + reply.lease_ns / 1e9, *guard, seen)

    def forget(self) -> None:
        """The cache has been destroyed."""
        self.copies, self.nodes, self.reopen_at = {}, [], 0.0
        _recent.pop(self.id, None)


def memory_of(cache: int, consistency: str) -> Memory:
    """The one memory of a cache in this process."""
    with _lock:
        if cache not in _recent:
            # Each keeps a descriptor for the counters of its node, whose cluster may have ended.
            for other in list(_recent.values()):
                other.copies = {}
        memory = _recent.setdefault(cache, Memory(cache, consistency))
        _recent.move_to_end(cache)
        if len(_recent) > limits.CACHES_MAX:
            _recent.popitem(last=False)[1].copies = {}
        return memory


def _renew_lock() -> None:
    global _lock  # noqa: PLW0603 - another thread may have held it at the fork
    _lock = threading.RLock()


os.register_at_fork(after_in_child=_renew_lock)
