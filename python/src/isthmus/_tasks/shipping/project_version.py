"""Reads a dynamic version where it is plain text. Workers cannot, since they do not get the sources."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import Final

from isthmus_bridge.packages import tables
from isthmus_bridge.packages.plans import PackagesError
from isthmus_bridge.packages.tables import Table, get

_VERSION: Final = re.compile(r"\d+(\.\d+)*((a|b|rc)\d+)?(\.post\d+)?(\.dev\d+)?")


def dynamic_version(folder: str, text: str) -> str:
    """That of this `pyproject.toml`. It is empty in any doubt, and the worker then checks if it matters."""
    try:
        document = tables.parsed(text, folder)
        found = _read(Path(folder), document) if "version" in get(document, "project.dynamic", list) else ""
    # The environment of a task gets this package from its worker, without tomli.
    except (PackagesError, ImportError, OSError, SyntaxError, ValueError):
        return ""
    return found if _VERSION.fullmatch(found) else ""


def _read(folder: Path, document: Table) -> str:
    backend = get(document, "build-system.build-backend", str)
    # A plugin of the build may change the version.
    if any(
        not re.match(r"(setuptools|wheel|hatchling|flit[-_]core)(?![\w.-])", one)
        for one in get(document, "build-system.requires", list, str)
    ):
        return ""
    if backend == "hatchling.build" and get(document, "tool.hatch.version").keys() == {"path"}:
        file = folder / get(document, "tool.hatch.version.path", str)
        has_hooks = get(document, "tool.hatch.metadata.hooks")
        return "" if has_hooks else _constant(file, "__version__", "VERSION", "version")
    if backend == "flit_core.buildapi":
        module = get(document, "tool.flit.module.name", str) or get(document, "project.name", str)
        return _attribute(folder, f"{module.replace('-', '_')}.__version__")
    if backend not in {"", "setuptools.build_meta"} or any(folder.glob("setup.*")):
        return ""
    source = get(document, "tool.setuptools.dynamic.version")
    if "file" in source:
        return Path(folder, get(source, "file", str)).read_text("utf-8").strip()
    is_usual = get(document, "tool.setuptools.package-dir") in ({}, {"": "src"})
    return _attribute(folder, get(source, "attr", str)) if is_usual else ""


def _attribute(folder: Path, dotted: str) -> str:
    module, _, name = dotted.replace(".", "/").rpartition("/")
    places = (folder / f"{top}/{module}{end}" for top in (".", "src") for end in (".py", "/__init__.py"))
    files = list(filter(Path.is_file, places))
    return _constant(files[0], name) if len(files) == 1 else ""


def _constant(file: Path, *names: str) -> str:
    """The string of the only assignment to one of these names."""
    module = ast.parse(file.read_bytes())
    named = (one for one in ast.walk(module) if isinstance(one, ast.Name) and one.id in names)
    targets = [one for one in named if isinstance(one.ctx, ast.Store)]
    for line in module.body:
        if isinstance(line, ast.Assign) and line.targets == targets and isinstance(line.value, ast.Constant):
            return line.value.value if isinstance(line.value.value, str) else ""
    return ""
