"""Holds a worker to the client's `uv.lock`. uv resolves again if the worker has a mirror, for example."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote, urlsplit

from isthmus_bridge.packages import local, tables
from isthmus_bridge.packages.plans import PackagesError
from isthmus_bridge.packages.tables import Table, get
from isthmus_bridge.packages.tree import Tree

__all__ = ["folder_of", "hold", "identity", "read"]


def read(tree: Tree, root: str) -> Table | None:
    """The lock of this workspace, with the worker's paths."""
    path = os.path.join(root, "uv.lock")
    if path not in tree.texts:
        return None
    lock = tables.parsed(tree.texts[path], path)
    for package in get(lock, "package", list, dict):
        if folder_of(package, root) is not None:
            # A lock has no dynamic versions, but the copy of each project has a version.
            package.setdefault("version", "0")
    for table in _tables(lock):
        for key in table.keys() & {"registry", "path", "directory", "editable", "virtual"}:
            if isinstance(table[key], str) and (found := local.path_of(table[key], root)):
                if key == "registry":
                    table[key] = tree.index(found, root)
                elif key == "path" or found in tree.used:
                    table[key] = tree.place(found)
                else:
                    table[key] = os.path.relpath(found, root)
    return lock


def folder_of(package: Table, root: str) -> str | None:
    """Where its sources are, if that is a folder."""
    source = get(package, "source")
    kinds = source.keys() & {"directory", "editable", "virtual"}
    return local.path_of(source[kinds.pop()], root) if kinds else None


def identity(package: Table) -> object:
    """What decides the installed files. The version of a folder does not."""
    return package["source"], None if folder_of(package, "/") else package.get("version")


def hold(new: list[Table], old: list[Table], root: str) -> bool:
    """Give a package the hashes that it had, so that uv checks them. Returns whether it must be the same.

    Raises `PackagesError` if it is another one.
    """
    origins = [_origin(one, root) for one in old]
    moved = [one for one in old if _origin(one, root) not in [_origin(other, root) for other in new]] or old
    pairs = [(one, old[origins.index(_origin(one, root))]) for one in new if _origin(one, root) in origins]
    pairs += [(one, moved[0]) for one in new if _origin(one, root) not in origins]
    are_same = [_hold(*pair, root) for pair in pairs]
    return all(are_same)


def _hold(new: Table, old: Table, root: str) -> bool:
    was, now = (f"{one.get('version')} {one['source'].get('git', '')}".strip() for one in (old, new))
    if folder_of(new, root) is not None and folder_of(old, root) is not None:
        return True
    if was != now:
        raise PackagesError(f"uv.lock has {old['name']} {was} where uv finds {now}")
    hashes = {_file_name(one): one["hash"] for one in _files(old) if "hash" in one}
    if not hashes:
        return _origin(new, root) == _origin(old, root)
    new["wheels"] = [one for one in new.get("wheels", []) if _file_name(one) in hashes]
    if "sdist" in new and _file_name(new["sdist"]) not in hashes:
        del new["sdist"]
    if not _files(new):
        raise PackagesError(f"the index has none of the files that uv.lock has for {old['name']}")
    for one in _files(new):
        one["hash"] = hashes[_file_name(one)]
    return True


def _origin(package: Table, root: str) -> list[str]:
    return [local.path_of(one, root) or one.rstrip("/") for one in package["source"].values()]


def _files(package: Table) -> list[Table]:
    return [*package.get("wheels", []), *([package["sdist"]] if "sdist" in package else [])]


def _file_name(file: Table) -> str:
    path = file.get("filename") or file.get("path") or urlsplit(file.get("url", "")).path
    return os.path.basename(unquote(path)).lower()


def _tables(value: Any) -> Iterator[Table]:
    if isinstance(value, dict):
        yield value
        # The paths of files are relative to their index.
        value = [one for key, one in value.items() if key not in {"wheels", "sdist"}]
    for one in value if isinstance(value, list) else ():
        yield from _tables(one)
