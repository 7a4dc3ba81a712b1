"""What a step's key needs beyond its code and arguments: its version, and the state of its files."""

from __future__ import annotations

import dataclasses
import hashlib
import os
import stat
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from .limits import HASHED_FILE_BYTES_MAX
from .steps import Step

_PLAIN: Final = frozenset({int, float, bool, str, bytes, type(None)})


def stamp_of(step: Step, parameters: Iterable[Any], own: Path) -> tuple[Any, ...]:
    """Empty if there is nothing to add. `own` is the pipeline's directory, which each run changes."""
    for path in step.files:
        if not path.exists():
            raise FileNotFoundError(f"the step {step.name!r} depends on {path}, which does not exist")
    states = [_state(path, own) for path in (*step.files, *_paths(parameters))]
    return () if step.version is None and not states else (step.version, *states)


def files_in(value: Any, own: Path) -> tuple[tuple[str | None, ...], bool]:
    """The states of the paths in a step's value, and whether it has a frame that will read files later."""
    leaves = list(_leaves([value], set()))
    is_lazy = any(type(leaf).__name__ == "LazyFrame" for leaf in leaves)
    return tuple(_state(leaf, own) for leaf in leaves if isinstance(leaf, Path)), is_lazy


def _paths(parameters: Iterable[Any]) -> Iterator[Path]:
    return (leaf for leaf in _leaves(list(parameters), set()) if isinstance(leaf, Path))


def _leaves(items: Collection[Any], seen: set[int]) -> Iterator[Any]:
    """The objects in containers and dataclasses, without numbers and texts."""
    if _PLAIN.issuperset(map(type, items)):
        return
    for item in items:
        if isinstance(item, (dict, list, tuple)):
            inner = item.values() if isinstance(item, dict) else item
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


def _state(path: Path, own: Path) -> str | None:
    try:
        found = path.stat()
        if stat.S_ISDIR(found.st_mode):
            return hashlib.sha256(repr(list(_listing(path.resolve(), own.resolve()))).encode()).hexdigest()
        if stat.S_ISREG(found.st_mode) and found.st_size <= HASHED_FILE_BYTES_MAX:
            return hashlib.sha256(path.read_bytes()).hexdigest()
    except OSError:
        # It may exist only on the workers.
        return None
    return _facts(found)


def _listing(folder: Path, own: Path) -> Iterator[tuple[str, str]]:
    seen = {str(own)}
    for place, folders, files in os.walk(folder, followlinks=True):
        real = os.path.realpath(place)
        if real in seen:
            folders.clear()
            continue
        seen.add(real)
        folders.sort()
        for name in sorted(files):
            path = os.path.join(place, name)
            try:
                yield os.path.relpath(path, folder), _facts(os.stat(path))
            except OSError:
                continue


def _facts(found: os.stat_result) -> str:
    # Unpacking an archive can set the time of modification back, but not that of the change.
    return f"{found.st_size} {found.st_mtime_ns} {found.st_ctime_ns}"
