"""Collects the files that uv would read, as `ProjectFiles.swift` does.

A client has neither uv nor always a parser of TOML. So it sends what may matter, and the worker's uv chooses.

What a worker uses for each kind of file on the client:

- each `pyproject.toml` and `uv.toml` in the project's folder and its parents; the `pyproject.toml` of
  workspace members and `path` sources; `uv.lock`; requirements files: a copy. The limit is 8 MiB per file and
  16 MiB in total.
- wheels and source archives named by a path or a `file:` URL: a copy, up to 16 MiB in total.
- larger archives, folders of wheels, local indexes: its own files at the same path. A package is refused if
  the last 16 KiB of its archive differ from the client's, or if it exists only in the client's folder.
- a source folder, as in `tax @ file:///srv/tax`, or a path that the client does not have: its own files at
  that path.
- indexes in variables such as `UV_INDEX`, or in the user's or system's `uv.toml`: nothing. The client logs a
  warning if a worker lacks one of these indexes.

When one of these files changes, the next client gets a new environment. If the file exists only on the
worker, the old environment must first be without clients for 10 s, unless you pass `--refresh`. Until then,
the clients of the old environment log a warning that names the file. If you rebuild a wheel whose hash is in
`uv.lock`, run `uv lock --upgrade-package NAME`.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.base.text_files import read_text
from isthmus_bridge.packages import local
from isthmus_bridge.packages.lines import FILES, INDEXES, REQUIREMENTS, options_in
from isthmus_bridge.packages.plans import PackagesError

from ...errors import LimitExceeded
from .limits import PROJECT_BYTES_MAX, PROJECT_FILE_BYTES_MAX
from .project_version import dynamic_version

#: A comment, or a string or a word of TOML with the sign that makes it a key.
_TOKEN: Final = re.compile(
    r"""#[^\n]*|("{3}(?:\\.|[^\\])*?"{3,5}|'{3}.*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*'|[\w-]+)([ \t]*=)?""",
    re.DOTALL,
)
_INDEXES: Final = frozenset({"url", "find-links", "index-url", "extra-index-url"})


