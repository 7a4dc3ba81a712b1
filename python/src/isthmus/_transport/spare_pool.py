"""Decides how much memory a process keeps to fill it again, and for how long."""

from __future__ import annotations

import _thread
import contextlib
import resource
import time
from typing import Generic, Protocol, TypeVar

from isthmus_bridge.base import machine

from .._base import limits


class Refillable(Protocol):
    """Memory for one value at a time."""

    memory: memoryview
    #: By the monotonic clock.
    filled_at: float


Kept = TypeVar("Kept", bound=Refillable)


class SparePool(Generic[Kept]):
    """Its memory counts whether or not somebody holds it.

    Nothing waits for a lock, because a signal handler may submit a task. A race can only exceed a limit until
    the next check.
    """

    def __init__(self) -> None:
        self._kept: list[Kept] = []
        #: Memory is only kept if its size has occurred before.
        self._recent_sizes: list[int] = []
        self._watching = _thread.allocate_lock()

    def fitting(self, count: int) -> list[Kept]:
        """Those of this size. Taking the first lets the others go if they are not needed."""
        return [spare for spare in self._newest_first() if len(spare.memory) == count]

    def makes_room(self, count: int) -> bool:
        """Whether new memory of this size is to be kept."""
        sizes = self._recent_sizes
        self._recent_sizes = [count, *(size for size in sizes if size != count)][: limits.SPARE_SEGMENTS_MAX]
        if count not in sizes:
            return False
        if len(self._kept) >= limits.SPARE_SEGMENTS_MAX:
            # Those of this size are all held, and replacing one would only delay its next use.
            others = [spare for spare in self._newest_first() if len(spare.memory) != count]
            if not others:
                return False
            self._drop(others[-1])
        return sum(len(spare.memory) for spare in self._kept) + count <= _affordable_bytes()

    def add(self, spare: Kept) -> None:
        """Keep it until it is idle or memory is short."""
        self._kept.append(spare)
        try:
            _thread.start_new_thread(self._watch, ())
        except RuntimeError:
            self._drop(spare)

    def forget(self) -> None:
        """Let a forked child drop its copies, which would keep the memory."""
        self._kept.clear()
        self._watching = _thread.allocate_lock()

    def _newest_first(self) -> list[Kept]:
        return sorted(self._kept, key=lambda spare: -spare.filled_at)

    def _drop(self, spare: Kept) -> None:
        with contextlib.suppress(ValueError):
            self._kept.remove(spare)

    def _watch(self) -> None:
        """Give memory up, for as long as there is any. It ends at once if another thread does so."""
        while self._kept and self._watching.acquire(blocking=False):
            try:
                time.sleep(limits.SPARE_SEGMENT_CHECK_SECONDS)
                self._give_up()
            finally:
                self._watching.release()

    def _give_up(self) -> None:
        left = _affordable_bytes()
        for spare in self._newest_first():
            left -= len(spare.memory)
            if left < 0 or time.monotonic() - spare.filled_at >= limits.SPARE_SEGMENT_IDLE_SECONDS:
                self._drop(spare)


def _affordable_bytes() -> int:
    """Half of the memory that is left; nothing if the mappings would take from a limited address space."""
    if resource.getrlimit(resource.RLIMIT_AS)[0] != resource.RLIM_INFINITY:
        return 0
    return machine.available_bytes() // 2
