"""Handles the output of a task: Python's own buffers, and `logging`.

Descriptors 1 and 2 are memory files that the executor divides between tasks, so output of C code and child
processes is captured too. This module flushes Python's buffers into them, and captures log records
separately.

Unlike pipes, memory files never block a task that prints, and the worker can read them after the executor has
died. `sys.stdout` is line buffered, so that the worker can also read the lines of a running task.
"""

from __future__ import annotations

import io
import logging
import os
import stat
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.limits import LOG_BYTES_PER_TASK_MAX, OUTPUT_BYTES_PER_TASK_MAX
from isthmus_bridge.runtime import guests, log_records, shown

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["LogCapture", "Section", "flush", "flush_at_line_ends"]

_RAW = 3


def flush() -> bool:
    """Flush `sys.stdout` and `sys.stderr`. Returns false if this fails for one of them."""
    done = True
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except BaseException:
            # The task has closed or replaced the stream, so any exception is possible.
            done = False
    return done


def flush_at_line_ends() -> None:
    """Write each line at once, as to a terminal, so that it can be seen while its task runs."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)


class Section:
    """Separates the output of a task from that of the task that it runs inside."""

    def __init__(self) -> None:
        self.parts: list[tuple[int, int, bytes, tuple[()]]] = []
        """Standard output and standard error, as parts of an outcome."""
        self._starts: dict[int, int | None] = {}

    def __enter__(self) -> Self:
        flush()
        self._starts = {descriptor: _size(descriptor) for descriptor in (1, 2)}
        return self

    def __exit__(self, *_: object) -> None:
        flush()
        for descriptor, start in self._starts.items():
            end = _size(descriptor)
            if start is None or end is None or end <= start:
                continue
            kept = max(start, end - OUTPUT_BYTES_PER_TASK_MAX)
            # The kinds of these parts have the numbers of the descriptors.
            self.parts.append((descriptor, _RAW, os.pread(descriptor, end - kept, kept), ()))
            if shown.is_shown(descriptor):
                # The worker may not have read it yet.
                continue
            os.ftruncate(descriptor, start)
            os.lseek(descriptor, start, os.SEEK_SET)


def _size(descriptor: int) -> int | None:
    """The size of the file behind a descriptor; None if output goes elsewhere."""
    try:
        found = os.fstat(descriptor)
    except OSError:
        return None
    return found.st_size if stat.S_ISREG(found.st_mode) else None


class LogCapture:
    """Captures the log records of the running task. If there are too many, the newest are kept.

    It intercepts the creation of records, so a task's own handlers and `logging.basicConfig` work as usual.
    """

    def __init__(self) -> None:
        self._make: Any = logging.getLogRecordFactory()
        self.lines: list[str] = []
        self._length = 0

    def install(self) -> None:
        """Start to capture."""
        logging.setLogRecordFactory(self._record)

    def _record(self, *args: Any, **kwargs: Any) -> logging.LogRecord:
        record: logging.LogRecord = self._make(*args, **kwargs)
        try:
            line = log_records.text_of(record)
        except Exception:
            # The arguments do not match the message. The handlers will report this.
            return record
        guest = guests.running()
        if guest is not None:
            guest.write(guests.LOG, line, LOG_BYTES_PER_TASK_MAX)
            return record
        self.lines.append(line)
        self._length += len(line)
        if self._length > 2 * LOG_BYTES_PER_TASK_MAX:
            self.lines[:] = ["".join(self.lines)[-LOG_BYTES_PER_TASK_MAX:]]
            self._length = len(self.lines[0])
        return record

    def take(self) -> bytes:
        """Return the text since the last call."""
        text = "".join(self.lines)[-LOG_BYTES_PER_TASK_MAX:]
        self.lines.clear()
        self._length = 0
        return text.encode("utf-8", "backslashreplace")
