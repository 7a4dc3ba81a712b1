"""What a step's key needs beyond its code and arguments: its version, and the state of its files."""

from __future__ import annotations

import dataclasses
import hashlib
import logging
import os
import stat
import types
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.runtime.files.listing import files_of, walk
from isthmus_bridge.runtime.files.reading import digest

from .limits import HASHED_FILE_BYTES_MAX
from .steps import Step

_PLAIN: Final = frozenset({int, float, bool, str, bytes, type(None)})
#: Their attributes lead to the whole program.
_SHARED: Final = (type, types.ModuleType, logging.Logger)


class Files:
    """The files that a step reads. As an argument, they count as the executor of the step sees them."""

    def __init__(self, step: Step, parameters: Iterable[Any], own: Path) -> None:
        self.paths = (*step.files, *(one for one in objects_in(parameters) if isinstance(one, Path)))
        self._own = own

    def states(self) -> tuple[str | None, ...]:
        """On this machine. None stands for a file that cannot be seen."""
        return tuple(_state(path, self._own) for path in self.paths)

    __isthmus_key__ = states


def stamp_of(step: Step, parameters: Iterable[Any], own: Path) -> tuple[Any, ...]:
    """Empty if there is nothing to add. `own` is the pipeline's directory, which each run changes."""
    states = Files(step, parameters, own).states()
    return () if step.version is None and not states else (step.version, *states)


def files_in(value: Any, own: Path) -> tuple[tuple[str | None, ...], bool]:
    """The states of the paths in a step's value, and whether it has a frame that will read files later."""
    leaves = objects_in([value])
    is_lazy = any(type(leaf).__name__ == "LazyFrame" for leaf in leaves)
    return tuple(_state(leaf, own) for leaf in leaves if isinstance(leaf, Path)), is_lazy


def paths_in(value: Any) -> list[str]:
    """Those at any depth."""
    return [str(leaf) for leaf in objects_in([value]) if isinstance(leaf, Path)]


def objects_in(values: Iterable[Any]) -> list[Any]:
    """Also those in the attributes of objects, such as settings."""
    seen: set[int] = set()
    due = list(_leaves(list(values), seen))
    for leaf in due:
        if not isinstance(leaf, Path) and _is_record(leaf):
            due += _leaves([vars(leaf)], seen)
    return due


def _is_record(value: Any) -> bool:
    kind = type(value)
    if (
        issubclass(kind, _SHARED)
        or hasattr(kind, "__isthmus_key__")
        or kind.__module__.startswith("isthmus.")
    ):
        return False
    return type(getattr(value, "__dict__", None)) is dict


def _leaves(items: Collection[Any], seen: set[int]) -> Iterator[Any]:
    """The objects in containers and dataclasses, without numbers and texts."""
    if _PLAIN.issuperset(map(type, items)):
        return
    for item in items:
        if isinstance(item, (dict, list, tuple)):
            inner: Any = [*item.values(), *item] if isinstance(item, dict) else item
        elif isinstance(item, (set, frozenset)):
            inner = sorted(one for one in item if isinstance(one, Path))
        elif dataclasses.is_dataclass(item) and not isinstance(item, type):
            inner = [getattr(item, field.name, None) for field in dataclasses.fields(item)]
        else:
            yield item
            continue
        if id(item) not in seen:
            seen.add(id(item))
            yield from _leaves(inner, seen)


def _state_of_matches(name: str, own: Path) -> str:
    """Of a pattern or a URL, which does not count itself: its key may be renewed."""
    files = files_of(name, str(own))
    if not files[0].tail and files[0].size <= HASHED_FILE_BYTES_MAX:
        return digest(files[0].copies)
    return hashlib.sha256(repr([(one.tail, one.copies[0][1]) for one in files]).encode()).hexdigest()


def _state(path: Path | str, own: Path) -> str | None:
    try:
        if isinstance(path, str) or not (path := Path(os.path.expanduser(path))).exists():
            return _state_of_matches(str(path), own)
        found = path.stat()
        if stat.S_ISDIR(found.st_mode):
            return hashlib.sha256(repr(list(_listing(path.resolve(), own.resolve()))).encode()).hexdigest()
        if stat.S_ISREG(found.st_mode) and found.st_size <= HASHED_FILE_BYTES_MAX:
            return hashlib.sha256(path.read_bytes()).hexdigest()
    except OSError:
        return None
    return _facts(found)


def _listing(folder: Path, own: Path) -> Iterator[tuple[str, str]]:
    for path in walk(folder, str(own)):
        try:
            yield os.path.relpath(path, folder), _facts(os.stat(path))
        except OSError:
            continue


def _facts(found: os.stat_result) -> str:
    # Unpacking an archive can set the time of modification back, but not that of the change.
    return f"{found.st_size} {found.st_mtime_ns} {found.st_ctime_ns}"
