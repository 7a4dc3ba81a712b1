"""Finds out whether another cached call on this machine has written the same file during this one.

The state of a file is taken when its call ends, so it could be the work of the other call. The calls that use
one file share a journal in the temporary folder, and hold a lock on it. The last one removes it.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import struct
from collections.abc import Iterable
from typing import Final

from isthmus_bridge.base.limits import OUTPUT_JOURNALS_MAX
from isthmus_bridge.runtime.imports import stamp
from isthmus_bridge.tasks.cached.inputs import FILE, state

__all__ = ["Overlaps"]

#: Linux's `struct flock`: type, whence, start, length and process.
_LOCK: Final = struct.Struct("hhqqi4x")
#: Linux's commands for the locks of an open file. A client on a Mac imports this module, and lacks them.
_F_OFD_GETLK: Final = 36
_F_OFD_SETLK: Final = 37
_F_OFD_SETLKW: Final = 38
#: The bytes of a journal that are locked by all its calls, and by those that have opened the file.
_MEMBERS: Final = 0
_WRITERS: Final = 1
#: A line of a journal that equals no state of a file.
_UNKNOWN: Final = "unknown"


class Overlaps:
    """The journals of one call."""

    def __init__(self, began: int) -> None:
        """`began` is by the clock that gives files their times."""
        self._began = began
        self._journals: dict[str, _Journal] = {}
        #: What this object has written, which is no output of the call.
        self.bytes_written = 0

    def mention(self, paths: Iterable[str]) -> None:
        """Compiled code or a child process may write these files. Half of the journals are left to others."""
        for path in paths:
            if len(self._journals) < OUTPUT_JOURNALS_MAX // 2:
                self._journal(path)

    def announce(self, path: str) -> None:
        """The call is about to write this file through Python. It notes what it replaces for the others."""
        journal = self._journal(path)
        if journal is None:
            return
        journal.is_writer = True
        journal.lock(_WRITERS, fcntl.F_RDLCK)
        replaced = ""
        if journal.has_others(_WRITERS):
            now = stamp(path)
            # An older file is not what the last writer has announced, so that one is still to come.
            is_written = now is not None and now[-1] >= os.fstat(journal.descriptor).st_mtime_ns
            replaced = (is_written and state(FILE, path)) or _UNKNOWN
        self.bytes_written += journal.append(replaced)

    def require_none(self) -> None:
        """Raises `OSError` if a file may have another call's content. Call it after taking the states."""
        shared = [path for path, journal in self._journals.items() if self._is_shared(path, journal)]
        if shared:
            raise OSError(
                f"another cached call has written {shared[0]} at the same time. Give each call its own file"
            )

    def close(self) -> None:
        """Leave the journals."""
        while self._journals:
            self._journals.popitem()[1].close()

    def _is_shared(self, path: str, journal: _Journal) -> bool:
        now = stamp(path)
        # An empty file, such as a lock, has nobody's content.
        if now is None or not now[1] or not os.path.isfile(path):
            return False
        if journal.is_writer:
            replaced = journal.lines()
            return bool(replaced) and replaced != {state(FILE, path)}
        if now[-1] < self._began:
            return False
        # In this order, a call that ends meanwhile shows either by its lock or by its line.
        is_shared = journal.has_others(_MEMBERS) or journal.has_grown()
        journal.append(_UNKNOWN)
        return is_shared

    def _journal(self, path: str) -> _Journal | None:
        """None beyond the limit, or without a temporary folder."""
        path = os.path.realpath(path)
        if path not in self._journals and len(self._journals) < OUTPUT_JOURNALS_MAX:
            with contextlib.suppress(OSError):
                self._journals[path] = _Journal(path)
        return self._journals.get(path)


class _Journal:
    """Has a line for each write, with the state that it has replaced while other writers were running.

    Its locks belong to the descriptor, so they also tell apart the calls in one process.
    """

    def __init__(self, path: str) -> None:
        name = hashlib.sha256(os.fsencode(path)).hexdigest()[:32]
        folder = os.path.abspath(os.environ.get("TMPDIR") or "/tmp")
        self._path = f"{folder}/.isthmus-writers-{os.geteuid()}-{name}"
        self.is_writer = False
        while not self._join():
            os.close(self.descriptor)

    def _join(self) -> bool:
        """False if the last of its earlier calls has just removed it."""
        self.descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
        try:
            found = os.fstat(self.descriptor)
            if found.st_uid != os.geteuid() or found.st_nlink > 1:
                raise PermissionError(f"{self._path} belongs to another user")
            self._start = found.st_size
            self.lock(_MEMBERS, fcntl.F_RDLCK, _F_OFD_SETLKW)
            return os.fstat(self.descriptor).st_nlink > 0
        except BaseException:
            os.close(self.descriptor)
            raise

    def lock(self, byte: int, kind: int, command: int = _F_OFD_SETLK) -> int:
        answer = fcntl.fcntl(self.descriptor, command, _LOCK.pack(kind, os.SEEK_SET, byte, 1, 0))
        return int(_LOCK.unpack(answer)[0])

    def has_others(self, byte: int) -> bool:
        return self.lock(byte, fcntl.F_WRLCK, _F_OFD_GETLK) != fcntl.F_UNLCK

    def append(self, line: str) -> int:
        return os.write(self.descriptor, f"{line}\n".encode())

    def has_grown(self) -> bool:
        return os.fstat(self.descriptor).st_size > self._start

    def lines(self) -> set[str]:
        """Those since this call has joined, apart from empty ones."""
        size = os.fstat(self.descriptor).st_size - self._start
        return set(os.pread(self.descriptor, size, self._start).decode().split())

    def close(self) -> None:
        # Closing is not enough if the call has forked.
        self.lock(_WRITERS, fcntl.F_UNLCK)
        self.lock(_MEMBERS, fcntl.F_UNLCK)
        # The lock is refused while other calls need the journal.
        with contextlib.suppress(OSError):
            self.lock(_MEMBERS, fcntl.F_WRLCK)
            if os.fstat(self.descriptor).st_nlink:
                os.unlink(self._path)
        self.lock(_MEMBERS, fcntl.F_UNLCK)
        os.close(self.descriptor)
