"""Detects when the main thread of a program waits in the client, so that a test can interrupt this wait."""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable
from types import FrameType


def when_waiting(say: Callable[[], object], function: str = "") -> None:
    """Call `say` in a thread as soon as the main thread is in this function of the client, or in any."""
    threading.Thread(target=_watch, args=(say, function), daemon=True).start()


def _watch(say: Callable[[], object], function: str) -> None:
    main = threading.main_thread().ident
    while not _is_in_client(sys._current_frames().get(main or 0), function):
        time.sleep(0.01)
    say()


def _is_in_client(frame: FrameType | None, function: str) -> bool:
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.startswith("isthmus.") and function in ("", frame.f_code.co_name):
            return True
        frame = frame.f_back
    return False
