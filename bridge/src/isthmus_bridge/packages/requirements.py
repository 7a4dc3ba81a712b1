"""Joins `packages` and its requirements files. Indexes become settings, which precede the worker's."""

from __future__ import annotations

import os
import re

from isthmus_bridge.packages import local
from isthmus_bridge.packages.lines import FILES, INDEXES, REQUIREMENTS, options_in
from isthmus_bridge.packages.plans import PackagesError
from isthmus_bridge.packages.tables import Table
from isthmus_bridge.packages.tree import Tree

__all__ = ["Requirements"]


class Requirements:
    """Raises `PackagesError`."""

    def __init__(self, tree: Tree) -> None:
        self._tree, self._cwd = tree, tree.plan.path(tree.plan.cwd)
        self._seen: set[tuple[str, bool]] = set()
        self.packages: list[str] = tree.requirements([one.strip() for one in tree.plan.packages], self._cwd)
        self.lines: list[str] = []
        self.constraints: list[str] = []
        self.groups: list[str] = []
        self.settings: Table = {}
        self._add(tree.plan.lines, self._cwd, are_constraints=False)

    def _add(self, lines: list[str], folder: str, *, are_constraints: bool) -> None:
        def exists(location: str) -> bool:
            paths = filter(None, (local.path_of(location, above) for above in (folder, self._cwd)))
            return any(self._tree.has(path) or os.path.exists(path) for path in paths)

        for option, value in (one for line in lines for one in options_in(line, exists)):
            if option in FILES:
                self._add_file(value, folder, are_constraints or option == "--constraint")
            elif option in INDEXES:
                self._add_index(option[2:], re.sub(r"\$\{([A-Z0-9_]+)\}", _variable, value), folder)
            elif option == "--no-index":
                self.settings["no-index"] = True
            elif option == "--group":
                self.groups.append(value)
            elif option in REQUIREMENTS:
                (self.constraints if are_constraints else self.lines).append(self._requirement(value))
            else:
                self.lines.append(f"{option} {value}".strip())

    def _add_file(self, location: str, folder: str, are_constraints: bool) -> None:
        path = local.path_of(location, folder)
        if path is None or path not in self._tree.texts:
            raise PackagesError(f"the requirements file {location} is no file of the client: save it there")
        if re.fullmatch(r"pylock\.(.+\.)?toml", os.path.basename(path)):
            raise PackagesError(
                f"{location} is a lock in a format that is not read: give its project, or the output of "
                "`uv export --no-emit-project` as a requirements.txt"
            )
        if (path, are_constraints) not in self._seen:
            self._seen.add((path, are_constraints))
            lines = local.logical_lines(self._tree.texts[path])
            self._add(lines, os.path.dirname(path), are_constraints=are_constraints)

    def _add_index(self, key: str, location: str, folder: str) -> None:
        is_beside = local.path_of(location, folder) in self._tree.stamps
        url = self._tree.index(location, folder if is_beside else self._cwd)
        if key != "index-url":
            self.settings.setdefault(key, []).append(url)
        elif self.settings.setdefault(key, url) != url:
            raise PackagesError(f"give --index-url only once: it is both {self.settings[key]} and {url}")

    def _requirement(self, text: str) -> str:
        location = local.location_in(text)
        if local.is_relative(location) and not location.endswith(local.ARCHIVES):
            raise PackagesError(
                f"the requirement {text!r} is a folder of the client, which is not sent: name its wheel, or "
                "give it as the project and ship its modules. `NAME[extra]` asks for an extra of the project"
            )
        return str(self._tree.requirements(text, self._cwd))


def _variable(found: re.Match[str]) -> str:
    if found[1] not in os.environ:
        raise PackagesError(f"an index of the requirements needs the variable {found[1]}: set it there")
    return os.environ[found[1]]
