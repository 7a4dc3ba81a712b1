"""Turns the request of a client into what uv is given. Workers read projects, so both clients agree.

Requirements reach uv only as a list in a `pyproject.toml`, where nothing can be an option.
"""

from __future__ import annotations

import importlib
import json
import os
import re
import sys
import textwrap
from dataclasses import dataclass, field
from typing import Any, Final

__all__ = ["PackagesError", "Plan", "name_of", "of", "toml"]

_REQUIREMENT: Final = re.compile(r"\s*([A-Za-z0-9][A-Za-z0-9._-]*)\s*(?:\[([^\]]*)\])?")
_SETTINGS: Final = frozenset({
    "build-constraint-dependencies", "config-settings", "config-settings-package", "constraint-dependencies",
    "dependency-metadata", "exclude-dependencies", "exclude-newer", "exclude-newer-package",
    "extra-build-dependencies", "extra-build-variables", "extra-index-url", "find-links", "index",
    "index-strategy", "index-url", "no-binary", "no-binary-package", "no-build", "no-build-package",
    "no-index", "no-sources", "override-dependencies", "prerelease", "resolution", "sources",
})  # fmt: skip
"""Those of `tool.uv` that say what is installed. Others, such as the cache or TLS, are the worker's."""


class PackagesError(Exception):
    """The environment cannot be built. The message is for the client."""


@dataclass
class Plan:
    """What an environment contains."""

    packages: list[str]
    name: str = "isthmus-tasks"
    dependencies: list[str] = field(default_factory=list)
    extras: list[str] = field(default_factory=list)
    requires_python: str = ""
    settings: dict[str, Any] = field(default_factory=dict)
    lock: str | None = None
    notes: list[str] = field(default_factory=list)


def name_of(requirement: str) -> str:
    """The name of its package, in the normal form."""
    found = _REQUIREMENT.match(requirement)
    if found is None:
        raise PackagesError(f"{requirement!r} is no requirement: it begins with the name of a package")
    return re.sub(r"[-_.]+", "-", found[1]).lower()


def of(request: bytes) -> Plan:
    """Raises `PackagesError`."""
    asked = json.loads(request)
    if asked["version"] != 1:
        raise PackagesError("the client is of a later release: upgrade the worker")
    plan = Plan(asked["packages"])
    if "project" in asked:
        _add_project(plan, _parsed(asked["project"]), asked["folder"])
    if "lock" in asked:
        plan.lock = asked["lock"].removeprefix("\ufeff").replace("\r\n", "\n")
    for requirement in plan.packages + plan.dependencies:
        if name_of(requirement) == "isthmus" and requirement.strip().lower() != "isthmus":
            plan.notes.append(
                f"{requirement!r} is not used: tasks have the worker's Isthmus. If they need the libraries "
                "of an extra, list these"
            )
    plan.packages, plan.dependencies = (
        sorted({one.strip() for one in some if name_of(one) != "isthmus"})
        for some in (plan.packages, plan.dependencies)
    )
    return plan


def _parsed(text: str) -> dict[str, Any]:
    try:
        parser = importlib.import_module("tomllib" if sys.version_info >= (3, 11) else "tomli")
    except ImportError:
        raise PackagesError(f"a project needs tomli there: {sys.executable} -m pip install tomli") from None
    try:
        return dict(parser.loads(text.removeprefix("\ufeff")))
    except ValueError as error:
        raise PackagesError(f"the project is no valid pyproject.toml: {error}") from None


def _get(table: dict[str, Any], key: str, kind: type, items: type = object) -> Any:
    value = table.get(key, kind())
    if not isinstance(value, kind) or (
        isinstance(value, list) and not all(isinstance(one, items) for one in value)
    ):
        what: dict[type, str] = {
            dict: "a table",
            str: "a string",
            list: f"a list of {'strings' if items is str else 'tables'}",
        }
        # Only in a whole URL does the worker find the secrets.
        shown = textwrap.shorten(repr(value), 200, break_long_words=False, break_on_hyphens=False)
        raise PackagesError(f"pyproject.toml: {key} has to be {what[kind]}, and is {shown}")
    return value


