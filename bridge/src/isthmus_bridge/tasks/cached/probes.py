"""Reports the calls of `os.stat`, through which `exists`, `isfile` and the like look for a file.

Python has no audit event for it, and a file that was looked for in vain leaves no other trace.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

__all__ = ["install"]


class _Stat:
    """Not a function, because that would become a method where a class has it as an attribute."""

    def __init__(self, report: Callable[[str, tuple[Any, ...]], None]) -> None:
        self._report = report
        self.__wrapped__ = os.stat
        self.__module__ = "os"
        self.__name__ = "stat"

    def __call__(self, path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Any:
        is_missing = False
        try:
            return self.__wrapped__(path, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
        except (FileNotFoundError, NotADirectoryError):
            is_missing = True
            raise
        finally:
            if dir_fd is None:
                self._report("os.stat", (path, is_missing))

    def __reduce__(self) -> str:
        return "stat"


def install(report: Callable[[str, tuple[Any, ...]], None]) -> None:
    """`report` is called like an audit hook, with the path and whether it is missing."""
    reporting = _Stat(report)
    # `shutil` and others ask these sets what the function supports.
    for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
        functions.add(reporting)
    os.stat = reporting
