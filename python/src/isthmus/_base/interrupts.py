"""Defines the effect of an interrupt: Ctrl-C, or the stop button of a notebook, during a wait or a submit.

In a script, an interrupt concerns the program, which may handle it and continue. Its tasks are not cancelled
immediately; those that it was waiting for are cancelled when the program ends.

In a notebook and at a prompt, an interrupt concerns the code that was entered. The tasks that it was waiting
for are cancelled, even if they are running, and so are all other tasks submitted by the same cells (at a
prompt: by the same statements). Tasks of other cells continue. This applies to every blocking function of
this package, and to `submit`.

CPython runs signal handlers only after a call, at the start of a function and at a jump. A handler may raise
an exception, and it may submit and cancel tasks itself. Two rules follow for the code of this package:

- A sequence of steps that must be atomic contains no calls: everything that it needs is prepared first.
- No lock may stay acquired. `with` acquires a lock that is implemented in C without such a moment in between.
  A non-blocking `acquire` is made inside the `try` whose `finally` releases the lock.
"""

from __future__ import annotations

import signal
import sys
import threading
from bisect import bisect_left
from typing import Any


def is_interactive() -> bool:
    """Whether code is entered interactively: in a notebook, in IPython, or at Python's own prompt."""
    return "ps1" in vars(sys)


def is_cancellation(kind: type[BaseException]) -> bool:
    """Whether it is the `CancelledError` of asyncio, which takes long to import."""
    return issubclass(kind, getattr(sys.modules.get("asyncio.exceptions"), "CancelledError", ()))


def is_interrupt(kind: type[BaseException]) -> bool:
    """Whether it interrupts a program. Under `asyncio.run`, Ctrl-C cancels the running task."""
    return issubclass(kind, KeyboardInterrupt) or is_cancellation(kind)


class TasksByCell:
    """Records which cell submitted each task of a session."""

    def __init__(self) -> None:
        self._cell: Any = None
        #: For each cell that has submitted tasks, the number of the last task before it.
        self._starts: list[int] = []

    def note(self, last: int) -> None:
        """Called before a task is submitted. `last` is the number of the previous task."""
        # Tasks submitted by other threads are attributed to the cell that was run last.
        if threading.current_thread() is threading.main_thread():
            cell = _cell()
            # If the same statement is entered again, its code object is equal but not identical.
            if cell is not self._cell and (type(cell) is not int or cell != self._cell):
                self._cell = cell
                self._starts.append(last)

    @property
    def number(self) -> int:
        """Identifies the cell that was noted last."""
        return len(self._starts)

    def of(self, sequence: int) -> range:
        """The numbers of all tasks submitted by the same cell as this one.

        The range may extend beyond the last task.
        """
        place = bisect_left(self._starts, sequence)
        if not place:
            # It was submitted by a script that was run before the first cell.
            return range(sequence, sequence + 1)
        end = self._starts[place] + 1 if place < len(self._starts) else sys.maxsize
        return range(self._starts[place - 1] + 1, end)


def _cell() -> Any:
    """The code that is running: IPython's execution count, or the code object of a statement."""
    ipython = sys.modules.get("IPython")
    shell = ipython.get_ipython() if ipython is not None else None
    if shell is not None:
        return shell.execution_count
    outermost = None
    frame = sys._getframe()
    while frame is not None:
        # Entered statements are compiled as modules without a file. The program of the prompt itself may be
        # further out on the stack.
        if frame.f_code.co_name == "<module>" and frame.f_code.co_filename.startswith("<"):
            outermost = frame.f_code
        frame = frame.f_back  # type: ignore[assignment]
    return outermost


def raise_if_from_handler(error: BaseException) -> None:
    """Raise `error` if it comes from a signal handler, because then pickling is not at fault."""
    traced = error.__traceback__
    codes = set()
    while traced is not None:
        codes.add(traced.tb_frame.f_code)
        traced = traced.tb_next
    if any(getattr(signal.getsignal(one), "__code__", None) in codes for one in signal.valid_signals()):
        raise error
