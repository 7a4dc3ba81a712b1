"""The `pyproject.toml` files of a client, changed only where a worker cannot follow them."""

from __future__ import annotations

import os
import platform
import sys
from collections.abc import Iterator
from typing import Any, Final

from isthmus_bridge.packages import tables
from isthmus_bridge.packages.plans import REQUIREMENT, PackagesError, name_of
from isthmus_bridge.packages.settings import OF_MACHINE
from isthmus_bridge.packages.tables import Table, get
from isthmus_bridge.packages.tree import Tree

__all__ = ["ADDED", "Workspace"]

ADDED: Final = "isthmus-packages"
"""The dependency group that gets the client's `packages`."""


class Workspace:
    """Raises `PackagesError`."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self.projects = {
            os.path.dirname(path): one
            for path, one in tree.documents.items()
            if path.endswith("project.toml")
        }
        self.own = self.projects[tree.plan.folder]
        self.unreadable = {folder for folder, one in self.projects.items() if not _is_static(one)}
        """The folders of those whose dependencies only a build could tell."""
        self.check(tree.plan.folder)
        for one in get(self.own, "project.dependencies", list, str):
            name_of(one)
        get(self.own, "tool.uv").pop("managed", None)
        known = {tree.plan.path(folder): one for folder, one in tree.plan.versions.items()}
        self.unversioned: list[Table] = []
        """The tables `project` of those whose version only a build could tell."""
        for folder, document in self.projects.items():
            if project := get(document, "project"):
                # Otherwise uv would build the project, whose code is not here.
                project.setdefault("name", "isthmus-tasks")
                if "version" not in project and folder not in known and _name(document):
                    self.unversioned.append(project)
                project.setdefault("version", known.get(folder, "0"))
                project.pop("dynamic", None)
            sources = get(document, "tool.uv.sources")
            for name in [one for one in sources if name_of(one) == "isthmus"]:
                del sources[name]
        self.name = _name(self.own)

    def check(self, folder: str) -> None:
        """Refuse a project whose dependencies are not known."""
        if folder in self.unreadable:
            raise PackagesError(
                f"{folder}/pyproject.toml has no list `dependencies` in its table [project]. Dynamic ones "
                "and those of other tools are not read: list them there, or give them as packages"
            )

    def write(self) -> None:
        """Write the files as they are now."""
        for path, text in self._tree.texts.items():
            if path.endswith("/pyproject.toml") and path not in self._tree.documents:
                self._tree.copy_of(path).parent.mkdir(parents=True, exist_ok=True)
                self._tree.copy_of(path).write_text(text, "utf-8")
        for folder, document in self.projects.items():
            settings = {key: one for key, one in get(document, "tool.uv").items() if key not in OF_MACHINE}
            tables.write(self._tree.copy_of(folder) / "pyproject.toml", document | {"tool": {"uv": settings}})

    def extend(self, root: str, key: str, items: list[str]) -> None:
        """Add to a list of `tool.uv`."""
        settings = self.projects[root].setdefault("tool", {}).setdefault("uv", {})
        settings[key] = get(settings, key, list) + items

    def unused(self, extras: list[str], groups: list[str]) -> list[str]:
        """The keys of the project's lists that are not installed."""
        needed = set(map(id, self._needed_lists(extras, groups)))
        keys = {"extra": "optional-dependencies.", "group": "dependency-groups.", "dev": "dev-dependencies"}
        parts = _parts(self.own).items()
        return [keys[kind] + name for (kind, name), some in parts if some and id(some) not in needed]

    def narrow(self, root: str, extras: list[str], groups: list[str]) -> None:
        """Remove what is not installed here: other platforms, groups, extras and members."""
        lists = self._needed_lists(extras, groups)
        overrides = list(_strings(get(self.projects[root], "tool.uv.override-dependencies", list)))
        names = {name_of(one) for some in [*lists, overrides] for one in _strings(some)}
        for document in self.projects.values():
            parts = _parts(document)
            for some in parts.values():
                if not any(some is one for one in lists):
                    some.clear()
            sources = get(document, "tool.uv.sources")
            for name, source in list(sources.items()):
                listed = source if isinstance(source, list) else [source]
                sources[name] = [one for one in listed if _applies(one, parts)]
                if not sources[name] or name_of(name) not in names:
                    del sources[name]
        for key in ("environments", "required-environments"):
            get(self.projects[root], "tool.uv").pop(key, None)
        here = f"sys_platform == '{sys.platform}' and platform_machine == '{platform.machine()}'"
        here += f" and python_full_version == '{'.'.join(map(str, sys.version_info[:3]))}'"
        here += f" and os_name == '{os.name}' and implementation_name == '{sys.implementation.name}'"
        here += f" and platform_python_implementation == '{platform.python_implementation()}'"
        self.extend(root, "environments", [here])
        self.extend(root, "required-environments", [here])

    def _needed_lists(self, extras: list[str], groups: list[str]) -> list[list[Any]]:
        # A root that is no project stands for all its members.
        wanted = [(one, "", "") for one in ([self.own] if self.name else self.projects.values())]
        wanted += [(self.own, "extra", one) for one in extras]
        wanted += [(document, "group", one) for one in groups for document in self.projects.values()]
        lists: list[list[Any]] = []
        while wanted:
            document, kind, name = wanted.pop()
            some = _parts(document).get((kind, name and name_of(name)))
            if (kind, name) == ("group", "dev"):
                wanted.append((document, "dev", ""))
            if not some or any(some is one for one in lists):
                continue
            lists.append(some)
            wanted += [
                (document, "group", get(one, "include-group", str)) for one in some if type(one) is dict
            ]
            for found in filter(None, map(REQUIREMENT.match, _strings(some))):
                for other in (one for one in self.projects.values() if _name(one) == name_of(found[1])):
                    wanted.append((other, "", ""))
                    wanted += [(other, "extra", one.strip()) for one in (found[2] or "").split(",")]
        return lists


def _name(document: Table) -> str:
    name = get(document, "project.name", str)
    return name_of(name) if REQUIREMENT.match(name) else ""


def _strings(items: list[Any]) -> Iterator[str]:
    return (one for one in items if isinstance(one, str))


def _is_static(document: Table) -> bool:
    if "project" not in document:
        return "workspace" in get(document, "tool.uv")
    is_elsewhere = "dependencies" in [*get(document, "project.dynamic", list), *get(document, "tool.poetry")]
    return "dependencies" in get(document, "project") or not is_elsewhere


def _parts(document: Table) -> dict[tuple[str, str], list[Any]]:
    """Its lists of requirements, by their kind and name."""
    parts = {("", ""): get(document, "project.dependencies", list)}
    parts["dev", ""] = get(document, "tool.uv.dev-dependencies", list)
    for kind, key in (("extra", "project.optional-dependencies"), ("group", "dependency-groups")):
        parts |= {(kind, name_of(name)): one for name, one in get(document, key, dict, list).items()}
    return parts


def _applies(source: Table, parts: dict[tuple[str, str], list[Any]]) -> bool:
    return all(parts.get((kind, name_of(source[kind]))) for kind in ("extra", "group") if kind in source)
