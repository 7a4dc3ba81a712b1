"""The event loop of an interpreter. It lasts, so that connections and background tasks survive a call."""

from __future__ import annotations

import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import _isthmus
from isthmus_bridge.cancellation import coroutine

if TYPE_CHECKING:
    from collections.abc import Callable


class Loop(asyncio.SelectorEventLoop):
    """Runs for as long as a call waits for it."""

    # Programs and Swift know it as a loop of asyncio.
    __module__ = "asyncio"

    def __init__(self) -> None:
        super().__init__()
        self._is_done: Callable[[], object] = bool
        self._is_interrupted = False
        self.holders: list[None] = []
        """One for each closure that its code waits for. From a greenlet, the loop goes on meanwhile."""

    def has_work(self) -> bool:
        """Whether anything could happen if it ran. asyncio has no public way to ask."""
        inner = vars(self)
        timers = (one for one in inner["_scheduled"] if not one.cancelled())
        return bool(
            inner["_ready"] or any(timers) or len(inner["_selector"].get_map()) > 1 or asyncio.all_tasks(self)
        )

    def check(self) -> None:
        """What `run_until` waits for may have happened."""
        if self._is_done():
            self.stop()

    def end_run(self) -> None:
        """Let `run_until` return. A program that runs this loop itself is not disturbed."""
        if self._is_done is not bool:
            self.stop()

    def run_until(
        self,
        is_done: Callable[[], object],
        stop: Callable[[], object],
        *,
        yields: bool,
        seconds: float | None = None,
    ) -> bool:
        """Run at least one turn. Returns true if it has ended because it `yields` to another request.

        `stop` is called in the loop if the running task of the cluster has to stop.
        """
        outer, coroutine.reason = coroutine.cancel, 0
        self._is_done, self._is_interrupted = is_done, False
        with contextlib.ExitStack() as undo:
            undo.callback(setattr, self, "_is_done", bool)
            undo.callback(setattr, coroutine, "cancel", outer)
            coroutine.cancel = lambda: self.call_soon_threadsafe(stop)
            self.stop()
            self._run()
            if is_done() or (seconds is not None and (coroutine.reason or not self.has_work())):
                return False
            if seconds is not None:
                undo.callback(self.call_later(seconds, self.stop).cancel)
            if yields:
                descriptor = _isthmus.watch_for_work()
                self.add_reader(descriptor, self._interrupt, descriptor)
                undo.callback(self.remove_reader, descriptor)
            self._run()
        return self._is_interrupted

    def _interrupt(self, descriptor: int) -> None:
        self.remove_reader(descriptor)
        self._is_interrupted = True
        self.stop()

    def _run(self) -> None:
        if asyncio._get_running_loop() is None:
            self.run_forever()
            while self.holders:
                self.run_forever()
        else:
            # A thread can only be in one loop.
            with ThreadPoolExecutor(1) as thread:
                thread.submit(self.run_forever).result()