class ProjectFiles:
    """All paths are absolute."""

    def __init__(self) -> None:
        self._folder = self._cwd = ""
        self._is_project = False
        self._texts: dict[str, str] = {}
        self._archives: dict[str, bytes] = {}
        self._stamps: dict[str, dict[str, Any]] = {}
        self._text_bytes = 0

    def fields(self, shipped: Iterable[str]) -> dict[str, Any]:
        """Those of the request."""

        def relative(path: str) -> str:
            return os.path.relpath(path, self._folder or "/")

        folders = [os.path.dirname(one) for one in self._texts if one.endswith("/pyproject.toml")]
        real, code = {Path(one).resolve(): relative(one) for one in folders}, set()
        for path in (Path(one).resolve() for one in shipped):
            code.update([real[one] for one in (path, *path.parents) if one in real][:1])
        projects = folders if self._is_project else []
        versions = {
            at: dynamic_version(at, self._texts[os.path.join(at, "pyproject.toml")]) for at in projects
        }
        return {
            "folder": self._folder,
            "is_project": self._is_project,
            "cwd": self._cwd and relative(self._cwd),
            "files": {relative(path): text for path, text in self._texts.items()},
            "archives": {relative(at): base64.b64encode(one).decode() for at, one in self._archives.items()},
            "stamps": {relative(path): one for path, one in self._stamps.items()},
            "code": sorted(code - {"."}),
            "versions": {relative(at): one for at, one in versions.items() if one},
        }

    def add_own_project(self, path: str) -> None:
        """The path is a file of any name, or a folder."""
        file = Path(path, "pyproject.toml") if os.path.isdir(path) else Path(path)
        if not file.is_file():
            raise FileNotFoundError(f"project: there is no file {file}: give a pyproject.toml or its folder")
        if file.name.endswith(local.ARCHIVES):
            raise ValueError(
                f"project: {file} is an archive: list it in `packages` to install it, or give the folder "
                "of its sources as `project`"
            )
        folder, names = file.parent, ("pyproject.toml", "uv.toml")
        # A link may lead into a workspace.
        if any(os.path.isfile(above / name) for above in folder.resolve().parents for name in names):
            folder = folder.resolve()
        self._folder, self._is_project = str(folder), True
        self._add_toml(folder / "pyproject.toml", file)
        self._add_above(folder, *names)
        for above in (folder, *folder.parents):
            keys = (key for key, _ in _strings(self._texts.get(str(above / "pyproject.toml"), "")))
            if (above == folder or "members" in keys) and os.path.exists(above / "uv.lock"):
                self._texts[str(above / "uv.lock")] = self._read(above / "uv.lock")

    def add_lines(self, lines: list[str], folder: str = "") -> None:
        """Those of a requirements file in this folder, or else of `packages`."""

        def exists(location: str) -> bool:
            return any(os.path.exists(local.path_of(location, above) or "") for above in (folder, ""))

        try:
            options = [one for line in lines for one in options_in(line, exists)]
        except PackagesError as error:
            raise ValueError(f"packages: {error}") from None
        for option, value in options:
            if option in FILES:
                if (path := self._path(value, folder)) and path not in self._texts:
                    self._add_requirements(Path(path))
            elif option in INDEXES:
                beside = self._path(value, folder)
                self._add_stamp(beside if beside and os.path.exists(beside) else self._path(value), True)
            elif option in REQUIREMENTS:
                self._add_package(self._path(local.location_in(value)))

    def _path(self, location: str, folder: str = "") -> str | None:
        if not folder and local.is_relative(location):
            folder = self._cwd = os.getcwd()
        return local.path_of(location, folder)

    def _add_requirements(self, file: Path) -> None:
        if not file.is_file():
            raise FileNotFoundError(f"packages: there is no requirements file {file}: correct its path")
        self._texts[str(file)] = self._read(file)
        if not self._folder:
            self._folder = str(file.parent)
            self._add_above(file.parent, "pyproject.toml", "uv.toml")
        self.add_lines(local.logical_lines(self._texts[str(file)]), str(file.parent))

    def _add_above(self, folder: Path, *names: str) -> None:
        for file in (above / name for above in (folder, *folder.parents) for name in names):
            if str(file) not in self._texts and os.path.isfile(file):
                self._add_toml(file, file)

    def _add_toml(self, name: Path, file: Path) -> None:
        folder = str(name.parent)
        self._texts[str(name)] = self._read(file)
        for key, value in _strings(self._texts[str(name)]):
            path = local.path_of(value, folder)
            if key in _INDEXES:
                self._add_stamp(path, True)
            elif key == "path" and value.endswith(local.ARCHIVES):
                self._add_package(path)
            elif key in {"members", "path", "workspace"} and path and self._is_project:
                for member in _matches(folder, os.path.relpath(path, folder).split("/")):
                    if os.path.isfile(f"{member}/pyproject.toml"):
                        self._add_above(Path(os.path.normpath(member)), "pyproject.toml")
            elif not value.startswith(location := local.location_in(value)) and "@" in value:
                self._add_package(local.path_of(location, folder))

    def _add_package(self, path: str | None) -> None:
        if path is None or path in self._archives:
            return
        room = PROJECT_BYTES_MAX - sum(map(len, self._archives.values()))
        if path.endswith(local.ARCHIVES) and os.path.isfile(path) and os.path.getsize(path) <= room:
            self._archives[path] = Path(path).read_bytes()
        else:
            self._add_stamp(path, False)

    def _add_stamp(self, path: str | None, is_index: bool) -> None:
        if path and os.path.exists(path):
            self._stamps[path] = local.stamp(path, is_index=is_index)

    def _read(self, file: Path) -> str:
        if (size := file.stat().st_size) > PROJECT_FILE_BYTES_MAX:
            raise LimitExceeded(f"project: {file} has more than {PROJECT_FILE_BYTES_MAX >> 20} MiB", size)
        self._text_bytes += size
        if self._text_bytes > PROJECT_BYTES_MAX:
            words = f"project: with {file}, its files have more than {PROJECT_BYTES_MAX >> 20} MiB"
            raise LimitExceeded(f"{words}: give the output of `uv export` as packages", self._text_bytes)
        try:
            return read_text(file)
        except UnicodeDecodeError:
            raise ValueError(f"project: {file} is not in UTF-8: save it so") from None


def unsent_indexes() -> dict[str, list[int]]:
    """Those of this machine may be mirrors and have passwords, so a worker only says if it lacks one."""
    found = {name: os.environ.get(name, "").split() for name in ("UV_INDEX", "UV_EXTRA_INDEX_URL")}
    for name in ("UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_FIND_LINKS"):
        found[name] = list(filter(None, os.environ.get(name, "").split(",")))
    user = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    given = os.environ.get("UV_CONFIG_FILE")
    for file in [given] if given else [f"{user}/uv/uv.toml", "/etc/uv/uv.toml"]:
        with contextlib.suppress(OSError):
            text = read_text(Path(file), "replace")
            found[file] = [value for key, value in _strings(text) if key in _INDEXES]
    return {name: list(map(local.index_checksum, some)) for name, some in found.items() if some}


def _strings(text: str) -> Iterator[tuple[str, str]]:
    """Each string of a TOML file, with the last part of the key before it."""
    key = ""
    for token, sign in _TOKEN.findall(text):
        value = token.strip("\"'").strip("\n")
        if token.startswith('"'):
            with contextlib.suppress(ValueError):
                value = json.loads(f'"{value}"')
        if sign:
            key = value
        elif token.startswith(('"', "'")):
            yield key, value


def _matches(folder: str, parts: list[str]) -> Iterator[str]:
    """At least the folders that a pattern matches: only the text before a wildcard is compared."""
    if not parts:
        yield folder
        return
    start = re.split(r"[*?\[]", parts[0])[0]
    if start == parts[0]:
        yield from _matches(f"{folder}/{start}", parts[1:])
        return
    if parts[0] == "**":
        yield from _matches(folder, parts[1:])
    for name in sorted(os.listdir(folder)) if os.path.isdir(folder) and os.access(folder, os.R_OK) else ():
        inner = f"{folder}/{name}"
        is_deep = parts[0] == "**" and local.is_searched(inner) and not os.path.islink(inner)
        if name.startswith(start) and os.path.isdir(inner):
            yield from _matches(inner, parts if is_deep else parts[1:])
