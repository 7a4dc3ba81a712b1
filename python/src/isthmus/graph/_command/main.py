"""The entry point, which turns what may go wrong into one line and an exit status."""

from __future__ import annotations

import io
import os
import signal
import sys
from concurrent.futures import CancelledError

from isthmus_bridge.base import oldest

from ...errors import IsthmusError, LimitExceeded
from .arguments import parse, with_flags


def _message(error: BaseException) -> str:
    if isinstance(error, ModuleNotFoundError):
        return f"{error.name} is not installed: pip install 'isthmus[graph]'"
    if isinstance(error, OSError) and error.filename is not None:
        return f"{error.filename}: {error.strerror}"
    if isinstance(error, (MemoryError, LimitExceeded)):
        return f"{str(error).rstrip('.') or 'out of memory'}. For a graph that is too large, try --stream"
    if isinstance(error, CancelledError):
        return "a task was cancelled"
    text = str(error.args[0] if isinstance(error, KeyError) else error)
    path = str(getattr(error, "path", ""))
    return path + with_flags(text.removeprefix(path))


def main(words: list[str] | None = None) -> int:
    """Run `isthmus-graph`, and return its exit status."""
    arguments = parse(words)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")
    # So that it too stops the tasks, and removes a half-written file.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    expected = (ValueError, KeyError, OSError, ArithmeticError, MemoryError, ModuleNotFoundError)
    try:
        oldest.require("numpy", "pyarrow")
        from .analysis import analyse

        analyse(arguments)
        sys.stdout.flush()
    except KeyboardInterrupt:
        return 128 + signal.SIGINT
    except BrokenPipeError:
        # Python would try again to flush at its exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE
    except (*expected, oldest.TooOld, IsthmusError, CancelledError) as error:
        print(f"isthmus-graph: {_message(error)}", file=sys.stderr)
        return 1
    return 0
