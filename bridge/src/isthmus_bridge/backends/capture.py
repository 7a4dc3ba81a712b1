"""Captures the output and log records of a call, even if several calls run in threads of one process.

It captures what the thread of the call writes to `sys.stdout`, `sys.stderr` and `logging`. Output of C code
and child processes goes to the engine's own logs.
"""

from __future__ import annotations

import logging
import os
import sys
import threading
from functools import partial
from typing import Any

from isthmus_bridge.base.limits import LOG_BYTES_PER_TASK_MAX
from isthmus_bridge.runtime import log_records
from isthmus_bridge.tasks.calls import RAW
from isthmus_bridge.tasks.results import LOG_PART, Part

__all__ = ["begin", "end"]

STDOUT_PART, STDERR_PART = 1, 2


class _Captured(threading.local):
    """The output of the call that this thread runs, by kind of part; None if it runs none."""

    texts: dict[int, list[str]] | None = None
    last: logging.LogRecord | None = None


_captured = _Captured()
# Nobody would read what a forked child captures.
os.register_at_fork(after_in_child=lambda: setattr(_captured, "texts", None))


class _Stream:
    """Replaces a stream of the process, and captures what is written by threads that run a call."""

    def __init__(self, stream: Any, kind: int) -> None:
        self._stream = stream
        self._kind = kind

    def write(self, text: str) -> int:
        """Capture the text, or pass it on to the original stream."""
        texts = _captured.texts
        if texts is None:
            return int(self._stream.write(text) or 0)
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        texts.setdefault(self._kind, []).append(text)
        return len(text)

    def writelines(self, lines: Any) -> None:
        """Write several texts, like a file."""
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def _record(make: Any, /, *args: Any, **kwargs: Any) -> logging.LogRecord:
    record: logging.LogRecord = make(*args, **kwargs)
    texts = _captured.texts
    # If a library has wrapped this factory, as `import ray` does, it is in the chain twice.
    if texts is not None and record is not _captured.last:
        _captured.last = record
        try:
            texts.setdefault(LOG_PART, []).append(log_records.text_of(record))
        except Exception:
            # The arguments do not match the message. The handlers will report this.
            return record
    return record


def begin() -> None:
    """Start to capture the output of this thread."""
    if type(sys.stdout) is not _Stream:
        sys.stdout = _Stream(sys.stdout, STDOUT_PART)
    if type(sys.stderr) is not _Stream:
        sys.stderr = _Stream(sys.stderr, STDERR_PART)
    factory = logging.getLogRecordFactory()
    if getattr(factory, "func", None) is not _record:
        logging.setLogRecordFactory(partial(_record, factory))
    _captured.texts = {}


def end() -> tuple[Part, ...]:
    """Stop capturing, and return the output as parts of the outcome."""
    texts, _captured.texts, _captured.last = _captured.texts, None, None
    if not texts:
        return ()
    return tuple(
        (kind, RAW, "".join(texts[kind])[-LOG_BYTES_PER_TASK_MAX:].encode("utf-8", "backslashreplace"), ())
        for kind in sorted(texts)
    )
