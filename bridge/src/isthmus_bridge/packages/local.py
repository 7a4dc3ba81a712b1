"""Finds the local files that requirements name. `LocalPackages.swift` does the same for Swift's client."""

from __future__ import annotations

import contextlib
import os
import re
import zlib
from collections.abc import Iterator
from typing import Any, Final
from urllib.parse import unquote

from isthmus_bridge.packages.limits import ARCHIVE_END_BYTES

__all__ = [
    "ARCHIVES",
    "index_checksum",
    "is_relative",
    "is_searched",
    "location_in",
    "logical_lines",
    "path_of",
    "stamp",
]

ARCHIVES: Final = (".whl", ".tar.gz", ".tgz", ".tar.bz2", ".tar.xz", ".zip")

_LOCATION: Final = re.compile(
    r"\s*(?:[\w.-]+\s*(?:\[[^\]]*\])?\s*@\s*)?(.*?)(?:\[[\w\s,.-]*\])?\s*(?:[#;].*|\s--.*)?"
)


def logical_lines(text: str) -> list[str]:
    """Those of a requirements file: without comments and blank ones, and joined at backslashes.

    As in pip, nothing takes the place of a backslash, so a line may end in the middle of a word.
    """
    lines = [""]
    # A program may have read the lines of `packages` from a file without dropping its byte order mark.
    for whole in text.removeprefix("\ufeff").splitlines():
        line = re.sub(r"(^|\s)#.*", "", whole).rstrip()
        # An option is never the rest of a word.
        if line.startswith("--") and lines[-1][-1:].strip():
            lines[-1] += " "
        if line.endswith("\\"):
            lines[-1] += line.strip("\\")
        else:
            lines[-1] += line
            lines.append("")
    return [one.strip() for one in lines if one.strip()]


def location_in(requirement: str) -> str:
    """The part that is a path or a URL; empty if it has none."""
    found = _LOCATION.fullmatch(requirement)
    text = found[1] if found else ""
    return text if "/" in text or text.startswith(".") or text.endswith(ARCHIVES) else ""


def path_of(location: str, folder: str) -> str | None:
    """The absolute path; None if it is on the network, or depends on a variable."""
    if location.startswith("file:"):
        location = unquote(re.sub(r"^file:(//(localhost)?)?", "", location))
    if not location or "://" in location or "${" in location:
        return None
    return os.path.normpath(os.path.join(folder, location))


def is_relative(location: str) -> bool:
    """Whether it is a path that depends on the folder."""
    return not os.path.isabs(path_of(location, "") or "/")


def is_searched(folder: str) -> bool:
    """Hidden folders, caches and virtual environments are large, and no part of a project."""
    name = os.path.basename(folder)
    is_made = name.startswith(".") or name in {"__pycache__", "node_modules"} or name.endswith(".egg-info")
    return not is_made and not os.path.exists(f"{folder}/pyvenv.cfg")


def stamp(path: str, *, is_index: bool) -> dict[str, Any]:
    """Changes when the file, the folder of sources or the index does. `archives` has checksums by name."""
    size, changed, archives = 0, 0, {}
    for file in _files(path, is_index):
        with contextlib.suppress(OSError):
            found = os.stat(file)
            # Reproducible builds give each wheel the same time of modification.
            size, changed = size + found.st_size, max(changed, found.st_ctime_ns // 1000)
            if (is_index or file == path) and file.endswith(ARCHIVES):
                with open(file, "rb") as archive:
                    archive.seek(max(0, found.st_size - ARCHIVE_END_BYTES))
                    archives[os.path.basename(file)] = zlib.crc32(archive.read())
    return {"size": size, "changed": changed, "archives": archives}


def index_checksum(location: str) -> int:
    """Tells whether two machines have the same index. Its URL may be a secret."""
    url = re.sub(r"//.*@", "//", re.sub(r"^[\w.-]+=", "", location))
    return zlib.crc32(os.fsencode(path_of(url, os.getcwd()) or url.rstrip("/")))


def _files(path: str, is_index: bool) -> Iterator[str]:
    if os.path.isfile(path):
        yield path
    for above, folders, names in os.walk(path):
        # An index has at most a folder for each package. Building a project writes to its `build`.
        is_deepest = is_index and above != path
        folders[:] = [one for one in folders if not is_deepest and is_searched(f"{above}/{one}")]
        if above == path and not is_index and "build" in folders:
            folders.remove("build")
        yield from (f"{above}/{one}" for one in names if not is_index or one.endswith(ARCHIVES))
