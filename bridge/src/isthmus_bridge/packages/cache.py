"""Keeps environments on this machine: one folder for each content, shared by all workers of a user.

Whoever uses or builds one has a shared lock on its file `use`, which the system releases however the process
ends. The file `size` is written last and removed first, so a folder without it is only a leftover. The locks
are on files that are open for writing, as NFS demands.

Workers that share a cache folder and an Isthmus installation build each distinct environment only once.
Whenever an environment is requested, the worker removes the oldest unused environments until the folder fits
its size limit and at most 16 unused ones remain. Environments in use are never removed, even above the limit.
If you delete the folder yourself, restart the executors.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from isthmus_bridge.packages.limits import CACHE_GIB_DEFAULT, UNUSED_ENVIRONMENTS_MAX
from isthmus_bridge.packages.plans import PackagesError

__all__ = ["Entry", "root"]

_PREFIX: Final = "environment-v1-"


class Entry:
    """The folder for one content. It is in use until this process ends.

    Each `refresh` has a folder of its own, since the earlier ones may be in use. 0 stands for the newest.
    """

    def __init__(self, digest: str, refresh: int = 0) -> None:
        self._bytes_max = _bytes_max()
        self.folder = root() / (_PREFIX + digest + (f"-{refresh}" if refresh else ""))
        with _locked(self.folder.parent / "lock"):
            if refreshed := list(self.folder.parent.glob(f"{self.folder.name}-*/size")):
                self.folder = max(refreshed, key=os.path.getmtime).parent
            self.environment = self.folder / "venv"
            self.folder.mkdir(exist_ok=True)
            fcntl.flock(os.open(self.folder / "use", os.O_RDWR | os.O_CREAT, 0o600), fcntl.LOCK_SH)
            os.utime(self.folder)

    @property
    def is_complete(self) -> bool:
        """Whether a build has come to its end."""
        return _size(self.folder) is not None and (self.environment / "bin/python").exists()

    @contextlib.contextmanager
    def alone(self, when_waiting: Callable[[], object]) -> Iterator[int]:
        """Exclude other builds, for as long as any process has the descriptor that this gives."""
        with open(self.folder / "build", "ab") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                when_waiting()
                fcntl.flock(lock, fcntl.LOCK_EX)
            yield lock.fileno()

    @contextlib.contextmanager
    def building(self) -> Iterator[Path]:
        """Gives a folder for temporary files. The environment is complete if the block does not raise."""
        scratch = self.folder / "scratch"
        (self.folder / "size").unlink(missing_ok=True)
        for leftover in (scratch, self.environment):
            shutil.rmtree(leftover, ignore_errors=True)
        scratch.mkdir(0o700)  # Settings in it may have passwords.
        try:
            yield scratch
        except BaseException:
            shutil.rmtree(self.environment, ignore_errors=True)
            raise
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
        paths = (os.path.join(above, name) for above, _, names in os.walk(self.folder) for name in names)
        (self.folder / "size").write_text(str(sum(os.lstat(path).st_size for path in paths)))

    def remove_unused(self) -> None:
        """Remove leftovers, and the oldest environments that nobody uses while there is too much."""
        with _locked(self.folder.parent / "lock"), contextlib.ExitStack() as locks:
            folders = sorted(self.folder.parent.glob(f"{_PREFIX}*"), key=lambda one: one.stat().st_mtime)
            unused = []
            for folder in folders:
                with contextlib.suppress(OSError):
                    locks.enter_context(_locked(folder / "use", fcntl.LOCK_NB))
                    unused.append((folder, _size(folder)))
            total = sum(_size(folder) or 0 for folder in folders)
            count = sum(size is not None for _, size in unused)
            for folder, size in unused:
                if size is None or total > self._bytes_max or count > UNUSED_ENVIRONMENTS_MAX:
                    (folder / "size").unlink(missing_ok=True)
                    shutil.rmtree(folder, ignore_errors=True)
                    total, count = total - (size or 0), count - (size is not None)


@contextlib.contextmanager
def _locked(path: Path, flags: int = 0) -> Iterator[None]:
    with open(path, "ab") as file:
        fcntl.flock(file, fcntl.LOCK_EX | flags)
        yield


def _size(folder: Path) -> int | None:
    try:
        return int((folder / "size").read_text())
    except (OSError, ValueError):
        return None


def _bytes_max() -> float:
    text = os.environ.get("ISTHMUS_PACKAGES_GIB") or CACHE_GIB_DEFAULT
    with contextlib.suppress(ValueError):
        if float(text) >= 0:
            return float(text) * (1 << 30)
    raise PackagesError(f"the worker's ISTHMUS_PACKAGES_GIB is {text!r}: set it to a number, such as 20")


def root() -> Path:
    """The folder of the cache, which only this user can change. Raises `PackagesError`."""
    caches = os.environ.get("XDG_CACHE_HOME", "")
    caches = caches if os.path.isabs(caches) else os.path.expanduser("~/.cache")
    root = Path(os.environ.get("ISTHMUS_PACKAGES_DIR") or f"{caches}/isthmus/packages").resolve()
    advice = "start the worker with ISTHMUS_PACKAGES_DIR set to a folder that only its user can write to"
    try:
        root.mkdir(0o700, parents=True, exist_ok=True)
        found = root.stat()
        if found.st_uid != os.geteuid() or found.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise PackagesError(f"other users can change {root}, which is for environments: {advice}")
        (root / "lock").touch()
    except OSError as error:
        raise PackagesError(f"{root} cannot be used for environments ({error.strerror}): {advice}") from None
    return root
