"""Finds the code of a module as this process has loaded it, or would load it now. Nothing is imported."""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import os
import pkgutil
import sys
import types
from collections.abc import Iterable
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any, NamedTuple

from isthmus_bridge.base.limits import CODES_KEPT_MAX
from isthmus_bridge.runtime import program_modules
from isthmus_bridge.runtime.imports import OWN, STANDARD, Stamp, history, is_installed, stamp
from isthmus_bridge.runtime.shipping.sessions import tenants
from isthmus_bridge.tasks.cached import bytecode, libraries, statements

__all__ = ["Finder", "Origin", "UnknownCode", "is_shipped", "loaded"]


class UnknownCode(Exception):
    """The code that a call would run cannot be told, so it neither finds nor stores a result."""


class Origin(NamedTuple):
    """A module that exists. A namespace package has only folders."""

    folders: tuple[str, ...] = ()
    library: str | None = None
    """Its version; empty for the standard library."""
    source: statements.Source | None = None
    opaque: bytes = b""
    """The digest of code that has no source, or is not that of its source."""
    path: str = ""


class Finder:
    """Its answers hold until a module is loaded, or a stamp in `watched` changes."""

    def __init__(self) -> None:
        self.watched: dict[str, Stamp | None] = {}
        self._found: dict[str, Origin | None] = {}

    def watch(self, *paths: str) -> None:
        """An answer depends on these files or folders."""
        self.watched.update({path: stamp(path) for path in paths if path not in self.watched})

    def find(self, name: str) -> Origin | None:
        """A name with a slash is a file, from a folder of the import path. Raises `UnknownCode`."""
        if name not in self._found:
            try:
                self._found[name] = self._by_path(name) if "/" in name else self._by_name(name)
            except OSError as error:
                raise UnknownCode(f"the module {name} cannot be read: {error}") from None
        return self._found[name]

    def available(self, folders: Iterable[str] = ()) -> set[tuple[str, bool]]:
        """The modules on the import path and in these folders, apart from installed ones.

        Each comes with whether this process may have searched before it was there.
        """
        found = set()
        for folder in {*_import_path(), *folders}:
            if is_installed(folder + os.sep) or (folder + os.sep).startswith(STANDARD):
                continue
            self.watch(folder)
            for _, name, is_package in pkgutil.iter_modules([folder]):
                path = os.path.join(folder, f"{name}/__init__.py" if is_package else f"{name}.py")
                is_new = (now := stamp(path)) is not None and now[3] >= history.began
                if name not in OWN:
                    found.add((name, is_new and path not in history.stamps and not is_shipped(path)))
        return found

    def _by_path(self, name: str) -> Origin | None:
        for path in (os.path.abspath(os.path.join(folder, name)) for folder in _import_path()):
            self.watch(path)
            if os.path.isfile(path):
                known = next((one for one in list(history.by_path) if os.path.abspath(one) == path), path)
                return self._own(known, "", (), is_loaded=False)
        return None

    def _by_name(self, name: str) -> Origin | None:
        package, _, last = name.rpartition(".")
        if name in OWN or name in {"__main__", "__mp_main__"}:
            return Origin(library="")
        parent = self.find(package) if package else None
        if parent is not None and parent.library is not None:
            return parent
        attributes = _attributes(sys.modules.get(name))
        spec = attributes.get("__spec__")
        if not isinstance(spec, ModuleSpec):
            spec = _search(last, parent.folders if parent else () if package else None)
        if spec is None:
            # Compiled libraries and programs make modules without files.
            if libraries.version(name) == "":
                return Origin(library="")
            self.watch(*(parent.folders if parent else _import_path()))
            return None
        folders = tuple(map(str, attributes.get("__path__") or spec.submodule_search_locations or ()))
        if not spec.has_location:
            return Origin(folders) if spec.origin is None else Origin(library="")
        path = str(spec.origin)
        library = libraries.of_file(spec.name if attributes.get("__spec__") else name, path)
        if library is None:
            path = getattr(spec.loader, "archive", path)
            return self._own(path, name if folders else package, folders, is_loaded=name in sys.modules)
        if path in history.stamps:
            _require_unchanged(path)
        elif library and name not in sys.modules:
            self.watch(path)
        return Origin(library=library)

    def _own(self, path: str, package: str, folders: tuple[str, ...], *, is_loaded: bool) -> Origin:
        versions = history.versions.get(path)
        if versions and is_loaded:
            text = versions[-1][0]
        else:
            if not is_loaded:
                self.watch(path)
            with open(path, "rb") as file:
                text = file.read()
            if is_loaded:
                _require_unchanged(path)
            elif versions and versions[-1][0] != text:
                raise _changed(path)
        # After a reload, other modules still have objects of the earlier version.
        if versions and (len(versions) > 1 or not _is_compiled_from(*versions[0])):
            return Origin(
                folders, opaque=b"".join(bytecode.read(code).digest for _, code in versions), path=path
            )
        source = statements.parse(text, package) if path.endswith(".py") else None
        opaque = b"" if source else hashlib.sha256(text).digest()
        return Origin(folders, None, source, opaque, path)


def loaded() -> dict[str, str]:
    """The files of the user's modules in this process, by the names for `Finder.find`."""
    paths = (path for path in list(history.by_path) if os.path.exists(path))
    found = {_portable(path): path for path in paths}
    for name, module in list(sys.modules.items()):
        path = _attributes(module).get("__file__")
        if not isinstance(path, str) or path.startswith(STANDARD) or is_installed(path):
            continue
        is_ours = name in history.early or name.partition(".")[0] in OWN or path in history.by_path
        if not is_ours and libraries.of_file(name, path) is None:
            found[name] = path
    return found


def is_shipped(path: str) -> bool:
    """Such a file is newer than the executor, but never changes."""
    return bool(tenants.folder) and path.startswith(tenants.folder + os.sep)


def _import_path() -> list[str]:
    return [
        os.path.abspath(folder) for folder in sys.path if isinstance(folder, str)
    ] + program_modules.folders


def _portable(path: str) -> str:
    """Another version of shipped code has the file in another folder."""
    path = os.path.abspath(path)
    for folder in _import_path():
        if path.startswith(folder + os.sep):
            rest = path[len(folder) :]
            if next((one for one in _import_path() if os.path.isfile(one + rest)), None) == folder:
                return f".{rest}"
    return path


def _attributes(module: Any) -> dict[str, Any]:
    # Not `getattr`, which would load a lazy module.
    is_module = issubclass(type(module), types.ModuleType)
    return object.__getattribute__(module, "__dict__") if is_module else {}


def _search(name: str, folders: tuple[str, ...] | None) -> ModuleSpec | None:
    try:
        if folders is None and name not in sys.modules:
            return importlib.util.find_spec(name)
        return PathFinder.find_spec(name, folders)
    except (ImportError, ValueError):
        return None


def _require_unchanged(path: str) -> None:
    now, then = stamp(path), history.stamps.get(path)
    if now is None or (now[:3] != then[:3] if then else now[3] >= history.began and not is_shipped(path)):
        raise _changed(path)


def _changed(path: str) -> UnknownCode:
    return UnknownCode(f"{path} may have changed since this executor has loaded it: call restart_executors()")


@functools.lru_cache(CODES_KEPT_MAX)
def _is_compiled_from(text: bytes, code: types.CodeType) -> bool:
    """Python keeps using a `.pyc` after an edit that leaves the size and the second of the file."""
    try:
        again = compile(text, code.co_filename, "exec", dont_inherit=True)
    except (SyntaxError, ValueError):
        return False
    return again == code or bytecode.read(again).digest == bytecode.read(code).digest
