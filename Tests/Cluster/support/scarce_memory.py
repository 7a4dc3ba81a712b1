"""Lets a process run out of memory."""

from __future__ import annotations

import resource
from pathlib import Path

ROOM = 64 << 20


def leave_room(pid: int) -> None:
    """Limit the additional address space of the process to `ROOM`."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[0])
    limit = pages * resource.getpagesize() + ROOM
    _, most = resource.prlimit(pid, resource.RLIMIT_AS)
    resource.prlimit(pid, resource.RLIMIT_AS, (limit, most))
