"""The form of a task's log, from which the Swift client reads the records again, and its level."""

from __future__ import annotations

import copy
import logging
import re
from typing import Final

__all__ = ["LEVEL_VARIABLE", "root_level", "text_of"]

LEVEL_VARIABLE: Final = "ISTHMUS_TASK_LOG_LEVEL"
"""In the environment that a client brings: the number of the lowest level that it wants records of."""

_NAMES: Final = {10: "DEBUG", 20: "INFO", 30: "WARNING", 40: "ERROR", 50: "CRITICAL"}
_formatter: Final = logging.Formatter("%(asctime)s %(levelname)s %(name)s: %(message)s")
# Programs change these on the class.
_formatter.default_time_format, _formatter.default_msec_format = "%Y-%m-%d %H:%M:%S", "%s,%03d"


def text_of(record: logging.LogRecord) -> str:
    """Raises if the arguments do not match the message."""
    # Formatting modifies the record.
    record = copy.copy(record)
    if record.levelname != _NAMES.get(record.levelno):
        record.levelname = f"{''.join(record.levelname.split())}({record.levelno})"
    # A line of a message must not pass for another record.
    return re.sub(r"\n(?=\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,)", "\n ", _formatter.format(record)) + "\n"


class _RootLevel:
    """Python makes no record below `WARNING` unless it is asked to."""

    def __init__(self) -> None:
        self._wanted = ""
        self._before: int | None = None

    def lower(self, wanted: str) -> None:
        """Take the level of the session whose turn it is, if it has one. One that a task has set stays."""
        if wanted == self._wanted:
            return
        root = logging.root
        if self._before is not None and root.level == int(self._wanted):
            root.setLevel(self._before)
        self._wanted, self._before = wanted, None
        if wanted.isdecimal() and int(wanted) < root.level:
            self._before = root.level
            root.setLevel(int(wanted))


root_level: Final = _RootLevel()
