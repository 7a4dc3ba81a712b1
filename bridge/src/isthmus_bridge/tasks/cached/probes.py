"""Reports the reads of variables, and the calls of `os.stat`, through which `exists` and the like work.

Python has no audit events for them, and a file that was looked for in vain leaves no other trace.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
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


def _observe(variables: Any, report: Callable[[str, tuple[Any, ...]], None]) -> None:
    """The object stays the same, because modules have imported it. All its reads use these two methods."""
    plain: Any = type(variables)

    class Observed(plain):  # type: ignore[misc]
        def __getitem__(self, name: Any) -> Any:
            report("os.environ", (name,))
            return plain.__getitem__(self, name)

        def __iter__(self) -> Iterator[Any]:
            report("os.environ", ())
            names: Iterator[Any] = plain.__iter__(self)
            return names

    variables.__class__ = Observed


def install(report: Callable[[str, tuple[Any, ...]], None]) -> None:
    """`report` is called like an audit hook: with a path and whether it is missing, or a variable's name."""
    _observe(os.environ, report)
    _observe(os.environb, report)
    reporting = _Stat(report)
    # `shutil` and others ask these sets what the function supports.
    for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
        functions.add(reporting)
    os.stat = reporting
