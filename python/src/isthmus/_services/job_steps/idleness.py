"""Says whether anything but the end of a step could let a job go on.

A job gives up its process only if nothing could. Otherwise its other work would stand still for as long as it
waits, and a timeout around the wait would never end.
"""

from __future__ import annotations

import sys
import threading
import weakref
from collections.abc import Collection
from typing import Any, Final

from isthmus_bridge.runtime import guests

#: The timers with which waits for steps look whether they have lasted long enough.
own_timers: Final[weakref.WeakValueDictionary[int, Any]] = weakref.WeakValueDictionary()


def is_thread_of_job() -> bool:
    """Whether an exception in this thread reaches the function of the job."""
    thread, guest = threading.current_thread(), guests.running()
    return thread is threading.main_thread() or (guest is not None and guest.runner == thread.ident)


def busy_thread(users: Collection[threading.Thread]) -> threading.Thread | None:
    """Another thread that is at work. A daemon counts only if it is among the `users` of steps."""
    own = threading.current_thread(), threading.main_thread()
    others = [one for one in threading.enumerate() if one not in own and (not one.daemon or one in users)]
    frames = sys._current_frames() if others else {}
    for thread in others:
        frame = frames.get(thread.ident or 0)
        # Earlier tasks leave the idle threads of pools behind.
        place = frame and (frame.f_globals.get("__name__"), frame.f_code.co_name)
        # A pool of processes has a thread with this attribute, also in joblib.
        has_no_work = getattr(thread, "pending_work_items", None) == {}
        if place != ("concurrent.futures.thread", "_worker") and not has_no_work:
            return thread
    return None


def has_other_tasks(loop: Any) -> bool:
    """Whether the running asyncio task is not the only one."""
    import asyncio

    return len(asyncio.all_tasks(loop)) > 1


def is_loop_busy(loop: Any) -> bool:
    """Whether an event loop waits for a timer or a socket. asyncio has no public way to ask."""
    inner = getattr(loop, "__dict__", {})
    if "_scheduled" not in inner or "_selector" not in inner:
        return True
    has_timers = any(not one.cancelled() and id(one) not in own_timers for one in inner["_scheduled"])
    # Each loop has one socket with which other threads wake it.
    return has_timers or len(inner["_selector"].get_map()) > 1
