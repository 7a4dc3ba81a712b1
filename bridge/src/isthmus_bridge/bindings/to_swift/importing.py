"""Imports the module that the user has named."""

from __future__ import annotations

import importlib
import os
import sys
import traceback
from pathlib import Path
from types import ModuleType


def load(given: str) -> tuple[str, ModuleType]:
    """The name under which workers import a module, and the module. Raises `ValueError`."""
    is_path = os.sep in given or given.endswith(".py") or given in (".", "..")
    path = Path(os.path.abspath(os.path.expanduser(given))) if is_path else None
    folder, name = (Path.cwd(), given) if path is None else _located(path)
    if ":" in name or not all(name.split(".")):
        raise ValueError(f"{given!r} is no module: give a name such as shop.prices, or a path")
    sys.path.insert(0, str(folder))
    sys.dont_write_bytecode = True
    # A module that reads its command line must not see ours.
    del sys.argv[1:]
    try:
        module = importlib.import_module(name)
    except (Exception, SystemExit) as error:
        raise ValueError(_failure(name, error)) from None
    local = folder.joinpath(*name.split("."))
    files = [one.resolve() for one in (Path(f"{local}.py"), local / "__init__.py") if one.is_file()]
    if files and Path(getattr(module, "__file__", None) or "/").resolve().parent not in [
        one.parent for one in files
    ]:
        raise ValueError(f"{files[0]} is hidden by Python's own module {name}: rename it")
    return name, module


def _located(path: Path) -> tuple[Path, str]:
    """The folder above the packages around a file, and its name from there."""
    if not path.exists():
        raise ValueError(f"there is no {path}: give the path or the name of a Python module")
    if path.name == "__init__.py":
        path = path.parent
    folder, parts = path.parent, [path.name.removesuffix(".py")]
    while (folder / "__init__.py").is_file() and folder != folder.parent:
        folder, parts = folder.parent, [folder.name, *parts]
    if any("." in part for part in parts):
        raise ValueError(f"Python cannot import {path}: give a package, or a file NAME.py without other dots")
    return folder, ".".join(parts)


def _failure(name: str, error: BaseException) -> str:
    environment = "give the python of its environment with --python"
    if isinstance(error, ModuleNotFoundError) and f"{name}.".startswith(f"{error.name}."):
        problem = f"neither {sys.executable} nor the current folder has a module {name}"
        return f"{problem}: give its path, or {environment}"
    frames = [one for one in traceback.extract_tb(error.__traceback__)[1:] if "importlib" not in one.filename]
    lines = [*traceback.format_list(frames), *traceback.format_exception_only(error)]
    remedy = f"Install that, or {environment}." * isinstance(error, ModuleNotFoundError)
    return f"importing {name} with {sys.executable} failed:\n{''.join(lines)}{remedy}".rstrip()
