"""Keeps shipped files on this machine: one folder for each content, shared by all executors of a user.

Changes are made under a lock on the root. An executor holds a shared lock on each folder that it uses, and
the system releases it however the executor ends. Before a folder is used, its files are compared with what
the client has sent, which mends what a crash or a cleaner of temporary files has left.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import stat
import time
from typing import TYPE_CHECKING, Final

from isthmus_bridge.shipping.limits import UNUSED_FOLDERS_MAX, UNUSED_SECONDS_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = ["ROOT", "File", "Folder", "digest", "locked_root", "remove_unused"]

File = tuple[bytes, bool]
"""The content, and whether it is executable."""

# Read once, because the environment of a session must not move it.
ROOT: Final = os.path.abspath(
    os.environ.get("ISTHMUS_CODE_DIR")
    or os.path.join(os.environ.get("TMPDIR") or "/tmp", f"isthmus-code-{os.geteuid()}")
)
_PREFIX: Final = "code-"


@contextlib.contextmanager
def locked_root() -> Iterator[None]:
    """Make the root if it is missing, and lock it. Raises `OSError` if other users could put code there."""
    advice = "start the worker with ISTHMUS_CODE_DIR set to a folder that only its user can write to"
    try:
        os.makedirs(ROOT, 0o700, exist_ok=True)
        descriptor = os.open(ROOT, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except OSError as error:
        raise OSError(f"{ROOT} cannot be used for the code of clients ({error.strerror}): {advice}") from None
    try:
        found = os.fstat(descriptor)
        if found.st_uid != os.geteuid() or found.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise PermissionError(
                f"other users can change {ROOT}, which is for the code of clients: {advice}"
            )
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def digest(files: Mapping[str, File]) -> str:
    """Identifies these files. Raises `ValueError` for a name that would leave their folder."""
    import hashlib

    whole = hashlib.sha256()
    for name, (content, is_executable) in sorted(files.items()):
        if "\0" in name or not {"", ".", ".."}.isdisjoint(name.split("/")):
            raise ValueError(f"{name!r} is not a name inside the folder of the code")
        whole.update(b"%s\0%d %d\0" % (os.fsencode(name), is_executable, len(content)))
        whole.update(content)
    return whole.hexdigest()[:32]


class Folder:
    """A folder with the given files, which stays until `release`."""

    def __init__(self, files_digest: str, files: Mapping[str, File]) -> None:
        self.path = os.path.join(ROOT, _PREFIX + files_digest)
        with locked_root():
            is_new = not os.path.isdir(self.path)
            os.makedirs(self.path, 0o700, exist_ok=True)
            self._descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
            try:
                fcntl.flock(self._descriptor, fcntl.LOCK_SH)
                os.utime(self.path)
                if is_new:
                    remove_unused()
                for name, file in files.items():
                    self._provide(os.path.join(self.path, name), *file)
            except BaseException:
                self.release()
                raise

    def release(self) -> None:
        """This process does not need the folder any more."""
        # A task may have closed all descriptors.
        with contextlib.suppress(OSError):
            os.close(self._descriptor)

    def _provide(self, path: str, content: bytes, is_executable: bool) -> None:
        with contextlib.suppress(OSError), open(path, "rb") as present:
            if present.read(len(content) + 1) == content:
                return
        os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
        partial = os.path.join(self.path, "partial")
        with contextlib.suppress(FileNotFoundError):
            os.remove(partial)
        with open(partial, "xb") as file:
            # Read-only, because the tasks of other clients with the same content use them too.
            os.fchmod(file.fileno(), 0o500 if is_executable else 0o400)
            file.write(content)
        os.replace(partial, path)


def remove_unused() -> None:
    """Remove what is too old or too much. The caller has locked the root."""
    oldest, kept = time.time() - UNUSED_SECONDS_MAX, 0
    with os.scandir(ROOT) as listing:
        entries = [entry for entry in listing if entry.name.startswith((_PREFIX, "restart-"))]
    for entry in sorted(entries, key=_changed, reverse=True):
        is_old = _changed(entry) < oldest
        # What cannot be removed now, or is in use, is tried again the next time.
        with contextlib.suppress(OSError):
            if entry.name.startswith(_PREFIX):
                _raise_if_used(entry.path)
                kept += 1
                if is_old or kept > UNUSED_FOLDERS_MAX:
                    import shutil

                    shutil.rmtree(entry.path)
            elif is_old:
                os.remove(entry.path)


def _changed(entry: os.DirEntry[str]) -> float:
    try:
        return entry.stat(follow_symlinks=False).st_mtime
    except OSError:
        return 0.0


def _raise_if_used(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    finally:
        os.close(descriptor)
