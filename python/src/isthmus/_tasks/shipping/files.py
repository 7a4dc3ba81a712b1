"""Finds and reads the files of `py_modules` and `working_dir`.

Symbolic links are followed. Empty and hidden folders, hidden files, `__pycache__`, `node_modules`, virtual
environments and folders with a `CACHEDIR.TAG` are skipped. Above the limits, the client raises
`LimitExceeded` before it sends anything.
"""

from __future__ import annotations

import fnmatch
import os
import stat
import sys
import types
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING, Final, TypeAlias

from isthmus_bridge.runtime.shipping.folders import File
from isthmus_bridge.runtime.shipping.modules import EMPTY, MODULES, WORKING

from ...errors import LimitExceeded
from .limits import CODE_BYTES_MAX, CODE_FILES_MAX

if TYPE_CHECKING:
    from typing_extensions import Self

#: An item of `py_modules`.
Module: TypeAlias = str | os.PathLike[str] | types.ModuleType
#: The local files and folders, by their names on the workers.
Sources: TypeAlias = dict[str, str]

#: Besides these, hidden names are left out: they are the state of tools, or secrets such as `.env`.
_LEFT_OUT: Final = frozenset({"__pycache__", "node_modules"})
#: A folder that contains one of these is a virtual environment or a cache.
_MARKS: Final = ("pyvenv.cfg", "conda-meta", "CACHEDIR.TAG")
#: Hidden names that belong to tools, so that no program misses them.
_OF_TOOLS: Final = (
    ".git*",
    ".hg*",
    ".venv",
    ".*_cache",
    ".idea",
    ".vscode",
    ".DS_Store",
    ".ipynb_checkpoints",
)


class Selection(str):
    """The path of a `working_dir` of `isthmus run`, with its patterns. Empty folders are sent too.

    A pattern with a slash matches the path in the folder, and any other the name at any depth.
    """

    __slots__ = ("_exclude", "_include", "_used", "hidden", "origins")
    _include: Sequence[str]
    _exclude: Sequence[str]
    _used: set[str]
    #: The hidden names that were left out although a program may read them.
    hidden: list[str]
    #: The `origin_of` each folder that was sent, by its path in this one.
    origins: dict[str, str]

    def __new__(cls, path: str, include: Sequence[str], exclude: Sequence[str]) -> Self:
        self = super().__new__(cls, os.path.abspath(path))
        self._include, self._exclude, self._used, self.hidden = include, exclude, set(), []
        self.origins = {}
        return self

    def wants(self, name: str, is_usual: bool) -> bool:
        """Whether to send what has this path in the folder."""
        if _matching(name, self._exclude):
            return False
        # A hidden folder is sent with all that it contains.
        with_folders = accumulate(name.split("/"), os.path.join)
        found = {pattern for one in with_folders for pattern in _matching(one, self._include)}
        self._used |= found
        is_hidden = not is_usual and os.path.basename(name).startswith(".")
        if is_hidden and not found and not _matching(name, _OF_TOOLS):
            self.hidden.append(name)
        return is_usual or (is_hidden and bool(found))

    def unused(self) -> list[str]:
        """The patterns to include that have matched nothing."""
        return [pattern for pattern in self._include if pattern not in self._used]


def _matching(name: str, patterns: Sequence[str]) -> list[str]:
    def matches(pattern: str) -> bool:
        if "/" not in pattern:
            return fnmatch.fnmatchcase(os.path.basename(name), pattern)
        return fnmatch.fnmatchcase(name, pattern.removeprefix("./").lstrip("/"))

    return [pattern for pattern in patterns if matches(pattern.rstrip("/"))]


def sources(py_modules: Sequence[Module], working_dir: str | os.PathLike[str] | None) -> Sources:
    """Check both arguments, and make their paths absolute."""
    if not isinstance(py_modules, (list, tuple)):
        raise TypeError(f"py_modules is a list of modules or of their paths, not {py_modules!r}")
    found: Sources = {}
    for module in py_modules:
        path = _path_of(module)
        name = f"{MODULES}/{os.path.basename(path)}"
        if found.setdefault(name, path) != path:
            raise ValueError(f"py_modules has two modules with one name: {found[name]} and {path}")
    if isinstance(working_dir, Selection):
        found[WORKING] = working_dir
    elif working_dir is not None:
        if not isinstance(working_dir, (str, os.PathLike)):
            raise TypeError(f"working_dir is the path of a folder, not {working_dir!r}")
        working_dir = os.path.expanduser(working_dir)
        if not os.path.isdir(working_dir):
            raise NotADirectoryError(f"working_dir is the path of a folder, and {working_dir} is none")
        found[WORKING] = os.path.abspath(working_dir)
    return found


