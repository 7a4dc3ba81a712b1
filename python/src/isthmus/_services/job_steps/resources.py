"""Finds the files, connections and locks that a job holds without `with`.

Their types are compiled, so they clean up without `__del__`, and the collector need not list them. Thus the
search begins at what the job holds.
"""

from __future__ import annotations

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


def opened(holders: Iterable[object]) -> list[object]:
    """The sockets, managers, closable compiled objects and temporary or locked files that `holders` reach."""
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


def is_manager(kind: type) -> bool:
    """Whether `contextmanager` or `asynccontextmanager` makes instances of it."""
    return kind.__module__ == "contextlib" and kind.__name__.endswith("GeneratorContextManager")


def generator_of(manager: object) -> Any:
    """None while another thread is still making the manager."""
    return getattr(manager, "gen", None)


def is_entered(manager: object) -> bool:
    """Whether its generator has code to run when it is dropped."""
    generator = generator_of(manager)
    frame = getattr(generator, cleanup.FRAMES.get(type(generator), "gi_frame"), None)
    if frame is None or cleanup.is_machinery(frame.f_globals.get("__name__")):
        return False
    return cleanup.has_cleanup(frame)


def description(descriptor: int) -> bytes:
    """The kernel's text has a line for each lock that was taken through this descriptor."""
    with open(f"/proc/self/fdinfo/{descriptor}", "rb", 0) as info:
        return info.read()


def _is_followed(kind: type) -> bool:
    # The tasks and futures of asyncio are compiled, in a module whose name begins with an underscore.
    return not issubclass(kind, _LEAVES) and not cleanup.is_machinery(str(kind.__module__).lstrip("_"))


def _is_globals(one: object) -> bool:
    return type(one) is dict and "__builtins__" in one


def _is_closable(kind: type) -> bool:
    if issubclass(kind, (io.FileIO, socket.socket)) or is_manager(kind):
        return True
    for base in kind.__mro__:
        # A transaction of LMDB has no `close`, and ends when it is dropped.
        close = vars(base).get("close") or vars(base).get("__exit__") or vars(base).get("__aexit__")
        is_compiled = callable(close) and not isinstance(close, FunctionType)
        if is_compiled and str(base.__module__).partition(".")[0] not in sys.stdlib_module_names:
            return True
    return False


def _holds_something(one: Any) -> bool:
    if isinstance(one, socket.socket):
        return one.fileno() >= 0
    if is_manager(type(one)):
        return is_entered(one)
    closed = getattr(one, "closed", False)
    if isinstance(closed, int) and closed:
        return False
    if not isinstance(one, io.FileIO):
        return True
    # Closing an ordinary file loses nothing, and compiled code keeps some out of sight, such as fonts.
    status = os.fstat(one.fileno())
    return not (stat.S_ISREG(status.st_mode) and status.st_nlink) or b"\nlock:" in description(one.fileno())
