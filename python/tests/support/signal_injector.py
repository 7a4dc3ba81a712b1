"""Run a signal handler at each point of a call where CPython may run one, at one point per call."""

from __future__ import annotations

import _thread
import dis
import signal
import sys
from collections.abc import Callable
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any, Final


class _Signal(int):
    """Raises a signal when `due` is read.

    Reading `due` enters no Python frame. Therefore, the handler does not run in the trace function that reads
    it, but in the traced frame, at the point where a real signal would be handled: after the next call, or at
    the next start of a function or of an iteration of a loop.
    """

    due = property(_thread.interrupt_main)


_SIGNAL: Final = _Signal(signal.SIGUSR1)


class SignalInjector:
    """Runs `handler` during a call, at a different point in each call."""

    def __init__(self, handler: Callable[[FrameType], object]) -> None:
        self._handler = handler
        self._tried: set[tuple[CodeType, int]] = set()
        self._is_due = False
        #: The point at which the last signal was handled, for the message of a failing test.
        self.place = ""

    def __len__(self) -> int:
        return len(self._tried)

    def __call__(self, call: Callable[[], Any]) -> bool:
        """Run `call` and inject one signal. Returns false if no untested point was left."""
        self._is_due = True
        before = signal.signal(signal.SIGUSR1, self._handle)
        traced = sys.gettrace()
        # Keep a reference. Python 3.11 may run a finalizer just before it calls this function, and crashes
        # if `_step` has released the last one there.
        enter = self._enter
        sys.settrace(enter)
        try:
            call()
        finally:
            sys.settrace(traced)
            signal.signal(signal.SIGUSR1, before)
        return not self._is_due

    def _handle(self, _: int, frame: FrameType | None) -> None:
        assert frame is not None
        self.place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        self._handler(frame)

    def _enter(self, frame: FrameType, _: str, __: object) -> Any:
        if frame.f_globals.get("__name__", "").startswith("isthmus"):
            frame.f_trace_lines, frame.f_trace_opcodes = False, True
            return self._step
        return None

    def _step(self, frame: FrameType, event: str, _: object) -> Any:
        place = frame.f_code, frame.f_lasti
        if event != "opcode" or place in self._tried or place[1] not in _places(place[0]):
            return self._step
        self._tried.add(place)
        self._is_due = False
        sys.settrace(None)
        # No other call may follow, because the handler would run after it.
        _SIGNAL.due  # noqa: B018
        return None


@lru_cache(None)
def _places(code: CodeType) -> set[int]:
    """The first instruction, and those at which CPython may run a signal handler."""
    return {0} | {
        step.offset
        for step in dis.get_instructions(code)
        if "CALL" in step.opname or "JUMP" in step.opname or step.opname == "RESUME"
    }
