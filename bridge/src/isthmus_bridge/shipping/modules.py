"""Gives each version of shipped code its own entries in `sys.modules`, in a process that serves several."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.shipping.folders import File, Folder

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from isthmus_bridge.runtime.import_changes import Change

__all__ = ["MODULES", "WORKING", "Version"]

WORKING: Final = "working_dir"
MODULES: Final = "py_modules"
"""The two folders of shipped code. Both are on the import path, in this order."""

_SUFFIXES: Final = (".py", ".pyc", ".so")
_OF_THE_EXECUTOR: Final = sys.stdlib_module_names | {"__main__", "isthmus", "isthmus_bridge", "cloudpickle"}
"""Once imported, these are never exchanged, because the executor itself runs on them."""


class Version:
    """Shipped files, with the modules that were imported from them. Sessions with equal files share it."""

    def __init__(self, digest: str, files: Mapping[str, File]) -> None:
        self.digest = digest
        self.files = files
        self.folder = Folder(digest, files)
        tops = _top_names(files)
        self.shadows_standard_library = not sys.stdlib_module_names.isdisjoint(tops)
        self._tops = {name: is_regular for name, is_regular in tops.items() if name not in _OF_THE_EXECUTOR}
        self._own: dict[str, Any] = {}
        self._hidden: dict[str, Any] = {}
        """Modules of the worker that have the same names."""
        self.changes: list[Change] = []
        """What the imports of its modules have changed in the process."""

    def has(self, module: str) -> bool:
        """Whether this module is one of its own."""
        return module.partition(".")[0] in self._tops

    def enter(self) -> None:
        """Make its modules those of the process."""
        # As in Python's search, a folder without `__init__.py` does not take the place of a regular package.
        self._hidden = _take(
            {
                name
                for name, is_regular in self._tops.items()
                if name in sys.modules and (is_regular or not _attributes(name).get("__file__"))
            }
        )
        sys.modules.update(self._own)

    def leave(self) -> None:
        """Undo `enter`, and hide what has been imported from this version since."""
        self._own = _take({name for name in self._tops if name in self._own or self._is_own(name)})
        sys.modules.update(self._hidden)
        self._hidden = {}

    def release(self) -> None:
        """No session of this process uses it any more."""
        for path in list(sys.path_importer_cache):
            if str(path).startswith(self.folder.path):
                sys.path_importer_cache.pop(path, None)
        self.folder.release()

    def _is_own(self, name: str) -> bool:
        # Without a file, it is a namespace package, or an object that a module has put in its own place.
        file = _attributes(name).get("__file__")
        return not isinstance(file, str) or file.startswith(self.folder.path + os.sep)


def _top_names(paths: Iterable[str]) -> dict[str, bool]:
    """The top-level modules, each with whether it is more than a namespace package."""
    found: dict[str, bool] = {}
    for path in paths:
        if path.endswith(_SUFFIXES):
            _, top, *rest = path.split("/")
            name = top if rest else top.partition(".")[0]
            found[name] = found.get(name, False) or not rest or rest[0].startswith("__init__.")
    return found


def _attributes(name: str) -> dict[str, Any]:
    # Not `getattr`, which would load a lazy module.
    try:
        found: dict[str, Any] = object.__getattribute__(sys.modules.get(name), "__dict__")
    except AttributeError:
        return {}
    return found


def _take(tops: Collection[str]) -> dict[str, Any]:
    """Remove these modules and their submodules from `sys.modules`."""
    names = [name for name in list(sys.modules) if name.partition(".")[0] in tops] if tops else []
    return {name: sys.modules.pop(name) for name in names}
