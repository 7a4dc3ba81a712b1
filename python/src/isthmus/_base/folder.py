"""Warns if a program submits tasks to its embedded cluster from another working directory."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable
from functools import partial
from typing import Final

_logger: Final = logging.getLogger("isthmus")


def working_directory() -> str:
    """The working directory of this process; empty if it has been removed."""
    try:
        return os.getcwd()
    except OSError:
        return ""


class FolderWatch:
    """Compares the working directory with that of the cluster. `later` runs an action without any lock."""

    def __init__(self, folder: str, later: Callable[[Callable[[], object]], object]) -> None:
        self.folder = folder
        self._later = later
        self._has_warned = False

    def look(self) -> None:
        """Tasks were just submitted. This is a system call, so it is made per frame and not per task."""
        if self._has_warned:
            return
        folder = working_directory()
        if folder and folder != self.folder:
            self._has_warned = True
            self._later(
                partial(
                    _logger.warning,
                    "the working directory is now %s, but the embedded cluster was started in %s, and its "
                    "tasks resolve relative paths there. Pass absolute paths, or create the client after "
                    "os.chdir",
                    folder,
                    self.folder or "another one",
                )
            )
