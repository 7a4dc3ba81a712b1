"""Warns the callers of an actor or interpreter that is a driver. Few of them read the output of its end."""

from __future__ import annotations

import contextlib
import time

from isthmus_bridge.drivers import limits, written
from isthmus_bridge.runtime import guests

__all__ = ["ActorNotices"]


class ActorNotices:
    """For the actor with this task id. `root` is its folder, and empty if it has none."""

    def __init__(self, root: str, task: str) -> None:
        self.root = root
        self.task = task
        self._changes = ""
        self._began = time.monotonic()
        self._spent = 0.0

    def detail(self) -> str:
        """The detail for the outcome of a call. It stays the same, so that each client logs it once."""
        now = time.monotonic()
        allowed = limits.FOLDER_LOOK_SECONDS + limits.FOLDER_LOOK_SHARE * (now - self._began)
        if self.root and not self._changes and self._spent < allowed:
            # The look at the actor's end reports a folder that cannot be read.
            with contextlib.suppress(OSError):
                self._changes = written.notice(self.root, self.task).removeprefix(written.NOTICE).rstrip()
            self._spent += time.monotonic() - now
        return self._changes and f"{guests.WARNING}this driver {self._changes}"
