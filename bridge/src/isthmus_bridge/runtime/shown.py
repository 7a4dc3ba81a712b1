"""Output that the worker copies to its own standard error.

It does so for memory files with the sticky bit (docs/internals/wire-protocol.md, "The executor's socket").
"""

from __future__ import annotations

import contextlib
import os
import stat
from typing import Final

__all__ = ["ask", "is_shown", "write", "write_failure"]

_CONSOLE: Final = 5
"""Under `--show-output`, the descriptor for what does not pass through standard output or standard error."""
_HAS_CONSOLE: Final = os.environ.get("ISTHMUS_SHOW_OUTPUT") == "1"


def is_shown(descriptor: int) -> bool:
    """Whether the worker copies this file. A task may have closed or replaced the descriptor."""
    try:
        mode = os.fstat(descriptor).st_mode
    except OSError:
        return False
    return stat.S_ISREG(mode) and bool(mode & stat.S_ISVTX)


def ask() -> None:
    """Let the worker show what this executor writes from now on."""
    for descriptor in (1, 2):
        found = os.fstat(descriptor)
        if stat.S_ISREG(found.st_mode) and not found.st_nlink:
            os.fchmod(descriptor, stat.S_IMODE(found.st_mode) | stat.S_ISVTX)


def write(text: str) -> None:
    """Show a text under `--show-output`."""
    if _HAS_CONSOLE and is_shown(_CONSOLE):
        os.write(_CONSOLE, text.encode("utf-8", "backslashreplace"))


def write_failure(error: BaseException) -> None:
    """Show the traceback of a task under `--show-output`."""
    if _HAS_CONSOLE:
        # The exception's own code may fail, and the task still needs its outcome.
        with contextlib.suppress(Exception):
            import traceback

            write("".join(traceback.format_exception(error)))
