"""Writes a generated file, or compares it with what it should be."""

from __future__ import annotations

import contextlib
import difflib
import os
import shutil
from pathlib import Path
from typing import Final

from isthmus_bridge.base.text_files import read_text

DIFFERENCES_SHOWN_MAX: Final = 60
"""Lines of a difference in a message: about one screen."""


def _read(path: Path) -> str:
    """Editors and checkouts may add a byte order mark and carriage returns."""
    return read_text(path, "replace")


def check(path: Path, text: str) -> None:
    """Raises `ValueError` with the differences."""
    remedy = "run this command without --check"
    try:
        found = _read(path)
    except OSError as error:
        raise ValueError(f"{path} cannot be read ({error.strerror}): {remedy}") from None
    if found != text:
        lines = list(
            difflib.unified_diff(found.split("\n"), text.split("\n"), path.name, "expected", n=2, lineterm="")
        )
        if (more := len(lines) - DIFFERENCES_SHOWN_MAX) > 0:
            lines[DIFFERENCES_SHOWN_MAX:] = [f"and {more} more lines"]
        raise ValueError("\n".join([f"{path} is out of date: {remedy}", *lines]))


def write(path: Path, text: str) -> bool:
    """Replace the file in one step. One that is up to date is not touched, so that nothing is rebuilt.

    Returns whether it was written. Raises `ValueError`.
    """
    target = path.resolve()
    temporary = target.parent / f".isthmus-bindings-{os.urandom(8).hex()}"
    try:
        if path.exists() and not path.is_file():
            raise ValueError(
                f"{path} is not a file: give the name of one, or leave -o out for standard output"
            )
        if path.exists() and _read(path) == text:
            return False
        target.parent.mkdir(parents=True, exist_ok=True)
        temporary.write_bytes(text.encode())
        if target.exists():
            shutil.copymode(target, temporary)
        temporary.replace(target)
    except OSError as error:
        raise ValueError(f"{path} cannot be written: {error.strerror}") from None
    finally:
        with contextlib.suppress(OSError):
            temporary.unlink()
    return True