def _add_project(plan: Plan, file: dict[str, Any], folder: str) -> None:
    project, tools = _get(file, "project", dict), _get(file, "tool", dict)
    if "dependencies" not in project:
        raise PackagesError(
            "pyproject.toml has no list `dependencies` in its table [project]. Dynamic ones and those of "
            "other tools are not read: list them there, or give them as packages"
        )
    plan.name = _get(project, "name", str) or plan.name
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", plan.name):
        raise PackagesError(
            f"pyproject.toml: the name {plan.name!r} may only have ASCII letters, digits and ._-"
        )
    plan.requires_python = _get(project, "requires-python", str)
    extras = dict(_get(project, "optional-dependencies", dict))
    # The project is in no index, so its name can only ask for its extras.
    own = [one for one in plan.packages if name_of(one) == name_of(plan.name)]
    plan.packages = [one for one in plan.packages if one not in own]
    used: set[str] = set()
    plan.dependencies = _expanded(_get(project, "dependencies", list, str) + own, plan.name, extras, used)
    plan.extras = sorted(used)
    settings = _get(tools, "uv", dict)
    plan.settings = {key: value for key, value in settings.items() if key in _SETTINGS}
    unused = [f"optional-dependencies.{name}" for name in extras if name not in used]
    unused += [f"dependency-groups.{name}" for name in _get(file, "dependency-groups", dict)]
    unused += [f"tool.uv.{key}" for key in settings if key not in _SETTINGS]
    unused += [f"tool.{name}" for name in ("poetry", "pdm", "pixi") if name in tools]
    if "build-system" in file:
        unused.append("build-system (the project's own code is not installed: ship its modules)")
    _choose_sources(plan)
    unused += _locate_folders(plan.settings, folder)
    if unused:
        plan.notes.append(f"not used of pyproject.toml: {', '.join(unused)}")


def _expanded(requirements: list[str], project: str, extras: dict[str, Any], used: set[str]) -> list[str]:
    found = []
    for requirement in requirements:
        if name_of(requirement) != name_of(project):
            found.append(requirement)
            continue
        parts = _REQUIREMENT.fullmatch(requirement.strip())
        if parts is None or not parts[2]:
            raise PackagesError(f"{requirement!r} is the project itself: only `{project}[extra]` is possible")
        for wanted in parts[2].split(","):
            extra = next((name for name in extras if name_of(name) == name_of(wanted)), None)
            if extra is None:
                raise PackagesError(f"pyproject.toml has no optional-dependencies.{wanted.strip()}")
            if extra not in used:
                used.add(extra)
                found += _expanded(_get(extras, extra, list, str), project, extras, used)
    return found


def _choose_sources(plan: Plan) -> None:
    needed = set(map(name_of, plan.dependencies + plan.packages)) - {"isthmus"}
    sources = {
        name: one for name, one in _get(plan.settings, "sources", dict).items() if name_of(name) in needed
    }
    for name, source in sources.items():
        for one in source if isinstance(source, list) else [source]:
            if isinstance(one, dict) and ("path" in one or "workspace" in one):
                raise PackagesError(
                    f"pyproject.toml: tool.uv.sources.{name} is a path of the client, which is not sent: "
                    "ship its modules, or put its wheel into an index or at a URL"
                )
    plan.settings["sources"] = sources


def _locate_folders(settings: dict[str, Any], folder: str) -> list[str]:
    """Make paths absolute. Returns the words for folders of wheels that this machine does not have."""

    def located(place: str) -> str:
        return place if "://" in place else os.path.normpath(os.path.join(folder, place))

    for index in _get(settings, "index", list, dict):
        index["url"] = located(_get(index, "url", str))
    links = list(map(located, _get(settings, "find-links", list, str)))
    settings["find-links"] = [one for one in links if "://" in one or os.path.exists(one)]
    missing = (one for one in links if one not in settings["find-links"])
    return [f"{one} of tool.uv.find-links (a worker does not have it)" for one in missing]


def toml(value: Any) -> str:
    """A value in one line of TOML, for which the standard library has no writer."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{toml(key)} = {toml(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value, ensure_ascii=False, default=lambda date: date.isoformat())
