"""Inputs in the folder of shipped code. Each run may have that folder elsewhere, and with other times."""

from __future__ import annotations

import os
import re
from typing import Final

from isthmus_bridge.runtime.shipping import folders
from isthmus_bridge.runtime.shipping.modules import WORKING
from isthmus_bridge.runtime.shipping.sessions import tenants

__all__ = ["as_sent", "current_folder", "has_working_dir", "located", "portable", "settings_files"]

#: Stands for that folder in a stored result.
_FOLDER: Final = "/isthmus-shipped"
_SETTINGS_FILE: Final = re.compile(rf"{WORKING}/[^/]+\.(cfg|conf|ini|toml|ya?ml)")


def portable(path: str) -> str:
    """The name of a path in a stored result."""
    folder = tenants.folder
    return _FOLDER + path[len(folder) :] if folder and f"{path}/".startswith(f"{folder}/") else path


def located(name: str) -> str:
    """The reverse of `portable`."""
    folder = tenants.folder
    return folder + name[len(_FOLDER) :] if folder and f"{name}/".startswith(f"{_FOLDER}/") else name


def as_sent(path: str) -> bytes | None:
    """The content of a shipped file that no task has changed; None for any other path."""
    name = os.path.abspath(path).removeprefix(f"{tenants.folder}/") if tenants.folder else ""
    file = tenants.files.get(name)
    return file[0] if file is not None and folders.is_as_sent(tenants.folder, name) else None


def current_folder() -> str:
    """Where this run has the folder. Empty if nothing was shipped."""
    return tenants.folder or ""


def has_working_dir() -> bool:
    """Whether the running task's client has sent one."""
    return tenants.current is not None and tenants.current.has_working_dir


def settings_files() -> list[str]:
    """Libraries look for such files by themselves, and Python does not tell when they find none."""
    return sorted(filter(_SETTINGS_FILE.fullmatch, tenants.files))
