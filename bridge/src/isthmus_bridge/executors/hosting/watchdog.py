"""Notices a coroutine that blocks the event loop of a host, without any cost for those that do not.

A thread looks from time to time which callback the loop is running. If it is the same one for long, its task
gets a warning that names the place.
"""

from __future__ import annotations

import asyncio
import os
import sys
import threading
import time
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import OUTPUT_BYTES_PER_TASK_MAX
from isthmus_bridge.executors.hosting.limits import LOOP_BLOCKED_SECONDS, LOOP_LOOK_SECONDS, WARNINGS_KEPT_MAX
from isthmus_bridge.runtime import guests
from isthmus_bridge.runtime.debugging import channel

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

__all__ = ["watchdog"]

_RUNS_CALLBACK = asyncio.Handle._run.__code__
_BRIDGE = os.path.dirname(os.path.dirname(os.path.dirname(__file__)))
_LIBRARIES = (os.path.dirname(os.__file__), _BRIDGE, "<frozen")


class _Watchdog:
    """One thread for all hosts of the process, which sleeps between them."""

    def __init__(self) -> None:
        self._when_blocked: Callable[[guests.Guest | None], None] | None = None
        self._warns = False
        self._is_needed = threading.Event()
        self._thread: threading.Thread | None = None
        self._named: set[tuple[int, str]] = set()

    def begin(self, when_blocked: Callable[[guests.Guest | None], None], *, warns: bool) -> None:
        """Watch the main thread. `when_blocked` is called at each look while a callback does not return."""
        self._when_blocked, self._warns = when_blocked, warns
        self._is_needed.set()
        if self._thread is None:
            self._thread = threading.Thread(target=self._watch, name="isthmus watchdog", daemon=True)
            self._thread.start()

    def end(self) -> None:
        """Stop watching."""
        self._is_needed.clear()
        self._when_blocked = None

    def _watch(self) -> None:
        seen: Any = None
        since = 0.0
        while self._is_needed.wait():
            time.sleep(LOOP_LOOK_SECONDS)
            handle, frames = _running_callback()
            when_blocked = self._when_blocked
            if handle is None or handle is not seen or when_blocked is None:
                seen, since = None if when_blocked is None else handle, time.monotonic()
            else:
                guest = handle._context.get(guests.current)
                since = time.monotonic() if channel.is_paused() else since
                if guest is not None and self._warns and time.monotonic() - since >= LOOP_BLOCKED_SECONDS:
                    self._warn(guest, frames)
                when_blocked(guest)
            del handle, frames, when_blocked

    def _warn(self, guest: guests.Guest, frames: list[FrameType]) -> None:
        if guest.warning or guest.has_ended or not frames:
            return
        own = [frame for frame in frames if not frame.f_code.co_filename.startswith(_LIBRARIES)]
        frame = (own or frames)[0]
        place = f"{frame.f_code.co_name} ({frame.f_code.co_filename}:{frame.f_lineno})"
        session, sequence, _ = guest.attempt
        if (session, place) in self._named:
            return
        if len(self._named) >= WARNINGS_KEPT_MAX:
            self._named.clear()
        self._named.add((session, place))
        guest.warning = (
            f"{guests.WARNING}task {session:016x}-{sequence} blocked the event loop for more than "
            f"{LOOP_BLOCKED_SECONDS:g} s in {place}, and all other tasks there had to wait. Await instead, "
            'move the call into asyncio.to_thread, or use mode="thread"'
        )
        guest.write(guests.STDERR, guest.warning + "\n", OUTPUT_BYTES_PER_TASK_MAX)


def _running_callback() -> tuple[Any, list[FrameType]]:
    """The handle that the main thread runs, if any, and the frames inside it, the innermost first."""
    frames: list[FrameType] = []
    frame = sys._current_frames().get(threading.main_thread().ident or 0)
    while frame is not None:
        if frame.f_code is _RUNS_CALLBACK:
            return frame.f_locals.get("self"), frames
        frames.append(frame)
        frame = frame.f_back
    return None, []


watchdog = _Watchdog()
