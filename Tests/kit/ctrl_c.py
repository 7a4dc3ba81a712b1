"""Makes one SIGINT enough for a test.

CPython drops a `KeyboardInterrupt` that is raised in a finalizer or a callback of a weak reference, and a
signal during a garbage collection is handled in just such a place. A user then presses Ctrl-C again. So does
this module, but only in that case: an interrupt that the product catches and drops still fails its test.
"""

from __future__ import annotations

import _thread
import contextlib
import os
import signal
import sys
import time
from collections.abc import Iterator
from types import FrameType

#: A line for a program that a test interrupts.
PREAMBLE = (
    f"import signal, sys; sys.path.append({os.path.dirname(__file__)!r}); "
    "__import__('ctrl_c').install(); sys.path.pop()\n"
)


def install() -> None:
    """From now on, SIGINT raises `KeyboardInterrupt` in the program."""
    report = sys.unraisablehook

    def hook(dropped: sys.UnraisableHookArgs) -> None:
        if dropped.exc_type is KeyboardInterrupt:
            _thread.start_new_thread(_repeat, (_thread.get_ident(), sys._getframe()))
        else:
            report(dropped)

    sys.unraisablehook = hook
    # A shell ignores this signal for its background jobs.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def _repeat(thread: int, hook: FrameType) -> None:
    # Inside the hook, the interrupt would be dropped for good.
    while sys._current_frames()[thread] is hook:
        time.sleep(0.001)
    signal.pthread_kill(thread, signal.SIGINT)


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Like `install`, for a block."""
    hook, handler = sys.unraisablehook, signal.getsignal(signal.SIGINT)
    install()
    try:
        yield
    finally:
        sys.unraisablehook = hook
        signal.signal(signal.SIGINT, handler)
