"""The orderly end of an executor.

The executor returns from its main program, so Python itself joins threads, runs exit handlers and finalises
objects. This module only tells the worker, and bounds the time.

After the time limit, a thread reports what still runs and interrupts the main thread. Later, `faulthandler`
writes the stacks and exits, which needs no GIL. The worker kills what is left. An interpreter of handles
sends no outcome for its owner task, so the worker concludes that task when the process has exited.
"""

from __future__ import annotations

import _thread
import contextlib
import faulthandler
import gc
import os
import signal
import sys
import threading
import traceback
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final, NoReturn

from isthmus_bridge.base import client_features
from isthmus_bridge.base.limits import EXIT_OVERTIME_SECONDS, EXIT_SECONDS

if TYPE_CHECKING:
    from collections.abc import Callable, MutableMapping

__all__ = [
    "ENDING",
    "SHUTDOWN",
    "after_shutdown",
    "announce",
    "exit_here",
    "join_threads",
    "order_young_objects",
    "tables",
    "timeout",
    "when_announced",
]

ENDING: Final = "planned: ending: "
"""Begins the message of an executor that ends by itself. The worker kills one that says anything else."""
SHUTDOWN: Final = ENDING + "it is not needed any more"

_VARIABLE: Final = "ISTHMUS_EXIT_TIMEOUT"
#: A real-time signal that libraries do not use. An exit handler may need SIGALRM.
_TIMEOUT_SIGNAL: Final = signal.NSIG - 9

tables: Final[list[MutableMapping[Any, Any]]] = []
"""Where the bridge keeps objects of users, which are to be finalised like the globals of a script."""

when_announced: Final[list[Callable[[], None]]] = []
"""These release the threads that wait for further tasks, so that Python does not wait for those in vain."""


class ExitTimeout(BaseException):
    """Interrupts the wait for a thread, or an exit handler, as Ctrl-C would. The other steps still run."""


def timeout() -> int:
    """The seconds for threads and exit handlers. A worker does not start with a value that is no number."""
    text = os.environ.get(_VARIABLE, "")
    return int(text) if text.isdecimal() else EXIT_SECONDS


# An actor may change its environment, but the worker goes by its own.
_SECONDS: Final = timeout()


def after_shutdown(*, is_replaced: bool) -> str:
    """The words for `announce`. A replaced executor first waits for the tasks that it has submitted."""
    while is_replaced and client_features.when_replaced:
        client_features.when_replaced.pop()()
    return SHUTDOWN


def announce(words: str) -> None:
    """Tell the worker that this process ends now. Must be called on the main thread."""
    import _isthmus

    # The worker answers by stopping what it takes to be running, which must not interrupt the end.
    signal.signal(_isthmus.STOP_SIGNAL, lambda *_: None)
    _isthmus.failed(words)
    client_features.executor_ends.set()
    for release in when_announced:
        release()
    _hand_over()
    _interrupt_later(_isthmus.failed, threading.Event())
    # This needs no GIL, and so also names compiled code or a `__del__` that does not return.
    with contextlib.suppress(RuntimeError):
        faulthandler.dump_traceback_later(_SECONDS + min(_SECONDS, EXIT_OVERTIME_SECONDS), file=2, exit=True)


def join_threads() -> None:
    """The first step of Python's exit, for a task whose outcome follows it. Its output tells of a timeout."""
    joined = threading.Event()
    _interrupt_later(lambda words: sys.stderr.write(f"isthmus: {words}"), joined)
    try:
        with contextlib.suppress(ExitTimeout):
            threading._shutdown()  # type: ignore[attr-defined]
    finally:
        joined.set()


def exit_here(words: str) -> NoReturn:
    """End the process from inside a call that cannot return. The local variables are not finalised."""
    if threading.current_thread() is not threading.main_thread():
        import atexit

        # Only the main thread can finalise Python, and it waits for this one.
        atexit._run_exitfuncs()
        os._exit(0)
    announce(words)
    # The list below keeps the module that would do this.
    gc.unfreeze()
    import ctypes

    # The frames keep globals alive. Python wipes those only of modules that are alive too, the newest first.
    sys.modules["__main__"] = sys.modules.pop("__main__")
    modules = list(sys.modules.values())
    ctypes.pythonapi.Py_Exit(0)
    raise AssertionError(modules)


def order_young_objects() -> None:
    """Call this before objects are dropped that may be in a cycle, as Python does before it drops modules.

    The collector finalises in the order of its list, where a new raw file is ahead of its buffer, whose data
    is then lost. A collection puts each surviving object behind one that refers to it.
    """
    gc.collect(1)


class _Thaw:
    """Gives the frozen objects back to the collector, since their cycles may hold a task's open files.

    Python drops this after its first collection at exit, which would visit all of them and free none.
    """

    __del__ = staticmethod(gc.unfreeze)


def _hand_over() -> None:
    """Move the objects to a module that nothing refers to.

    Python drops such modules first. Some of the bridge stay until others are wiped, which a `__del__` needs.
    """
    holder = sys.modules[f"{__name__}.objects"] = ModuleType("objects")
    vars(holder)["values"] = [list(table.values()) for table in tables]
    vars(holder)["thaw"] = _Thaw()
    for table in tables:
        table.clear()


def _interrupt_later(tell: Callable[[str], object], done: threading.Event) -> None:
    """When the time is over, tell what still runs, and raise `ExitTimeout` in the main thread."""

    def interrupt(*_: object) -> NoReturn:
        raise ExitTimeout

    def watch(main: int) -> None:
        if not done.wait(_SECONDS):
            tell(_what_is_left())
            signal.pthread_kill(main, _TIMEOUT_SIGNAL)

    signal.signal(_TIMEOUT_SIGNAL, interrupt)
    # Without a thread to spare, the worker kills this process in the end.
    with contextlib.suppress(RuntimeError):
        _thread.start_new_thread(watch, (threading.get_ident(),))


def _what_is_left() -> str:
    lines = [f"this was still running after {_SECONDS} s ({_VARIABLE}), and was cut off:\n"]
    frames, main = sys._current_frames(), threading.main_thread()
    for thread in threading.enumerate():
        if thread.daemon or (frame := frames.get(thread.ident or 0)) is None:
            continue
        stack = [one for one in traceback.extract_stack(frame) if not _is_plumbing(one.filename)]
        if stack or not (thread is main or thread.name.startswith("isthmus")):
            lines.append("an exit handler\n" if thread is main else f"the thread {thread.name!r}\n")
            lines += traceback.format_list(stack)
    if len(lines) == 1:
        lines.append("an exit handler in compiled code\n")
    return "".join(lines)


def _is_plumbing(file: str) -> bool:
    return file == threading.__file__ or "/isthmus_bridge/" in file or file.endswith("/futures/thread.py")
