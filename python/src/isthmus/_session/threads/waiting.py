"""What a thread waits for while it drives the link, and how such a wait is cancelled."""

from __future__ import annotations

import sys
import weakref
from collections.abc import Callable
from typing import Any


def running_loop() -> object:
    """The event loop of this thread, or None. A program without one is spared the import of asyncio."""
    # Another thread may be in the middle of that import.
    find = getattr(sys.modules.get("asyncio.events"), "_get_running_loop", None)
    return None if find is None else find()


class Condition:
    """Something to wait for, defined by a function."""

    def __init__(self, done: Callable[[], bool]) -> None:
        self.done = done


class CancellationCheck:
    """The asyncio task that runs in this thread, and whether it is cancelled during the wait."""

    __slots__ = ("_before", "task")

    def __init__(self) -> None:
        import asyncio

        self.task: Any = None
        task: Any = asyncio.current_task()
        # Before Python 3.11, Ctrl-C raises KeyboardInterrupt in an event loop too.
        if hasattr(task, "cancelling"):
            self.task, self._before = task, task.cancelling()
            if getattr(task, "_must_cancel", False) and task not in _notified:
                # It was cancelled earlier but has not reached an `await` since.
                self._before -= 1

    def raise_if_cancelled(self) -> None:
        """Raise `CancelledError` if the task was cancelled, as its next `await` would."""
        if self.task is not None and self.task.cancelling() > self._before:
            import asyncio

            _notified.add(self.task)
            raise asyncio.CancelledError


#: Tasks in which `raise_if_cancelled` has raised a `CancelledError`. They may wait again while they clean up.
_notified: weakref.WeakSet[Any] = weakref.WeakSet()
