"""Turns frames into the text of a stack. It needs no executor, so the script of a driver uses it too."""

from __future__ import annotations

import gc
import os
import sys
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from types import FrameType

_BRIDGE: Final = os.path.dirname(os.path.dirname(os.path.dirname(__file__))) + os.sep
#: A reader wants both ends of a deep recursion, and a sample of thousands of coroutines.
_FRAMES_MAX, _STACKS_MAX = 100, 20


def is_of_bridge(frame: FrameType) -> bool:
    """Such frames do not help the user."""
    return frame.f_code.co_filename.startswith(_BRIDGE)


def outermost_first(frame: FrameType | None) -> list[FrameType]:
    """The stack of a thread, without the frames with which `threading` starts it."""
    frames = []
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
    while frames and frames[-1].f_globals.get("__name__") == "threading":
        frames.pop()
    return frames[::-1]


def awaited(awaitable: Any) -> list[FrameType]:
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


def coroutines_of(frames: list[FrameType]) -> list[tuple[str, list[FrameType]]]:
    """The stack of a thread that runs an event loop only shows that loop."""
    for frame in reversed(frames):
        if frame.f_code.co_name == "run_forever" and frame.f_globals.get("__name__") == "asyncio.base_events":
            tasks = sys.modules["asyncio"].all_tasks(frame.f_locals["self"])
            found = [(f"The asyncio task {task.get_name()}", awaited(task.get_coro())) for task in tasks]
            return [(title, own) for title, own in found if own and own[0] not in frames]
    return []


def formatted(stacks: list[tuple[str, list[FrameType]]]) -> str:
    """The text of these stacks, each with its title. Empty if they have only frames of the bridge."""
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
            parts += [f"{title} (most recent call last):", *lines]
    if len(stacks) > _STACKS_MAX:
        parts.append(f"... {len(stacks) - _STACKS_MAX} further stacks left out")
    return "\n".join(parts)
