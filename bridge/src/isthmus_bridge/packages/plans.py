"""Reads the request of a client. Clients only collect files and workers interpret them, so both agree.

Version 1 has `packages`, and may have the texts `project` and `lock` with their `folder`. Version 2 has the
fields of `Plan`, with paths that are relative to `folder`.
"""

from __future__ import annotations

import json
import os
import re
from dataclasses import dataclass, field
from typing import Any, Final

__all__ = ["REQUIREMENT", "PackagesError", "Plan", "name_of", "of"]

REQUIREMENT: Final = re.compile(r"\s*([A-Za-z0-9][A-Za-z0-9._-]*)\s*(?:\[([^\]]*)\])?")
"""The name and the extras with which a requirement begins."""


class PackagesError(Exception):
    """The environment cannot be built. The message is for the client."""


@dataclass
class Plan:
    """What a client has asked for."""

    version: int
    packages: list[str]
    """Requirements, of which none can be taken for an option."""
    lines: list[str] = field(default_factory=list)
    """The other items of the client's `packages`, as the lines of a requirements file."""
    folder: str = "/"
    """Where uv would be run at the client: beside the project, or else the first requirements file."""
    is_project: bool = False
    cwd: str = "."
    files: dict[str, str] = field(default_factory=dict)
    archives: dict[str, str] = field(default_factory=dict)
    """Wheels and source distributions, in Base64."""
    stamps: dict[str, dict[str, Any]] = field(default_factory=dict)
    """What the client has at paths that were not sent; see `local.stamp`."""
    code: list[str] = field(default_factory=list)
    """The local projects of which the client ships modules."""
    versions: dict[str, str] = field(default_factory=dict)
    """The dynamic versions that the client could read, by the folder of their project."""
    unsent: dict[str, list[int]] = field(default_factory=dict)
    """The checksums of the indexes of the client's machine, by where they are set. Also in version 1."""
    refresh: int = 0
    """When the client asked to resolve afresh, in microseconds of its clock."""

    def path(self, relative: str) -> str:
        """The absolute path at the client."""
        return os.path.normpath(os.path.join(self.folder, relative))


def name_of(requirement: str) -> str:
    """The name of its package, in the normal form."""
    found = REQUIREMENT.match(requirement)
    if found is None:
        raise PackagesError(f"{requirement!r} is no requirement: it begins with the name of a package")
    return re.sub(r"[-_.]+", "-", found[1]).lower()


def of(request: bytes) -> Plan:
    """Raises `PackagesError`."""
    asked = json.loads(request)
    if asked["version"] == 1:
        # Stored jobs may have a project in this form.
        names = {"project": "pyproject.toml", "lock": "uv.lock"}
        # Journals keep such requests, whose texts may begin with the byte order mark of their files.
        files = {name: asked.pop(key).removeprefix("\ufeff") for key, name in names.items() if key in asked}
        asked |= {"files": files, "is_project": bool(files)}
    return Plan(**asked)
