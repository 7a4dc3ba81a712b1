"""The tasks of one `Parallel` call."""

from __future__ import annotations

import contextvars
import queue
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future as LocalFuture
from typing import Any

import isthmus
from isthmus_bridge.pickles import arrays

from .._output import show_output
from . import limits
from .arguments import SharedArguments, culprit
from .batch import Initializer, run_batch, run_prepared_batch

Callback = Callable[[Any], object]


class Dispatch:
    """Submits batches, and reports their ends in a thread of its own.

    joblib's callback reads the user's iterator and submits, and both may block: the client's thread must not.
    """

    def __init__(
        self,
        view: Any,
        level: int,
        preparation: tuple[dict[str, str], Initializer | None] | None,
        running_max: int | None,
        ended: Callable[[], None],
        writable_bytes_max: float,
    ) -> None:
        self._writable_bytes_max = writable_bytes_max
        self._view, self._level, self._preparation = view, level, preparation
        self._running_max, self._after_batch = running_max, ended
        self._arguments = SharedArguments(view.put)
        self._lock = threading.RLock()
        self._running: dict[Any, Callback] = {}
        self._waiting: deque[tuple[list[Any], Callback]] = deque()
        self._ended: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._is_stopped = False
        self._is_in_task = isthmus.get_task() is not None
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(self._report,), name="isthmus-joblib", daemon=True).start()

    def add(self, calls: list[Any], callback: Callback) -> None:
        """Run a batch, and call `callback` with its future when it has ended."""
        with self._lock:
            self._waiting.append((calls, callback))
            self._submit_waiting()

    def stop(self) -> None:
        """Stop all tasks that have not ended, free the shared values, and end the thread."""
        self._is_stopped = True
        self._ended.put(None)
        with self._lock:
            running, self._running = self._running, {}
            self._waiting.clear()
            self._arguments.clear()
        # The last first, so that none of them starts in the slot of a stopped one.
        for future in reversed(running):
            if not future.done():
                future.cancel(running=True)

    def _submit_waiting(self) -> None:
        while self._waiting and not self._is_stopped:
            if self._running_max is not None and len(self._running) >= self._running_max:
                return
            calls, callback = self._waiting.popleft()
            future = self._submit(calls)
            self._running[future] = callback
            future.add_done_callback(self._ended.put)

    def _submit(self, calls: list[Any]) -> Any:
        try:
            preparation = self._arguments.replaced(self._preparation)
            token = arrays.writable_bytes_max.set(self._writable_bytes_max)
            try:
                calls = self._arguments.in_calls(calls)
                run = run_batch if preparation is None else run_prepared_batch
                future = self._view.submit(run, calls, self._level, *(preparation or ()))
            finally:
                arrays.writable_bytes_max.reset(token)
        except Exception as error:
            # Raised in the reporting thread, it would leave the caller waiting for ever.
            return _failed(error)
        # A future that has not been sent has no outcome.
        if future.done() and future.outcome is None and not future.cancelled():
            return _failed(_explained(future.exception(), calls))
        return future

    def _report(self) -> None:
        while not self._is_stopped:
            if self._is_in_task:
                self._lend_slot()
            self._report_one(self._ended.get())

    def _report_one(self, future: Any) -> None:
        with self._lock:
            callback = self._running.pop(future, None)
        if callback is None:
            return
        show_output(future)
        callback(future)
        if self._waiting and not future.cancelled() and future.exception() is None:
            with self._lock:
                self._submit_waiting()
        self._after_batch()

    def _lend_slot(self) -> None:
        """joblib waits by sleeping, which would keep the slot of this task from its own batches."""
        while self._ended.empty():
            with self._lock:
                running = [future for future in self._running if isinstance(future, isthmus.Future)]
            if not running:
                threading.Event().wait(limits.SHORT_BATCH_SECONDS)
            elif isthmus.wait(running, limits.LENDING_SECONDS, isthmus.FIRST_COMPLETED).done:
                return


def _explained(error: Exception, calls: list[Any]) -> Exception:
    """The client's error names the batch. This one names the user's argument, in the words of loky."""
    if not isinstance(error, isthmus.NotSerializable):
        return error
    explained = isthmus.NotSerializable(
        f"Could not pickle the task to send it to the workers: {error.__cause__ or error}{culprit(calls)}"
    )
    explained.__cause__ = error.__cause__
    return explained


def _failed(error: Exception) -> LocalFuture[Any]:
    future: LocalFuture[Any] = LocalFuture()
    future.set_exception(error)
    return future
