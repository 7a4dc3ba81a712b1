"""Adds source lines to remote tracebacks, for code that exists only in this process.

A function defined in a notebook or at a prompt is sent as code, so the executor that formats its traceback
has no source file for it. In this process, `linecache` has the lines, because IPython and `python -i` store
them there. The file of a script is also missing if the worker is on another machine.
"""

from __future__ import annotations

import linecache
import re
import sys
from typing import Final

_FRAME: Final = re.compile(r'^( *)File "([^"\n]+)", line (\d+)(?:, in .*)?$')


def with_source(traceback: str) -> str:
    """Add a source line to each frame that has none and belongs to this program."""
    if 'File "' not in traceback:
        return traceback
    lines = traceback.splitlines(keepends=True)
    made: list[str] = []
    for number, line in enumerate(lines):
        made.append(line)
        frame = _FRAME.match(line.rstrip("\n"))
        if frame is None or not line.endswith("\n") or not is_ours(frame[2]):
            continue
        following = lines[number + 1] if number + 1 < len(lines) else ""
        if following.startswith(frame[1] + "  ") and not _FRAME.match(following.rstrip("\n")):
            continue
        source = linecache.getline(frame[2], int(frame[3])).strip()
        if source:
            made.append(f"{frame[1]}  {source}\n")
    return "".join(made)


def is_ours(file: str) -> bool:
    """Whether the code is from this process: from its main script, or from no file at all."""
    if file == getattr(sys.modules.get("__main__"), "__file__", None):
        return True
    known = linecache.cache.get(file)
    # The second item of an entry is the file's modification time; it is None if there is no file.
    return known is not None and len(known) == 4 and known[1] is None
