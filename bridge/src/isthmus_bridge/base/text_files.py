"""Decodes the text files that users write: as their byte order mark says, or else as UTF-8.

Excel and Notepad put a mark before UTF-8, and PowerShell saves the output of a command as UTF-16.
"""

from __future__ import annotations

import io
import json
from pathlib import Path

__all__ = ["marked_encoding", "read_text"]


def marked_encoding(head: bytes) -> str | None:
    """The codec for a file that begins with these bytes, which drops its mark; None if it has no mark."""
    # The standard library's only reader of all marks. Its other answers are guesses about unmarked text.
    encoding = json.detect_encoding(head)
    return encoding if encoding in {"utf-8-sig", "utf-16", "utf-32"} else None


def read_text(path: Path, errors: str = "strict") -> str:
    """The text of a file, whose lines end with LF. Raises `OSError` and `UnicodeDecodeError`."""
    content = path.read_bytes()
    return io.TextIOWrapper(io.BytesIO(content), marked_encoding(content) or "utf-8", errors).read()
