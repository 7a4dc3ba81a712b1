"""Each driver has a file with notes of what it has made on its engine, and holds a lock on it.

A driver that ends by itself removes its file. So a file without a lock is that of a driver that was stopped.
"""

from __future__ import annotations

import fcntl
import os
import secrets
from pathlib import Path
from typing import Final

__all__ = ["abandoned", "create", "unfinished"]

unfinished: Final[set[object]] = set()
"""The programs of this process that have not ended by themselves. With any, an actor counts as stopped."""


def create(folder: str) -> Path:
    """A new file, which stays locked until this process ends."""
    path = Path(folder, secrets.token_hex(8))
    # Under its final name, it must never be seen without the lock.
    draft = path.with_suffix(".draft")
    fcntl.flock(os.open(draft, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600), fcntl.LOCK_EX)
    return draft.rename(path)


def abandoned(folder: str) -> list[Path]:
    """The files whose drivers have been stopped or killed."""
    return [path for path in Path(folder).iterdir() if not path.suffix and _is_unlocked(path)]


def _is_unlocked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except (BlockingIOError, FileNotFoundError):
        return False
    # Its driver may have removed it, and ended, since it was opened.
    return path.exists()
