"""Tells the executors that were started before a client asked for a restart from those started afterwards.

A new executor gets all setups of a session, so the request alone does not say that. Nor does the client's
clock, which may differ. The first executor of a worker that sees a request notes the time in a file. All that
are older than this note are replaced. Their successors are younger, so nothing is restarted without end.
"""

from __future__ import annotations

import os
import time
from typing import Final, NamedTuple

from isthmus_bridge.shipping import folders

__all__ = ["Restart", "latest", "note"]

_STARTED: Final = time.monotonic_ns()


class Restart(NamedTuple):
    """The last request of a session that this worker has seen."""

    number: int
    """Counts the requests of the session; 0 if there was none."""
    noted: int

    @property
    def replaces_this_process(self) -> bool:
        """Whether this process is older."""
        return self.noted > _STARTED


def latest(session: int) -> Restart:
    """What has been noted for a session."""
    try:
        with open(_path(session), "rb") as file:
            number, noted = map(int, file.read(64).split())
    except (OSError, ValueError):
        return Restart(0, 0)
    # A time in the future is from before a reboot.
    return Restart(number, noted) if noted <= time.monotonic_ns() else Restart(0, 0)


def note(session: int, number: int) -> Restart:
    """Note a request, unless it or a later one is known. Returns the latest."""
    known = latest(session)
    if known.number >= number:
        return known
    with folders.locked_root():
        known = latest(session)
        if known.number >= number:
            return known
        if not known.number:
            folders.remove_unused()
        known, path = Restart(number, time.monotonic_ns()), _path(session)
        with open(f"{path}.partial", "wb") as file:
            file.write(b"%d %d" % known)
        os.replace(file.name, path)
    return known


def _path(session: int) -> str:
    return os.path.join(folders.ROOT, f"restart-{os.getppid()}-{session:016x}")
