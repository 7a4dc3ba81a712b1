"""Puts folders of `PYTHONPATH` behind the installed packages, which that variable cannot express.

Built environments get a copy of this file, so it imports nothing of the bridge.
"""

from __future__ import annotations

import os
import sys

__all__ = ["VARIABLE", "arrange"]

VARIABLE = "ISTHMUS_PATH_LAST"


def arrange() -> None:
    """Move the folders that `VARIABLE` lists to the end of the import path."""
    if listed := os.environ.get(VARIABLE):
        last = set(map(os.path.abspath, listed.split(os.pathsep))) - {os.path.dirname(os.__file__)}
        sys.path.sort(key=last.__contains__)
