"""Notices that the reader of a stream has gone without closing it, as web frameworks do.

Their response, and the stream with it, stays in a reference cycle with the exception that has ended it.
"""

from __future__ import annotations

import gc
import time
import weakref
from concurrent.futures import CancelledError
from typing import TYPE_CHECKING, Any, Final, Protocol

from ..._session.threads.waiting import running_loop
from . import limits

if TYPE_CHECKING:
    import asyncio


class Read(Protocol):
    """The reading end of a stream."""

    #: The `id` of the asyncio task that has last begun a loop over it.
    looper: int

    def stop(self, why: BaseException) -> None:
        """Stop its task."""


#: One callback for each task, which may read any number of streams.
_loops: Final[weakref.WeakKeyDictionary[asyncio.Task[Any], weakref.WeakSet[Read]]] = (
    weakref.WeakKeyDictionary()
)


def loop_begins(reader: Read) -> None:
    """Stop the stream if the current asyncio task is cancelled or fails, unless another one loops on."""
    import asyncio

    task = None if running_loop() is None else asyncio.current_task()
    reader.looper = id(task)
    if task is None:
        return
    if task not in _loops:
        _loops[task] = weakref.WeakSet()
        task.add_done_callback(_task_ended)
    _loops[task].add(reader)


def _task_ended(task: asyncio.Task[Any]) -> None:
    readers = _loops.pop(task, ())
    # Only a task that has failed still has a stack. `exception` would keep asyncio from logging it.
    if not task.cancelled() and not task.get_stack(limit=1):
        return
    for reader in readers:
        if reader.looper == id(task):
            reader.stop(
                CancelledError(
                    "the stream was stopped, because the asyncio task that looped over it was cancelled or "
                    "has failed. To wait for one item with a timeout, use wait_for(anext(stream), seconds)"
                )
            )


class Neglect:
    """Finds out whether a stream that nobody reads can still be read.

    A generator that wraps it and is never resumed gives no other sign, and an idle program never collects its
    cycles by itself.
    """

    #: For all streams of the process: when the last collection began, and when the next one may.
    _collected_at = _allowed_at = 0.0

    def __init__(self) -> None:
        self._taken, self._since, self._patience = 0, time.monotonic(), limits.UNREAD_SECONDS

    def look(self, taken: int, is_awaited: bool) -> None:
        """Called by the client's thread from time to time, with a number that grows as items are taken."""
        now = time.monotonic()
        if is_awaited or taken != self._taken:
            self._taken, self._since = taken, now
            return
        due = self._since + self._patience
        if Neglect._collected_at < due <= now and now >= Neglect._allowed_at:
            used = time.thread_time()
            gc.collect()
            used = time.thread_time() - used
            Neglect._collected_at, Neglect._allowed_at = now, now + used / limits.COLLECTING_SHARE_MAX
        if Neglect._collected_at >= due:
            # If the stream is still there, its reader is just slow.
            self._patience *= 2
