"""Imports from the working folder of the Swift program that has started this cluster, and from its own.

They are not put on `sys.path`. Even at its end they would hide namespace packages, editable installations
and the folders that a task appends.
"""

from __future__ import annotations

import functools
import os
import stat
import sys
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any, Final

from isthmus_bridge.base.after_import import after_import

__all__ = ["explain", "folders", "install", "share_with_children"]

folders: Final[list[str]] = []
"""Empty unless the cluster belongs to a Swift program."""

_found: Final[dict[str, str]] = {}
"""The folder of each module that was found."""
_refused: Final[dict[str, str]] = {}
"""For each module that was passed over, the path that other users can change."""
_LOKY: Final = ("loky.backend.spawn", "joblib.externals.loky.backend.spawn")


def install() -> None:
    """Call this after the executor has added its other finders."""
    # The variables are removed, because a cluster that a task starts belongs to another program.
    working, program = (os.environ.pop(f"ISTHMUS_PROGRAM_{name}", "") for name in ("CWD", "FILE"))
    folders[:] = dict.fromkeys(filter(None, (working, os.path.dirname(program))))
    if folders:
        sys.meta_path.append(_Finder())
        for name in _LOKY:
            after_import(name, share_with_children)


def explain(name: str | None) -> str:
    """A sentence on why these folders have not supplied a module, and a space; empty if there is none."""
    if name in _refused:
        return (
            f"The module {name} beside the program is not imported, because {_refused[name]} belongs to "
            "another user or can be written by one: move the module, or correct that with chown or chmod. "
        )
    if not folders or not name:
        return ""
    top = name.partition(".")[0]
    if top == name:
        return f"It was also looked for in {' and '.join(folders)}. "
    hidden = top not in _found and next((folder for folder in folders if _search(top, folder)), None)
    return f"An installed or sent module {top} hides the one in {hidden}. " if hidden else ""


class _Finder:
    def find_spec(self, name: str, path: object = None, *_: object, **__: object) -> ModuleSpec | None:
        # Libraries try to import the standard modules of other platforms.
        if path is not None or name in sys.stdlib_module_names:
            return None
        _refused.pop(name, None)
        for folder in folders:
            spec = _search(name, folder)
            if spec is None:
                continue
            places = filter(None, (spec.origin, spec.cached, *(spec.submodule_search_locations or ())))
            if exposed := next(filter(None, map(_exposed_part, places)), None):
                _refused[name] = exposed
                continue
            _found[name] = folder
            return spec
        return None


def _search(name: str, folder: str) -> ModuleSpec | None:
    spec = PathFinder.find_spec(name, [folder])
    if spec is None or spec.origin is not None:
        return spec
    # A folder of data, such as `yaml`, must not pass for the optional library of that name.
    package = os.path.join(folder, name)
    spec.submodule_search_locations = [package]
    has_code = any(file.endswith(".py") for _, _, files in os.walk(package) for file in files)
    return spec if has_code else None


def _exposed_part(path: str) -> str | None:
    """The path itself or a folder above it, if another user can change that."""
    for whole in (path, os.path.realpath(path)):
        part = whole
        while True:
            # In a sticky folder such as /tmp, others can add modules, but cannot replace a subfolder.
            if _is_exposed(part, may_be_sticky=part not in (whole, os.path.dirname(whole), *folders)):
                return part
            if part == os.path.dirname(part):
                break
            part = os.path.dirname(part)
    return None


def _is_exposed(path: str, *, may_be_sticky: bool) -> bool:
    try:
        status = os.stat(path)
    except OSError:
        # Nothing can be imported from there. Compiled files need not exist yet.
        return False
    if status.st_uid not in {0, os.geteuid()}:
        return True
    if may_be_sticky and status.st_mode & stat.S_ISVTX:
        return False
    is_shared = status.st_mode & stat.S_IWGRP and not _has_private_group(path, status.st_gid)
    return bool(is_shared or status.st_mode & stat.S_IWOTH)


def _has_private_group(path: str, number: int) -> bool:
    """Many systems give each user a group of the same name, which may write all new files."""
    import grp
    import pwd

    try:
        user, group = pwd.getpwuid(os.geteuid()).pw_name, grp.getgrgid(number)
        has_list = sys.platform != "linux" or "system.posix_acl_access" in os.listxattr(path)
    except (KeyError, OSError):
        return False
    return {group.gr_name, *group.gr_mem} == {user} and not has_list


def share_with_children(spawn: Any) -> None:
    """A child that is not forked has no such finder, so it gets the folders that are in use as its path."""
    plain = spawn.get_preparation_data

    @functools.wraps(plain)
    def prepare(*args: Any, **kwargs: Any) -> Any:
        data = plain(*args, **kwargs)
        return data | {"sys_path": [*data["sys_path"], *(one for one in folders if one in _found.values())]}

    spawn.get_preparation_data = prepare
