"""The files that a path, a folder, a pattern or a URL stands for in this process."""

from __future__ import annotations

import contextlib
import errno
import fnmatch
import functools
import glob
import os
import re
import stat
import zipfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import is_url, joined, shown
from isthmus_bridge.runtime.files.reading import Copy, digest, stamp_of

__all__ = ["Found", "digests", "files_of", "fixed_part", "look", "walk"]

#: Each object takes a request for its version, and so many are made at once.
_REQUESTS_MAX: Final = 16
#: Copies are compared for each reader and each step, but read only once while their stamps stay.
_digest: Final = functools.lru_cache(1 << 16)(digest)


class Found(NamedTuple):
    """One file."""

    name: str
    """As the user knows it, without secrets."""
    tail: str
    """Its name below the folder, or below the fixed part of the pattern. Machines are compared by this."""
    copies: tuple[Copy, ...]
    """All have the same content."""
    inner: str | None = None
    """The member or sheet, if the name leads into an archive."""
    is_stream: bool = False

    @property
    def size(self) -> int:
        """In bytes."""
        return int(self.copies[0][1][0])


def _is_marker(tail: str) -> bool:
    """Spark and others leave markers and checksums beside their parts."""
    return any(part.startswith((".", "_")) for part in tail.split("/"))


def fixed_part(pattern: str) -> str:
    """The folders before the first wildcard, with their slash."""
    return "".join(re.split(r"[*?[]", pattern)[0].rpartition("/")[:2])


def _local(name: str, tail: str = "") -> Found:
    status = os.stat(name)
    is_stream = not stat.S_ISREG(status.st_mode)
    return Found(name, tail, ((os.path.realpath(name), stamp_of(status)),), None, is_stream)


def walk(folder: str | Path, *skipped: str) -> Iterator[str]:
    """All files below a folder and its links, in a fixed order. `skipped` are real paths of folders."""
    seen = set(skipped)
    for place, folders, files in os.walk(folder, followlinks=True):
        real = os.path.realpath(place)
        if real in seen:
            folders.clear()
            continue
        seen.add(real)
        folders.sort()
        yield from (os.path.join(place, name) for name in sorted(files))


def _of_path(pattern: str, all_but: str | None) -> list[Found]:
    if os.path.isdir(pattern):
        paths = Path(pattern).rglob("*") if all_but is None else walk(pattern, os.path.realpath(all_but))
        tails = {str(path): os.path.relpath(path, pattern) for path in paths if os.path.isfile(path)}
        return [_local(*one) for one in sorted(tails.items()) if all_but or not _is_marker(one[1])]
    if os.path.exists(pattern):
        return [_local(pattern)]
    for outer in Path(pattern).parents if all_but is None else ():
        if os.path.isfile(outer) and zipfile.is_zipfile(outer):
            return [_local(str(outer))._replace(name=pattern, inner=str(Path(pattern).relative_to(outer)))]
    names = sorted(path for path in glob.glob(pattern, recursive=True) if not os.path.isdir(path))
    return [_local(name, os.path.relpath(name, fixed_part(pattern) or ".")) for name in names]


def _matches(parts: Sequence[str], pattern: Sequence[str]) -> bool:
    """As `glob` does."""
    if not parts or not pattern:
        return not parts and not pattern
    is_seen = not parts[0].startswith(".") or pattern[0].startswith(".")
    if pattern[0] == "**":
        return _matches(parts, pattern[1:] or ["*"]) or (is_seen and _matches(parts[1:], pattern))
    return is_seen and fnmatch.fnmatchcase(parts[0], pattern[0]) and _matches(parts[1:], pattern[1:])


def _object(url: str, tail: str = "") -> Found:
    url = joined(url, tail)
    return Found(shown(url), tail, ((url, stores.stamp(url)),))


def _of_url(url: str, is_whole: bool) -> list[Found]:
    with contextlib.suppress(FileNotFoundError):
        return [_object(url)]
    base, mark, query = url.partition("?")
    if inside := re.fullmatch(r"(.*?://.*?/.*?\.(?:zip|xlsx))/(.+)", base, re.IGNORECASE):
        with contextlib.suppress(FileNotFoundError):
            return [_object(inside[1] + mark + query)._replace(name=shown(url), inner=inside[2])]
    tails = [tail for tail in stores.below(url) if is_whole or not _is_marker(tail)]
    key = shown(url).partition("://")[2].partition("/")[2]
    if not tails and glob.escape(key) != key:
        wild = key.removeprefix(fixed_part(key))
        url = base.removesuffix(wild) + mark + query
        tails = stores.below(url, deep="/" in wild or "**" in wild)
        tails = [tail for tail in tails if _matches(tail.split("/"), wild.split("/"))]
    with ThreadPoolExecutor(_REQUESTS_MAX, "isthmus-files") as pool:
        return list(pool.map(lambda tail: _object(url, tail), tails))


def files_of(name: str, all_but: str | None = None) -> list[Found]:
    """At least one file, in the order of their names; or else `OSError`.

    A folder stands for its tables. With `all_but`, it stands for all that is not in that other folder.
    """
    name = os.path.expanduser(name)
    if found := _of_url(name, all_but is not None) if is_url(name) else _of_path(name, all_but):
        for one in () if all_but or is_url(name) else found:
            if not one.is_stream and not os.access(one.copies[0][0], os.R_OK):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), one.name)
        return found
    name = shown(name)
    cause = "no file matches the pattern" if glob.escape(name) != name else "there is no such file"
    raise FileNotFoundError(errno.ENOENT, "the folder has no files" if os.path.isdir(name) else cause, name)


def _first(spellings: Sequence[str], all_but: str | None) -> list[Found] | OSError:
    try:
        found = files_of(spellings[0], all_but)
    except OSError as error:
        return _first(spellings[1:], all_but) if spellings[1:] else error.with_traceback(None)
    if all_but is None and any(one.is_stream for one in found):
        return OSError(errno.ESPIPE, "a pipe or a device can only be read by the client", spellings[0])
    return found


def look(names: Sequence[Sequence[str]], all_but: str | None) -> list[list[Found] | OSError]:
    """The task that asks a worker. Each name has some spellings, of which the first that exists counts."""
    return [_first(spellings, all_but) for spellings in names]


def digests(files: Sequence[Found]) -> list[str]:
    """The task that tells whether files with other stamps are copies."""
    return [_digest(one.copies) for one in files]
