"""Results in a directory, one file each. docs/internals/state-formats.md has the format."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import io
import os
import stat
import struct
import zlib
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final

from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.tasks.cached.entries import Entry
from isthmus_bridge.tasks.cached.leases import Lease

__all__ = ["Directory", "clear", "decoded", "encoded", "opened", "substitute"]

_MAGIC: Final = b"ISTHMUSR"
_VERSION: Final = 2
#: Magic, version, checksum of all that follows.
_HEAD: Final = struct.Struct("<8sII")
#: Key, flags, number of parts.
_FACTS: Final = struct.Struct("<32sII")
_NAMES_CLASSES: Final = 1
#: Begins the last part, whose rest is the fingerprint. Version 1 has no such part.
_TIME: Final = struct.Struct("<d")
#: How often a coroutine tries a lock again. An event loop cannot wait for one.
_LOCK_POLL_SECONDS: Final = 0.05
#: A path that fails like this may be right on the client's machine. Other errors are mistakes, or pass.
_FORBIDDEN: Final = frozenset({errno.EACCES, errno.EPERM, errno.EROFS})


class Directory:
    """The results of one function in a directory of this machine, which is created if it is missing."""

    def __init__(self, path: str, group: str = "") -> None:
        self._path = path
        self._start = f"{path}/{group}." if group else f"{path}/"

    def _file(self, key: str) -> str:
        return f"{self._start}{key}.result"

    def _mode(self) -> int:
        """The mode for new files. Raises `PermissionError` if anybody could have put code there."""
        found = os.stat(self._path)
        is_shared = found.st_mode & stat.S_IWGRP and found.st_gid in {os.getegid(), *os.getgroups()}
        if found.st_mode & stat.S_IWOTH or not (found.st_uid in {0, os.geteuid()} or is_shared):
            raise PermissionError(
                f"the cache directory {self._path} can be written by other users, and loading a result can "
                "run code. Choose a directory of your own, or use `chmod o-w`"
            )
        return 0o660 if is_shared and found.st_mode & stat.S_ISGID else 0o600

    def open(self) -> None:
        """Raises `OSError` if the directory cannot be used at all."""
        try:
            os.makedirs(self._path, 0o700, exist_ok=True)
        except OSError as error:
            words = f"the cache directory cannot be created on {os.uname().nodename}: {error.strerror}"
            words += ". Choose a path of the workers, a URL, or cache=True"
            raise OSError(error.errno, words, self._path) from None
        self._mode()

    def get(self, key: str) -> Entry | None:
        """The stored result; None if its file is missing, damaged, or of an unknown version."""
        try:
            descriptor = os.open(self._file(key), os.O_RDONLY | os.O_NONBLOCK)
        except OSError:
            return None
        try:
            found = os.fstat(descriptor)
            with _reader(descriptor, found.st_size) as file:
                return decoded(file, found.st_size, key, found.st_mtime)
        except OSError:
            return None
        finally:
            os.close(descriptor)

    def get_older(self, key: str) -> Entry | None:
        """A result of version 1. It does not say whose it is, so `clear` could only leave a mark."""
        return None if os.path.exists(f"{self._start}cleared") else Directory(self._path).get(key)

    def drop_older(self, key: str) -> None:
        """Remove a result of version 1, which would otherwise be taken for that of edited code too."""
        _remove(f"{self._path}/{key}.result")

    def clear(self) -> int:
        """Revoke the leases, remove the results, and return their number."""
        if not os.path.lexists(self._path):
            return 0
        if any(name.partition(".")[2] == "result" for name in os.listdir(self._path)):
            os.close(self._create(f"{self._start}cleared", 0))
        # The drafts go first, because each may become a result until it is removed.
        self._remove_all(".draft")
        return self._remove_all(".result")

    def _remove_all(self, ending: str) -> int:
        count = 0
        for path in (f"{self._path}/{name}" for name in os.listdir(self._path)):
            if path.startswith(self._start) and path.endswith(ending):
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
                    count += 1
        return count

    def put(self, key: str, entry: Entry) -> None:
        """Store a result that is already known."""
        with contextlib.closing(_Draft(self)) as draft:
            draft.fill(key, entry)

    def lease(self, key: str, *, refreshes: bool) -> Lease:  # noqa: ARG002
        """Take the right to store a result. It and its use raise `OSError`."""
        return _Draft(self)

    def _create(self, path: str, flags: int) -> int:
        self.open()
        return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | flags, self._mode())

    @contextlib.contextmanager
    def locked(self, key: str) -> Iterator[None]:
        """Wait until no other process computes this result. Without locks, both only do the same work."""
        path = f"{self._path}/{key}.lock"
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(OSError):
                while not self._lock(path, stack):
                    stack.close()
            yield

    @contextlib.asynccontextmanager
    async def locked_async(self, key: str) -> AsyncIterator[None]:
        """Like `locked`, without blocking the event loop."""
        import asyncio

        with contextlib.ExitStack() as stack:
            with contextlib.suppress(OSError):
                while not self._lock(f"{self._path}/{key}.lock", stack, fcntl.LOCK_NB):
                    stack.close()
                    await asyncio.sleep(_LOCK_POLL_SECONDS)
            yield

    def _lock(self, path: str, stack: contextlib.ExitStack, flags: int = 0) -> bool:
        descriptor = self._create(path, 0)
        stack.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | flags)
        except BlockingIOError:
            return False
        # Closing is not enough if the task has forked.
        stack.callback(fcntl.flock, descriptor, fcntl.LOCK_UN)
        if not os.fstat(descriptor).st_nlink:
            # The previous holder has removed it.
            return False
        stack.callback(_remove, path)
        return True


class _Draft:
    """The empty file that becomes a result. It is a lease, because a removed file cannot be renamed."""

    def __init__(self, directory: Directory) -> None:
        self._directory = directory
        self._path = f"{directory._start}{os.urandom(8).hex()}.draft"
        os.close(directory._create(self._path, os.O_EXCL))

    def fill(self, key: str, entry: Entry) -> bool:
        """The file is not synced: after a loss of power, the checksum makes it a miss."""
        try:
            # The directory may have been opened to others during the call.
            self._directory._mode()
            with open(os.open(self._path, os.O_WRONLY | os.O_NOFOLLOW), "wb") as file:
                file.writelines(encoded(key, entry))
            os.replace(self._path, self._directory._file(key))
        except FileNotFoundError:
            return False
        return True

    def close(self) -> None:
        _remove(self._path)


def substitute(path: str) -> str:
    """Where this machine keeps the results of a directory that it may not create."""
    caches = os.environ.get("XDG_CACHE_HOME", "")
    caches = caches if os.path.isabs(caches) else os.path.expanduser("~/.cache")
    return f"{caches}/isthmus/results{os.path.abspath(path)}"


def opened(path: str, group: str) -> tuple[Directory, str]:
    """The directory, or its substitute with the words that tell the user. Raises `OSError`."""
    try:
        (store := Directory(path, group)).open()
    except OSError as error:
        if error.errno not in _FORBIDDEN:
            raise
        host, other, cause = os.uname().nodename, substitute(path), os.strerror(error.errno or 0)
        try:
            # The folders between the two get the usual mode, so the top one keeps other users out.
            Directory(substitute("/")).open()
            (store := Directory(other, group)).open()
        except OSError as second:
            words = f"{error.strerror}, or set the worker's XDG_CACHE_HOME: {other} cannot be used either"
            raise OSError(error.errno, words, path) from second
        return store, f"{host} cannot create {path} ({cause}), and keeps these results in its {other}"
    return store, ""


def encoded(key: str, entry: Entry) -> list[Any]:
    """The parts of a file."""
    parts = [entry.data, *entry.buffers, _TIME.pack(entry.stored_at) + entry.fingerprint]
    facts = _FACTS.pack(bytes.fromhex(key), 0 if entry.is_plain else _NAMES_CLASSES, len(parts))
    parts = [facts, struct.pack(f"<{len(parts)}Q", *map(len, parts)), *parts]
    return [_HEAD.pack(_MAGIC, _VERSION, _checksum(parts)), *parts]


def decoded(file: io.BufferedIOBase, size: int, key: str, modified: float) -> Entry | None:
    """The result in a file; None if that is damaged, or of an unknown version."""
    try:
        magic, version, checksum = _HEAD.unpack(file.read(_HEAD.size))
        facts = file.read(_FACTS.size)
        named, flags, count = _FACTS.unpack(facts)
        is_known = (magic, named.hex()) == (_MAGIC, key) and version in {1, _VERSION}
        if not is_known or not version <= count < size / 8:
            return None
        table = file.read(8 * count)
        sizes = struct.unpack(f"<{count}Q", table)
    except struct.error:
        return None
    if _HEAD.size + _FACTS.size + len(table) + sum(sizes) != size:
        return None
    data, buffers = file.read(sizes[0]), [bytearray(one) for one in sizes[1:]]
    for buffer in buffers:
        file.readinto(buffer)
    if _checksum([facts, table, data, *buffers]) != checksum:
        return None
    last = bytes(buffers.pop()) if version > 1 else _TIME.pack(modified)
    if len(last) < _TIME.size:
        return None
    return Entry(data, buffers, not flags & _NAMES_CLASSES, _TIME.unpack_from(last)[0], last[_TIME.size :])


def clear(path: str, group: str) -> int:
    """The task of `clear_cached`."""
    return sum(Directory(one, group).clear() for one in (path, substitute(path)))


def _reader(descriptor: int, size: int) -> io.BufferedIOBase:
    # A file object makes several system calls, which take longer than the rest of a small hit.
    if size < INLINE_BYTES_MAX:
        return io.BytesIO(os.read(descriptor, size))
    return open(descriptor, "rb", closefd=False)


def _remove(path: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(path)


def _checksum(parts: list[Any]) -> int:
    checksum = 0
    for part in parts:
        checksum = zlib.crc32(part, checksum)
    return checksum
