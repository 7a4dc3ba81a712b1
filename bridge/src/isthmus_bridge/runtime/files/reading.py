"""Opens a file only if it is the one that was found, so that no result mixes two versions."""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import tempfile
from collections.abc import Sequence
from typing import IO, Any, Final

from isthmus_bridge.runtime.files import stores, web
from isthmus_bridge.runtime.files.names import is_url, shown
from isthmus_bridge.runtime.files.stores import Stamp

__all__ = ["Copy", "FileNotShared", "digest", "is_fetched_whole", "opened", "stamp_of"]

Copy = tuple[str, Stamp]
"""A real path or a URL, and the stamp that the file had there."""

#: A request grows from the first size to the second, so that a look at a header stays cheap.
_REQUEST_BYTES: Final = 1 << 17, 1 << 23
_CHANGED: Final = "it has changed since it was first read, or is another file here"


class FileNotShared(OSError):
    """This process does not have the file that was planned for, so another one has to read it."""


def stamp_of(status: os.stat_result) -> Stamp:
    """Two machines have the same only if they share the file. Archives and images copy size and time."""
    return status.st_size, status.st_mtime_ns, status.st_ino, status.st_ctime_ns


def _refusal(path: str, cause: object) -> FileNotShared:
    return FileNotShared(
        f"{shown(path)} cannot be read on {os.uname().nodename}: {cause}. Leave the file unchanged while it "
        "is in use, and read it again"
    )


class _Object(io.RawIOBase):
    """One version of the object at a URL."""

    def __init__(self, url: str, stamps: Sequence[Stamp]) -> None:
        self._url, self._stamps, self._size = url, stamps, int(stamps[0][0])
        self._position = self._start = 0
        self._window = b""

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = 0) -> int:
        self._position = max((0, self._position, self._size)[whence] + offset, 0)
        return self._position

    def readinto(self, buffer: Any) -> int:
        if self._position >= self._size:
            return 0
        if not 0 <= self._position - self._start < len(self._window):
            self._fetch(len(buffer))
        part = memoryview(self._window)[self._position - self._start :][: len(buffer)]
        buffer[: len(part)] = part
        self._position += len(part)
        return len(part)

    def _fetch(self, wanted: int) -> None:
        (least, most), start = _REQUEST_BYTES, self._position
        ahead = 4 * len(self._window) if start == self._start + len(self._window) else 0
        end = min(start + max(wanted, least, min(ahead, most)), self._size)
        try:
            found = stores.part(self._url, range(start, end), self._stamps)
        except OSError as error:
            raise _refusal(self._url, error.strerror) from None
        if not found:
            raise _refusal(self._url, _CHANGED)
        self._window, self._start = found, start


def is_fetched_whole(copies: Sequence[Copy]) -> bool:
    """Whether opening the file downloads all of it."""
    return any(stores.is_web(path) and web.is_digest(stamp[1]) for path, stamp in copies)


def _fetched(copies: Sequence[Copy]) -> IO[bytes]:
    url, (size, *_) = copies[0]
    with contextlib.ExitStack() as stack:
        file: IO[bytes] = io.BytesIO()
        if size > web.SMALL_BYTES:
            file = stack.enter_context(tempfile.TemporaryFile())
        try:
            found = stores.download(url, file)
        except OSError as error:
            raise _refusal(url, error.strerror) from None
        if all(found != stamp for _, stamp in copies):
            raise _refusal(url, _CHANGED)
        file.seek(0)
        stack.pop_all()
        return file


def opened(copies: Sequence[Copy]) -> IO[bytes]:
    """The bytes of the copy that this process has. Opening and reading raise `FileNotShared`."""
    if is_fetched_whole(copies):
        return _fetched(copies)
    if is_url(copies[0][0]):
        return io.BufferedReader(_Object(copies[0][0], [stamp for _, stamp in copies]))
    cause = ""
    for path, stamp in copies:
        try:
            now = stamp_of(os.stat(path))
            # chmod changes the last time, and some mounts renumber their files. Stored tasks may lack both.
            if now[:2] == stamp[:2] and (not stamp[2:] or now[2] == stamp[2] or now[3] == stamp[3]):
                return open(path, "rb")
            cause = _CHANGED
        except OSError as error:
            cause = cause or str(error.strerror).lower()
    raise _refusal(copies[0][0], cause)


def digest(copies: Sequence[Copy]) -> str:
    """The SHA-256 of the content."""
    whole = hashlib.sha256()
    with opened(copies) as file:
        while chunk := file.read(_REQUEST_BYTES[1]):
            whole.update(chunk)
    return whole.hexdigest()
