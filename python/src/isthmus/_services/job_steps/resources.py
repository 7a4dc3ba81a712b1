"""Finds the files, connections and locks that a job holds without `with`.

Their types are compiled, so they clean up without `__del__`, and the collector need not list them. Thus the
search begins at the variables of the job.
"""

from __future__ import annotations

import contextlib
import gc
import io
import os
import socket
import stat
import sys
from collections.abc import Iterable
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any, Final

from . import cleanup

#: These hold nothing, or only what lasts as long as the process.
_LEAVES: Final = (str, bytes, int, float, type(None), type, ModuleType, CodeType)


def opened(frames: Iterable[FrameType]) -> list[object]:
    """The open files, sockets and compiled objects with `close` to which the variables of `frames` lead."""
    found: list[object] = []
    seen: set[int] = set()
    level = [value for frame in frames for value in cleanup.variables(frame).values()]
    while level:
        followed = set(filter(_is_followed, set(map(type, level))))
        closable = set(filter(_is_closable, followed))
        new = {id(one): one for one in level if type(one) in followed and id(one) not in seen}
        seen.update(new)
        found += [one for one in new.values() if type(one) in closable and _is_open(one)]
        level = gc.get_referents(*(one for one in new.values() if not _is_globals(one)))
    return found


def locked_file() -> str | None:
    """The path of a file on which this process has an exclusive lock, as SQLite has in a transaction.

    If a module keeps the file open, the next task of the process would have the lock together with the job.
    """
    for number in os.listdir("/proc/self/fd"):
        # Another thread may close the descriptor.
        with contextlib.suppress(OSError):
            mode = os.fstat(int(number)).st_mode
            if not (stat.S_ISREG(mode) or stat.S_ISDIR(mode)):
                continue
            with open(f"/proc/self/fdinfo/{number}", "rb", 0) as info:
                is_locked = b" WRITE " in info.read()
            # The segments of large values have locks too.
            if is_locked and not (path := os.readlink(f"/proc/self/fd/{number}")).startswith("/memfd:"):
                return path
    return None


def _is_followed(kind: type) -> bool:
    # The tasks and futures of asyncio are compiled, in a module whose name begins with an underscore.
    return not issubclass(kind, _LEAVES) and not cleanup.is_machinery(str(kind.__module__).lstrip("_"))


def _is_globals(one: object) -> bool:
    return type(one) is dict and "__builtins__" in one


def _is_closable(kind: type) -> bool:
    if issubclass(kind, (io.FileIO, socket.socket)):
        return True
    for base in kind.__mro__:
        close = vars(base).get("close")
        is_compiled = callable(close) and not isinstance(close, FunctionType)
        if is_compiled and str(base.__module__).partition(".")[0] not in sys.stdlib_module_names:
            return True
    return False


def _is_open(one: Any) -> bool:
    if isinstance(one, socket.socket):
        return one.fileno() >= 0
    closed = getattr(one, "closed", False)
    return not (isinstance(closed, int) and closed)
