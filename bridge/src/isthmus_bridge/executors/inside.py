"""Runs tasks inside the one that waits for them: in the same process, on top of its stack.

The client inside the waiting task uses this when the scheduler sends it what it waits for; see
docs/reference/guarantees.md. The waiting task then finds everything as it has left it.
"""

from __future__ import annotations

import contextvars
import os
import resource
import signal
import sys
import threading
import time
from typing import TYPE_CHECKING, Any, NamedTuple

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.executors.main_loop import CALL, Executor, current
from isthmus_bridge.runtime import output, programs
from isthmus_bridge.runtime.debugging import channel
from isthmus_bridge.tasks import calls, results

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["Inner", "Outcome", "run"]

Attempt = tuple[int, int, int]
"""Session, sequence, number."""

_DEBUGGER_POLL_SECONDS = 0.1
"""How exactly the time in a debugger is left out of a timeout."""


class Inner(NamedTuple):
    """An attempt that is to run inside the running one."""

    attempt: Attempt
    function: int
    """0 if the arguments contain the callable."""
    definition: calls.Payload | None
    arguments: calls.Payload
    values: Sequence[calls.Payload]
    result_codec: int
    mode: int
    timeout: float
    """In seconds, like `grace`; 0 means no limit."""
    grace: float


class Outcome(NamedTuple):
    """How an inner attempt ended, with the arguments of `_isthmus.finish`."""

    status: int
    reason: int
    detail: str
    parts: tuple[results.Part, ...]
    ran: float
    stopped: BaseException | None
    """Set if a task around this one is being stopped. Raise this exception after reporting the outcome."""
    cpu: float | None = None


class _InnerExecutor(Executor):
    """Runs attempts like the executor of this process, but returns their outcomes."""

    def __init__(self, outer: Executor) -> None:
        # Output, logging and the state of the process are the same.
        vars(self).update(vars(outer))
        programs.watch()
        self._functions = calls.Functions()
        self._outcome: tuple[int, int, str, tuple[results.Part, ...]] | None = None

    def _finish(
        self, status: int, reason: int, detail: str, parts: tuple[results.Part, ...], neutral: bytes = b""
    ) -> None:
        if neutral:
            parts = ((results.VALUE_PART, calls.NEUTRAL, neutral, ()),)
        self._outcome = status, reason, detail, parts

    def run_attempt(self, inner: Inner) -> Outcome:
        """Run an attempt to its end."""
        session, function = inner.attempt[0], inner.function
        if inner.definition is not None:
            self._functions.define(session, function, inner.definition)
        rest = (inner.arguments[0], inner.result_codec, inner.mode, inner.arguments[2], inner.values)
        stopped: BaseException | None = None
        outer_lines, self._log.lines[:] = self._log.lines[:], []
        began, cpu = time.monotonic(), _cpu_time()
        try:
            _isthmus.begin_section()
            with self._state.set_aside(), output.Section() as section:
                try:
                    # The context variables of the waiting task do not concern this one.
                    contextvars.Context().run(self._call, CALL, session, function, inner.arguments[1], rest)
                except BaseException as error:
                    if isinstance(error, cancellation.TaskCancelled) and error.attempt != inner.attempt:
                        stopped = error
                    programs.end(inner.attempt, was_stopped=isinstance(error, cancellation.TaskCancelled))
                    self._fail(error)
                self._flush()
        finally:
            _isthmus.end_section()
            programs.end(inner.attempt, was_stopped=False)
            self._log.lines[:] = outer_lines
        assert self._outcome is not None, "every way out of a call has an outcome"
        status, reason, detail, parts = self._outcome
        self._outcome = None
        ran, cpu = time.monotonic() - began, _cpu_time() - cpu
        return Outcome(status, reason, detail, (*parts, *section.parts), ran, stopped, cpu)


def _cpu_time() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


_executor: _InnerExecutor | None = None
"""Kept while attempts run inside others, so that a recursion loads its function only once."""


def run(inner: Inner) -> Outcome:
    """Run an attempt on top of the calling one, in the main thread."""
    global _executor  # noqa: PLW0603 - there is one per process
    executor = _executor = _executor or _InnerExecutor(current[0])
    attempts, before = cancellation.inner, len(cancellation.inner)
    asyncio: Any = sys.modules.get("asyncio")
    loop = None if asyncio is None else asyncio._get_running_loop()
    cancel, cancellation.coroutine.cancel = cancellation.coroutine.cancel, None
    end = _limit_time(inner) if inner.timeout else None
    try:
        if loop is not None:
            asyncio._set_running_loop(None)
        attempts.append(inner.attempt)
        return executor.run_attempt(inner)
    finally:
        del attempts[before:]
        if end is not None:
            end()
        if loop is not None:
            asyncio._set_running_loop(loop)
        cancellation.coroutine.cancel = cancel
        if not attempts:
            _executor = None


def _limit_time(inner: Inner) -> Callable[[], None]:
    """Stop the attempt when its time is up. Returns a function that ends this supervision."""
    has_ended = threading.Event()

    def supervise() -> None:
        left = inner.timeout
        while left > 0:
            began = time.monotonic()
            if has_ended.wait(min(left, _DEBUGGER_POLL_SECONDS)):
                return
            if not channel.is_paused():
                left -= time.monotonic() - began
        cancellation.stop_inner(inner.attempt, cancellation.TIMED_OUT)
        if not has_ended.wait(inner.grace):
            # As for every task that does not stop. The waiting task runs again, and this one gets a process
            # of its own.
            os.kill(os.getpid(), signal.SIGKILL)

    threading.Thread(target=supervise, name="isthmus timeout", daemon=True).start()
    return has_ended.set
