"""The copy of a client's files on a worker. Paths in them lead to what was sent, or else to the worker's."""

from __future__ import annotations

import base64
import os
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.packages import local, tables
from isthmus_bridge.packages.plans import PackagesError, Plan
from isthmus_bridge.packages.tables import Table, get

__all__ = ["Tree"]

_LISTS: Final = (
    "dependencies", "optional-dependencies", "dependency-groups", "dev-dependencies",
    "constraint-dependencies", "override-dependencies", "build-constraint-dependencies",
)  # fmt: skip
"""The keys that have requirements."""


class Tree:
    """Its keys and arguments are absolute paths of the client."""

    def __init__(self, plan: Plan, top: Path) -> None:
        self.plan, self.top = plan, top
        self.texts = {plan.path(name): text for name, text in plan.files.items()}
        self.stamps = {plan.path(name): one for name, one in plan.stamps.items()}
        self._archives = {plan.path(name): text for name, text in plan.archives.items()}
        self.used: dict[str, bool] = {}
        """The worker's own paths that are named, each with whether it is an index."""
        self.documents: dict[str, Table] = {}
        """Each `pyproject.toml` and `uv.toml` that is valid. uv says whether another one matters."""
        for path, text in self.texts.items():
            if os.path.basename(path) in {"pyproject.toml", "uv.toml"}:
                try:
                    self.documents[path] = self._document(tables.parsed(text, path), path)
                except PackagesError:
                    if Path(plan.folder).is_relative_to(os.path.dirname(path)):
                        raise

    def copy_of(self, path: str) -> Path:
        """Where it is written."""
        return self.top / os.path.abspath(path).lstrip("/")

    def original_of(self, copy: str) -> str:
        """The reverse of `copy_of`."""
        return copy.removeprefix(str(self.top)) or "/"

    def has(self, path: str) -> bool:
        """Whether the client has sent or described something at this path."""
        return path in self.texts or path in self.stamps or path in self._archives

    def write_archives(self) -> None:
        """Those that were sent."""
        for path, text in self._archives.items():
            self.copy_of(path).parent.mkdir(parents=True, exist_ok=True)
            self.copy_of(path).write_bytes(base64.b64decode(text))

    def place(self, path: str) -> str:
        """Where the worker has an archive or a folder of sources."""
        if path in self._archives:
            return str(self.copy_of(path))
        self.used[path] = False
        return path

    def requirements(self, value: Any, folder: str) -> Any:
        """A requirement, or a list or table of them, with the worker's paths."""
        if isinstance(value, dict):
            return {key: self.requirements(one, folder) for key, one in value.items()}
        if isinstance(value, list):
            return [self.requirements(one, folder) for one in value]
        location = local.location_in(value) if isinstance(value, str) else ""
        path = local.path_of(location, folder)
        if path is None:
            return value
        start = value.find(location, value.find("@") + 1 if not value.startswith(location) else 0)
        return value[:start] + Path(self.place(path)).as_uri() + value[start + len(location) :]

    def index(self, location: str, folder: str) -> str:
        """Folders of wheels are not sent."""
        path = local.path_of(location, folder)
        if path is not None:
            self.used[path] = True
        return path or location

    def locate_indexes(self, settings: Table, folder: str) -> None:
        """Make the paths in settings of uv absolute."""
        for table in (settings, get(settings, "pip")):
            for index in get(table, "index", list, dict):
                index["url"] = self.index(get(index, "url", str), folder)
            for key in table.keys() & {"find-links", "extra-index-url"}:
                table[key] = [self.index(one, folder) for one in get(table, key, list, str)]
            if "index-url" in table:
                table["index-url"] = self.index(get(table, "index-url", str), folder)

    def _document(self, document: Table, path: str) -> Table:
        folder = os.path.dirname(path)
        settings = document if path.endswith("/uv.toml") else get(document, "tool.uv")
        self.locate_indexes(settings, folder)
        for table in [settings] if settings is document else [document, get(document, "project"), settings]:
            table.update({key: self.requirements(table[key], folder) for key in _LISTS if key in table})
        for source in get(settings, "sources").values():
            for one in source if isinstance(source, list) else [source]:
                if isinstance(one, dict) and (found := local.path_of(get(one, "path", str), folder)):
                    is_archive = found.endswith(local.ARCHIVES)
                    one["path"] = self.place(found) if is_archive else os.path.relpath(found, folder)
        return document
