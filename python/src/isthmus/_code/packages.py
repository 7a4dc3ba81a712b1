"""Checks `packages` and `project`, and makes the request that `isthmus_bridge.packages.plans` reads."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from ..errors import LimitExceeded
from .limits import PROJECT_FILE_BYTES_MAX

#: One line that begins with the name of a package. The resolver judges the rest.
_REQUIREMENT: Final = re.compile(r" *[A-Za-z0-9][A-Za-z0-9._-]* *([\[(<>=!~;@][^\x00-\x1f\ud800-\udfff]*)?")


def request(packages: Sequence[str], project: str | os.PathLike[str] | None) -> str:
    """One line of JSON; empty if nothing is asked for."""
    if not isinstance(packages, (list, tuple)) or not all(isinstance(one, str) for one in packages):
        raise TypeError(f'packages is a list of requirements, as ["numpy==2.3.1"], not {packages!r}')
    for package in packages:
        if not _REQUIREMENT.fullmatch(package):
            raise ValueError(
                f'packages: {package!r} is no requirement: give one such as "numpy==2.3.1" or '
                '"name @ https://host/name.whl". Options of uv are settings of the workers'
            )
    asked: dict[str, Any] = {"version": 1, "packages": sorted(set(packages))}
    if project is not None:
        if not isinstance(project, (str, os.PathLike)):
            raise TypeError(f"project is the path of a pyproject.toml or of its folder, not {project!r}")
        file = Path(os.path.abspath(os.path.expanduser(project)))
        file = file / "pyproject.toml" if file.is_dir() else file
        asked |= {"project": _read(file), "folder": str(file.parent)}
        if file.with_name("uv.lock").exists():
            asked["lock"] = _read(file.with_name("uv.lock"))
    elif not packages:
        return ""
    return json.dumps(asked, sort_keys=True, separators=(",", ":"))


def digest(text: str) -> bytes:
    """Identifies a request, wherever its project is."""
    return hashlib.sha256(json.dumps(json.loads(text) | {"folder": ""}, sort_keys=True).encode()).digest()


def _read(file: Path) -> str:
    if not file.is_file():
        raise FileNotFoundError(f"project: there is no file {file}: give a pyproject.toml or its folder")
    if (size := file.stat().st_size) > PROJECT_FILE_BYTES_MAX:
        raise LimitExceeded(f"project: {file} has more than {PROJECT_FILE_BYTES_MAX >> 20} MiB", size)
    try:
        return file.read_bytes().decode()
    except UnicodeDecodeError:
        raise ValueError(f"project: {file} is not in UTF-8, as TOML has to be: save it so") from None
