"""Compares the `packages` of a client with what a process of an engine has. Nothing is installed there.

A package that the process lacks fails at its import.
"""

from __future__ import annotations

import os
import re
import sys
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.installed import installed
from isthmus_bridge.packages import local, plans

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["check"]

_FILE: Final = re.compile(r"(?:-[rc]|--requirement|--constraint)[\s=]*(.+)")
_OF_INSTALLING: Final = re.compile(r"-[if]|--(?!editable|group)")
"""These options say only where and how packages are found."""
_ADVICE: Final = 'submit it with backend="native"'


def check(request: str) -> None:
    """Raise `RuntimeError` unless this process has only versions that the request allows."""
    # Ray, Dask and Celery all depend on it.
    from packaging.requirements import InvalidRequirement, Requirement

    plan = plans.of(request.encode())
    versions = installed()
    lines = [*plan.packages, *_requirements_in(plan.lines, plan.path(plan.cwd), plan, set())]
    for line in [*lines, *(_of_project(plan) if plan.is_project else ())]:
        try:
            wanted = Requirement(line)
        except InvalidRequirement:
            raise RuntimeError(f"an engine cannot get {line} from the client's packages: {_ADVICE}") from None
        name = plans.name_of(line)
        if (
            name == "isthmus"
            or name not in versions
            or not (wanted.marker is None or wanted.marker.evaluate())
        ):
            continue
        if wanted.url or not wanted.specifier.contains(versions[name], prereleases=True):
            raise RuntimeError(
                f"the client's packages ask for {line}, but the engine's worker has "
                f"{name}=={versions[name]}. Ask for that version, install the client's there, or {_ADVICE}"
            )


def _requirements_in(lines: list[str], folder: str, plan: plans.Plan, seen: set[str]) -> Iterator[str]:
    texts = {plan.path(name): text for name, text in plan.files.items()}
    for line in lines:
        named = _FILE.fullmatch(line)
        path = local.path_of(named[1], folder) if named else None
        if path in texts and path not in seen:
            seen.add(path)
            yield from _requirements_in(local.logical_lines(texts[path]), os.path.dirname(path), plan, seen)
        elif path not in seen and (named or not _OF_INSTALLING.match(line)):
            yield line.partition(" --")[0].strip()


def _of_project(plan: plans.Plan) -> Iterator[str]:
    """Its dependencies, and the locked versions of all that they need."""
    document = _table(plan.files["pyproject.toml"])
    project = document.get("project", {})
    if "dependencies" in project.get("dynamic", ()):
        yield "the dynamic dependencies of the project"
    yield from project.get("dependencies", ())
    needed = [plans.name_of(line) for line in project.get("dependencies", ())]
    sources = set(map(plans.name_of, document.get("tool", {}).get("uv", {}).get("sources", ())))
    yield from (f"{name} @ tool.uv.sources" for name in needed if name in sources)
    locks = [text for name, text in plan.files.items() if os.path.basename(name) == "uv.lock"]
    locked = [package for text in locks for package in _table(text).get("package", ())]
    for name in needed:
        for package in (one for one in locked if one["name"] == name and "version" in one):
            # A lock may have a version for each platform.
            markers = " or ".join(f"({one})" for one in package.get("resolution-markers", ()))
            yield f"{name}=={package['version']}" + (f" ; {markers}" if markers else "")
            needed += {one["name"] for one in package.get("dependencies", ())}.difference(needed)


def _table(text: str) -> dict[str, Any]:
    # The workers of an engine need not have the tomli of `packages.tables`.
    if sys.version_info >= (3, 11):
        import tomllib as reader
    else:
        import tomli as reader
    return reader.loads(text)
