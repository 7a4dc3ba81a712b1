"""The build backend for the folder `python`: Hatchling, run in the root of the repository.

The package needs the Swift sources and the bridge, which are outside this folder, so the root defines it.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from hatchling import build

REPOSITORY = Path(__file__).resolve().parents[2]


def _in_the_root(hook: Callable[[str], str], directory: str) -> str:
    directory, before = os.path.abspath(directory), os.getcwd()
    os.chdir(REPOSITORY)
    try:
        return hook(directory)
    finally:
        os.chdir(before)


def build_wheel(wheel_directory: str, *_: Any, **__: Any) -> str:
    """The hook of PEP 517. Hatchling does not use its other arguments."""
    return _in_the_root(build.build_wheel, wheel_directory)


def build_editable(wheel_directory: str, *_: Any, **__: Any) -> str:
    """The hook of PEP 660."""
    return _in_the_root(build.build_editable, wheel_directory)


def build_sdist(sdist_directory: str, *_: Any, **__: Any) -> str:
    """The hook of PEP 517."""
    return _in_the_root(build.build_sdist, sdist_directory)
