"""Describes what a running task is doing, from another thread.

This opens no file and imports nothing: each release of the GIL could take as long as the task's next call of
compiled code.
"""

from __future__ import annotations

import os
import sys
import threading
from typing import TYPE_CHECKING, Any

import _isthmus
from isthmus_bridge.runtime import guests
from isthmus_bridge.runtime.debugging.frames import awaited, coroutines_of, formatted, outermost_first

if TYPE_CHECKING:
    from types import FrameType


def describe(attempt: guests.Attempt) -> str:
    """The stack of an attempt; for an actor, those of its running calls."""
    threads = sys._current_frames()
    concurrent = list((guests.host.concurrent or {}).values())
    if own := [guest for guest in concurrent if guest.attempt == attempt]:
        return formatted([("Stack", frames_of(own[0]))]) or "The task is beginning or ending."
    running, is_host = _isthmus.running(), attempt == guests.host.attempt
    if is_host and concurrent:
        return formatted([(_call(guest.attempt), frames_of(guest)) for guest in concurrent])
    main = _callers(threads.get(threading.main_thread().ident or 0))
    if running is None and not is_host:
        return (
            formatted([("The task has not begun. Its executor is here", main)]) or "The task has not begun."
        )
    if running != attempt and not is_host:
        return "The task waits there for its executor, or has just ended."
    is_constructed = guests.host.is_serial or guests.host.concurrent is not None
    is_idle = is_host and is_constructed and running in (None, attempt)
    stacks = [] if is_idle else [("Stack" if running in (None, attempt) else _call(running), main)]
    lack = (
        "The actor runs no call now."
        if is_idle
        else "The task is in compiled code, or is beginning or ending."
    )
    if "ISTHMUS_DRIVER_NOTES" in os.environ and not formatted(stacks):
        # This driver may be waiting for a script. Then no thread competes for the GIL.
        from isthmus_bridge.runtime.debugging import scripts

        if text := scripts.describe():
            lack = f"{lack}\n{text}" if is_idle else text
    others = [
        (f"Another thread of its process, {thread.name}", _callers(threads.get(thread.ident or 0)))
        for thread in threading.enumerate()
        if thread is not threading.main_thread() and not thread.name.startswith("isthmus")
    ]
    return f"{formatted(stacks) or lack}\n{formatted([*coroutines_of(main), *others])}".rstrip()


def frames_of(guest: guests.Guest) -> list[FrameType]:
    """The frames of a task that runs in a thread or as a coroutine, the outermost first."""
    runner, threads = guest.runner, sys._current_frames()
    if runner is None or isinstance(runner, int):
        return _callers(threads.get(runner or 0))
    coroutine = runner.get_coro()
    main = _callers(threads.get(threading.main_thread().ident or 0))
    return main[main.index(coroutine.cr_frame) :] if coroutine.cr_frame in main else awaited(coroutine)


def waiting_coroutines(frame: FrameType | None) -> str:
    """The stacks of the coroutines of the event loop that this frame runs in, if there is one."""
    return formatted(coroutines_of(_callers(frame)))


def _call(attempt: Any) -> str:
    return f"Its call {attempt[0]:016x}-{attempt[1]}"


def _callers(frame: FrameType | None) -> list[FrameType]:
    """The stack of a thread, from where the bridge has taken it over."""
    frames = outermost_first(frame)
    is_main = bool(frames) and frames[0].f_back is None and frames[0].f_code.co_filename == "<string>"
    return frames[is_main:]
