"""Fails a task that writes to a worker's copy of its driver's folder, which nobody would ever read."""

from __future__ import annotations

import contextlib
import ctypes
import os
import struct
import sys
from typing import Final

#: `IN_MODIFY`, `IN_CLOSE_WRITE`, `IN_MOVED_TO` and `IN_CREATE`.
_EVENTS: Final = 0x2 | 0x8 | 0x80 | 0x100
#: A `struct inotify_event` ends with the length of the name that follows it.
_HEAD: Final = struct.Struct("12xI")
_CACHE: Final = "__pycache__"


class Copies:
    """Linux reports the writes, also those of compiled code and of child processes."""

    def __init__(self, folders: list[str]) -> None:
        self._events = _watch(folders) if folders else -1

    def check(self) -> None:
        """Raise `PermissionError` if a file was written since the last call."""
        names: list[str] = []
        with contextlib.suppress(BlockingIOError):
            while self._events >= 0:
                names += _names(os.read(self._events, 1 << 16))
        if written := [name for name in names if name and name != _CACHE]:
            raise PermissionError(
                f"a task has written {written[0]} to its worker's copy of the driver's folder, where the "
                "driver does not see it. Return the data, or write it to shared storage or a temporary folder"
            )


def _watch(folders: list[str]) -> int:
    """A descriptor of inotify for these folders and those in them; -1 if the system gives none."""
    events: int = -1
    is_complete = False
    if sys.platform == "linux":
        library = ctypes.CDLL(None)
        events = library.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        inner = (path for top in folders for path, _, _ in os.walk(top) if _CACHE not in path)
        is_complete = all(library.inotify_add_watch(events, os.fsencode(one), _EVENTS) >= 0 for one in inner)
    if not is_complete:
        sys.stderr.write(
            "isthmus: this driver has a worker that cannot watch its copy of the folder with inotify, so "
            "files that tasks write there are lost: write them to shared storage\n"
        )
    return events


def _names(data: bytes) -> list[str]:
    names, place = [], 0
    while place < len(data):
        start = place + _HEAD.size
        place = start + _HEAD.unpack_from(data, place)[0]
        names.append(data[start:place].rstrip(b"\0").decode(errors="replace"))
    return names
