"""Finds the files, connections and locks that a job holds without `with`.

Their types are compiled, so they clean up without `__del__`, and the collector need not list them. Thus the
search begins at what the job holds.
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
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from . import cleanup

#: These hold nothing, or only what lasts as long as the process.
_LEAVES: Final = (str, bytes, int, float, type(None), type, ModuleType, CodeType)
#: `Py_TPFLAGS_HAVE_GC`: the collector lists the instances of such a type.
_COLLECTED: Final = 1 << 14


def opened(holders: Iterable[object]) -> list[object]:
    """The sockets, compiled objects with `close`, and temporary or locked files to which `holders` lead."""
    found: list[object] = []
    seen: set[int] = set()
    level = list(holders)
    while level:
        followed = set(filter(_is_followed, set(map(type, level))))
        closable = set(filter(_is_closable, followed))
        new = {id(one): one for one in level if type(one) in followed and id(one) not in seen}
        seen.update(new)
        found += [one for one in new.values() if type(one) in closable and _holds_something(one)]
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
            is_locked = b" WRITE " in _description(int(number))
            # The segments of large values have locks too.
            if is_locked and not (path := os.readlink(f"/proc/self/fd/{number}")).startswith("/memfd:"):
                return path
    return None


def unlisted_cursor() -> str | None:
    """The name of a database driver's cursor that no search finds while only a loop has it, as in pyodbc."""
    for module in list(sys.modules.values()):
        if type(module) is not ModuleType or "apilevel" not in vars(module):
            continue
        for kind in list(vars(module).values()):
            if isinstance(kind, type) and not kind.__flags__ & _COLLECTED and hasattr(kind, "__next__"):
                return f"{kind.__module__}.{kind.__qualname__}"
    return None


def _description(descriptor: int) -> bytes:
    """The kernel's text has a line for each lock that was taken through this descriptor."""
    with open(f"/proc/self/fdinfo/{descriptor}", "rb", 0) as info:
        return info.read()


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


def _holds_something(one: Any) -> bool:
    if isinstance(one, socket.socket):
        return one.fileno() >= 0
    closed = getattr(one, "closed", False)
    if isinstance(closed, int) and closed:
        return False
    if not isinstance(one, io.FileIO):
        return True
    # Closing an ordinary file loses nothing, and compiled code keeps some out of sight, such as fonts.
    status = os.fstat(one.fileno())
    return not (stat.S_ISREG(status.st_mode) and status.st_nlink) or b"\nlock:" in _description(one.fileno())
