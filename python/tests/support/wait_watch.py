"""Detects when the main thread of a program waits in the client, so that a test can interrupt this wait."""

from __future__ import annotations

import sys
import threading
import time
import traceback
from collections.abc import Callable

#: Elsewhere in the client, for example in an import on first use, the wait has not begun.
_BLOCKING = {("threading", "wait"), ("isthmus._session.threads.lead", "wait_for")}


def when_waiting(say: Callable[[], object], function: str = "") -> None:
    """Call `say` in a thread as soon as the main thread waits in the client, or is in `function`."""
    threading.Thread(target=_watch, args=(say, function), daemon=True).start()


def _watch(say: Callable[[], object], function: str) -> None:
    while not _is_waiting(function):
        time.sleep(0.01)
    say()


def _is_waiting(function: str) -> bool:
    innermost = sys._current_frames()[threading.main_thread().ident]
    stack = {
        (frame.f_globals.get("__name__", ""), frame.f_code.co_name)
        for frame, _ in traceback.walk_stack(innermost)
    }
    of_client = {name for module, name in stack if module.startswith("isthmus.")}
    return function in of_client if function else bool(of_client and stack & _BLOCKING)
