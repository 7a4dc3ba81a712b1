"""Describes what a running task is doing, from another thread.

This opens no file and imports nothing: each release of the GIL could take as long as the task's next call of
compiled code.
"""

from __future__ import annotations

import gc
import os
import sys
import threading
from typing import TYPE_CHECKING, Any, Final

import _isthmus
from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    from types import FrameType

_BRIDGE: Final = os.path.dirname(os.path.dirname(__file__)) + os.sep
#: A reader wants both ends of a deep recursion, and a sample of thousands of coroutines.
_FRAMES_MAX, _STACKS_MAX = 100, 20


def describe(attempt: guests.Attempt) -> str:
    """The stack of an attempt; for an actor, those of its running calls."""
    threads = sys._current_frames()
    concurrent = list((guests.host.concurrent or {}).values())
    if own := [guest for guest in concurrent if guest.attempt == attempt]:
        return _formatted([("Stack", frames_of(own[0]))]) or "The task is beginning or ending."
    running, is_host = _isthmus.running(), attempt == guests.host.attempt
    if is_host and concurrent:
        return _formatted([(_call(guest.attempt), frames_of(guest)) for guest in concurrent])
    main = _callers(threads.get(threading.main_thread().ident or 0))
    if running is None and not is_host:
        return (
            _formatted([("The task has not begun. Its executor is here", main)]) or "The task has not begun."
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
    others = [
        (f"Another thread of its process, {thread.name}", _callers(threads.get(thread.ident or 0)))
        for thread in threading.enumerate()
        if thread is not threading.main_thread() and not thread.name.startswith("isthmus")
    ]
    return f"{_formatted(stacks) or lack}\n{_formatted([*_waiting_coroutines(main), *others])}".rstrip()


def frames_of(guest: guests.Guest) -> list[FrameType]:
    """The frames of a task that runs in a thread or as a coroutine, the outermost first."""
    runner, threads = guest.runner, sys._current_frames()
    if runner is None or isinstance(runner, int):
        return _callers(threads.get(runner or 0))
    coroutine = runner.get_coro()
    main = _callers(threads.get(threading.main_thread().ident or 0))
    return main[main.index(coroutine.cr_frame) :] if coroutine.cr_frame in main else _awaited(coroutine)


def waiting_coroutines(frame: FrameType | None) -> str:
    """The stacks of the coroutines of the event loop that this frame runs in, if there is one."""
    return _formatted(_waiting_coroutines(_callers(frame)))


def is_of_bridge(frame: FrameType) -> bool:
    """Such frames do not help the user."""
    return frame.f_code.co_filename.startswith(_BRIDGE)


def _call(attempt: Any) -> str:
    return f"Its call {attempt[0]:016x}-{attempt[1]}"


def _callers(frame: FrameType | None) -> list[FrameType]:
    """The stack of a thread, from where the bridge has taken it over."""
    frames = []
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
    frames.reverse()
    is_main = bool(frames) and frames[0].f_code.co_filename == "<string>"
    while frames and frames[0].f_globals is vars(threading):
        del frames[0]
    return frames[is_main:]


def _awaited(awaitable: Any) -> list[FrameType]:
    """The frames of a suspended coroutine, and of what it awaits."""
    frames = []
    while awaitable is not None:
        if type(awaitable).__name__ in ("async_generator_asend", "coroutine_wrapper"):
            # These have no attribute for what they wrap.
            awaitable = gc.get_referents(awaitable)[0]
        kind = next((one for one in ("cr", "gi", "ag") if getattr(awaitable, f"{one}_frame", None)), None)
        if kind is None:
            break
        frames.append(getattr(awaitable, f"{kind}_frame"))
        awaitable = getattr(awaitable, "gi_yieldfrom" if kind == "gi" else f"{kind}_await")
    return frames


def _waiting_coroutines(frames: list[FrameType]) -> list[tuple[str, list[FrameType]]]:
    """The stack of a thread that runs an event loop only shows that loop."""
    for frame in reversed(frames):
        if frame.f_code.co_name == "run_forever" and frame.f_globals.get("__name__") == "asyncio.base_events":
            tasks = sys.modules["asyncio"].all_tasks(frame.f_locals["self"])
            found = [(f"The asyncio task {task.get_name()}", _awaited(task.get_coro())) for task in tasks]
            return [(title, own) for title, own in found if own and own[0] not in frames]
    return []


def _formatted(stacks: list[tuple[str, list[FrameType]]]) -> str:
    parts: list[str] = []
    for title, frames in stacks[:_STACKS_MAX]:
        lines = [
            f'  File "{frame.f_code.co_filename}", line {frame.f_lineno}, in {frame.f_code.co_name}'
            for frame in frames
            if not is_of_bridge(frame)
        ]
        if len(lines) > _FRAMES_MAX:
            lines[_FRAMES_MAX // 2 : -_FRAMES_MAX // 2] = [
                f"  ... {len(lines) - _FRAMES_MAX} frames left out"
            ]
        if lines:
            parts += f"{title} (most recent call last):", *lines
    if len(stacks) > _STACKS_MAX:
        parts.append(f"... {len(stacks) - _STACKS_MAX} further stacks left out")
    return "\n".join(parts)