def _path_of(module: Module) -> str:
    if isinstance(module, types.ModuleType):
        # A submodule cannot be imported without its package.
        top = sys.modules.get(module.__name__.partition(".")[0], module)
        places = list(dict.fromkeys(getattr(top, "__path__", None) or [getattr(top, "__file__", None)]))
        if len(places) != 1 or not places[0] or top.__name__ == "__main__":
            raise ValueError(
                f"py_modules: {top.__name__} has no single file or folder to import: give a path"
            )
        module = places[0]
    if not isinstance(module, (str, os.PathLike)):
        raise TypeError(f"py_modules contains modules or their paths, not {module!r}")
    path = os.path.abspath(os.path.expanduser(module))
    if not os.path.exists(path):
        raise FileNotFoundError(f"py_modules: {path} does not exist: give a module, or its file or folder")
    name = os.path.basename(path)
    if not os.path.isdir(path):
        name = name.partition(".")[0] if name.endswith((".py", ".so")) else ""
    if not name.isidentifier():
        raise ValueError(
            f"py_modules: {path} cannot be imported: give a .py file or the folder of a package. A folder "
            "that contains modules can be the working_dir"
        )
    return path


def read(found: Sources) -> dict[str, File]:
    """The files as they are now. Raises `LimitExceeded` before it reads any, and `OSError`."""
    listed: list[tuple[int, str, str, bool]] = []
    size = count = 0
    files: dict[str, File] = {}
    for top, source in found.items():
        selection = source if isinstance(source, Selection) else None
        for name, path, status in _walk(top, source, os.stat(source), (), selection):
            count += 1
            if selection is not None and stat.S_ISDIR(status.st_mode):
                origin = origin_of(path)
                selection.origins[name.partition("/")[2]] = origin
                files[f"{name}/{EMPTY}"] = os.fsencode(origin), False
            if stat.S_ISREG(status.st_mode):
                listed.append((status.st_size, name, path, bool(status.st_mode & stat.S_IXUSR)))
                size += status.st_size
            if count > CODE_FILES_MAX:
                raise _too_much(f"{CODE_FILES_MAX} files and folders, at {path}")
            if size > CODE_BYTES_MAX:
                largest, _, where, _ = max(listed)
                raise _too_much(f"{CODE_BYTES_MAX >> 20} MiB; {where} has {largest} bytes", size)
    for _, name, path, is_executable in listed:
        with open(path, "rb") as file:
            files[name] = file.read(), is_executable
    return files


def origin_of(folder: str) -> str:
    """Says whether the content of a folder is sent through a link, and through which.

    The driver worker returns this text with the files, which may come back to another process.
    """
    if not os.path.islink(folder) or any(os.path.lexists(os.path.join(folder, mark)) for mark in _MARKS):
        return "folder"
    return f"link to {os.readlink(folder)}"


def _walk(
    name: str,
    path: str,
    status: os.stat_result,
    above: tuple[os.stat_result, ...],
    selection: Selection | None,
) -> Iterator[tuple[str, str, os.stat_result]]:
    """Everything at and below a path. Links are followed, except those that lead nowhere or in a circle."""
    yield name, path, status
    if not stat.S_ISDIR(status.st_mode) or any(os.path.samestat(status, one) for one in above):
        return
    children = sorted(os.listdir(path))
    if above and any(mark in children for mark in _MARKS):
        return
    for child in children:
        inner = os.path.join(path, child)
        is_wanted = not child.startswith(".") and child not in _LEFT_OUT
        if selection is not None:
            is_wanted = selection.wants(f"{name}/{child}".partition("/")[2], is_wanted)
        if is_wanted and os.path.exists(inner):
            yield from _walk(f"{name}/{child}", inner, os.stat(inner), (*above, status), selection)


def _too_much(what: str, size: int = 0) -> LimitExceeded:
    return LimitExceeded(
        f"py_modules and working_dir have more than {what}. Nothing was sent. Give only the packages that "
        "tasks need; send data with `client.put`, or keep it where the workers can read it",
        size,
    )
