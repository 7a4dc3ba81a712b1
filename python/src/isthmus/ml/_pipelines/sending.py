"""Gives a step copies of the files that only the client has."""

from __future__ import annotations

import contextlib
import copy
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import LimitExceeded
from isthmus_bridge.runtime.files.listing import fixed_part, walk
from isthmus_bridge.runtime.files.reading import opened, stamp_of
from isthmus_bridge.runtime.shipping import folders

from ..._services.places.finding import Source
from .limits import SENT_BYTES_MAX
from .stamps import objects_in


class Parcel(NamedTuple):
    """The files of one path."""

    #: What stands for the path in their folder.
    name: str
    files: dict[str, folders.File]


def parcels(sources: Mapping[str, Source]) -> dict[str, Parcel]:
    """Raises `LimitExceeded` if the files are too large."""
    if sum(file.size for source in sources.values() for file in source.files) > SENT_BYTES_MAX:
        raise LimitExceeded(
            f"no worker has {', '.join(sources)}, and a step is sent at most {SENT_BYTES_MAX >> 20} MiB of "
            "files. Copy them to a worker, or to a store with a URL"
        )
    found = {}
    for name, source in sources.items():
        path = os.path.expanduser(name)
        top = os.path.basename(os.path.abspath(path)) if os.path.exists(path) else ""
        found[name] = parcel = Parcel(top or path.removeprefix(fixed_part(path)), {})
        for file in source.files:
            with opened(file.copies) as raw:
                parcel.files[str(Path(top, file.tail))] = raw.read(), os.access(file.name, os.X_OK)
    return found


def _stamps(folder: str) -> dict[str, Any]:
    return {path: stamp_of(os.lstat(path))[:2] for path in walk(folder) if "__pycache__" not in path}


def with_copies(function: Callable[..., Any], sent: dict[str, Parcel], /, *args: Any, **kwargs: Any) -> Any:
    """Call the function with the paths of the copies. They stay, because its value may refer to them."""
    with contextlib.ExitStack() as stack:
        paths = {}
        for name, parcel in sent.items():
            folder = folders.Folder(folders.digest(parcel.files), parcel.files)
            stack.callback(folder.release)
            stack.callback(_refuse_changes, name, folder.path, _stamps(folder.path))
            paths[name] = Path(folder.path, parcel.name)

        def moved(value: Any) -> Any:
            inside = (one for one in objects_in([value]) if isinstance(one, Path))
            memo = {id(one): paths[str(one)] for one in inside if str(one) in paths}
            return copy.deepcopy(value, memo) if memo else value

        return function(*map(moved, args), **{name: moved(value) for name, value in kwargs.items()})


def _refuse_changes(name: str, folder: str, before: dict[str, Any]) -> None:
    if (now := _stamps(folder)) != before:
        for path in now.keys() - before.keys():
            os.remove(path)
        raise PermissionError(
            f"the step has written to a copy of {name}, or beside it, which the client would never see. "
            "Return the output, or pass a place for it as a string"
        )
