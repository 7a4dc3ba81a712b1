"""Finds the files that a cached call leaves behind. A hit stands for them too, so they must be unchanged.

Python reports what it writes. What compiled code and child processes write shows only in the times of files,
so the folders that the call names or returns are searched, and the working folder for likely names.

A name is likely if it starts with a mentioned string, or in the working folder ends with one, or if a child
process wrote to a disk meanwhile. A search ends after 10,000 unchanged entries, and leaves out hidden files,
Python source and files that are still open for writing. Beyond 64 MiB or about 1,000 files, size and time
stand for the content. Of a file that was only appended to, the last 64 KiB are compared.
"""

from __future__ import annotations

import collections
import contextlib
import gc
import glob
import itertools
import logging
import os
import resource
import stat
import time
import types
from collections.abc import Collection, Iterable, Iterator
from pathlib import PurePath
from typing import Any, Final
from urllib.parse import unquote

from isthmus_bridge.base.limits import (
    INPUT_FILE_BYTES_MAX,
    INPUT_FOLDER_ENTRIES_MAX,
    INPUT_VALUES_SEARCHED_MAX,
    OUTPUT_FILE_COST_BYTES,
    OUTPUT_NAME_PART_MIN,
)
from isthmus_bridge.runtime.imports import OWN, stamp
from isthmus_bridge.tasks.cached.inputs import (
    APPENDED,
    DATABASE,
    FILE,
    NAMES,
    NO_DATA,
    PATH,
    PRESENCE,
    is_data,
    is_run_records,
)
from isthmus_bridge.tasks.cached.overlaps import Overlaps

__all__ = ["Outputs", "paths_in"]

#: Linux takes the times of files from this clock, which lags by some milliseconds. `time` has no name for it.
_CLOCK_REALTIME_COARSE: Final = 5
_NUMBERS: Final = frozenset({type(None), bool, int, float, complex})
#: Their attributes lead to the whole program.
_SHARED: Final = (type, types.ModuleType, types.FunctionType, types.FrameType, logging.Logger)


class Outputs:
    """Those of one call, which begins now."""

    def __init__(self, *, is_elsewhere: bool = False) -> None:
        """`is_elsewhere` says that another task has done the work, at an unknown time."""
        #: By the absolute path: the path as the call has spelt it, and whether it has only appended.
        self.written: dict[str, tuple[str, bool]] = {}
        #: Folders that the call has made or given to a child. Only their files count, since libraries leave
        #: empty ones that end with the process.
        self.folders: set[str] = set()
        self.has_children = False
        self.began = 0 if is_elsewhere else time.clock_gettime_ns(_CLOCK_REALTIME_COARSE)
        self.overlaps = Overlaps(self.began)
        self._sizes_before = 0
        self._bytes_before = _bytes_written()
        self._blocks_before = _blocks_of_children()

    def note(self, path: str, *, appends: bool) -> None:
        """The call is about to write this file through Python."""
        whole = os.path.abspath(path)
        if whole in self.written:
            appends = appends and self.written[whole][1]
        elif appends:
            self._sizes_before += _size(path)
        self.written[whole] = path, appends
        if not appends and is_data(whole) and whole != os.devnull:
            self.overlaps.announce(whole)

    def found(
        self, returned: Collection[str], texts: Collection[str], read: Collection[str]
    ) -> set[tuple[str, str]]:
        """The kind and the name of each output, once the call has ended.

        `returned` are the paths in its result, `texts` all that it mentions, and `read` the absolute paths
        that it has opened for reading.
        """
        files = set(filter(os.path.isfile, returned))
        found: set[tuple[str, str]] = set()
        needed_whole = {*read, *map(os.path.abspath, files)}
        for whole, (path, appends) in self.written.items():
            if appends and whole not in needed_whole and os.path.isfile(path):
                found.add((f"{APPENDED} {_size(path)}", path))
            else:
                files.add(path)
        guessed = set(self._unseen({*texts, *self.folders}, read))
        for folder in filter(os.path.isdir, returned):
            changed, places = self._search(folder)
            guessed.update(changed)
            found.add((PRESENCE, folder))
            found.update((NAMES, place) for place in places)
        guessed = {path for path in guessed if os.path.abspath(path) not in self.written}
        found |= _compared(files | _without_open_files(guessed))
        return {(kind, path) for kind, path in found if is_data(path)}

    def _unseen(self, texts: Collection[str], read: Collection[str]) -> Iterator[str]:
        """The changed files that these texts lead to."""
        has_more = self.has_children or self._has_written_more()
        opened = [*self.written, *read]
        for folder in filter(is_data, filter(os.path.isdir, texts)):
            start = os.path.abspath(folder) + os.sep
            # Another task may have written there for the call. If Python has shown the files that the call
            # uses there, a search would only make it slow.
            if has_more or not any(path.startswith(start) for path in opened):
                yield from self._search(folder)[0]
        if _blocks_of_children() != self._blocks_before:
            yield from self._search(".")[0]
        for path in _likely_names(texts) if has_more else ():
            if os.path.isdir(path):
                yield from self._search(path)[0]
            elif self._is_changed(path):
                yield path

    def _has_written_more(self) -> bool:
        """Whether this process has written other bytes than the files that Python has reported explain."""
        now = _bytes_written()
        if now is None or self._bytes_before is None:
            return True
        written = now - self._bytes_before - self.overlaps.bytes_written
        return written != sum(map(_size, self.written)) - self._sizes_before

    def _is_changed(self, path: str) -> bool:
        now = stamp(path)
        return now is not None and now[-1] >= self.began

    def _search(self, folder: str) -> tuple[list[str], list[str]]:
        """The files in a folder that have changed, and its folders if it has no other files.

        Any other folder has the outputs of other calls too, so its names would only cause misses.
        """
        changed: list[str] = []
        places = [folder]
        others = 0
        for place in places:
            for entry in _entries(place):
                if entry.name.startswith("."):
                    continue
                if NO_DATA.search(entry.path) or is_run_records(entry.path) or not is_data(entry.path):
                    others += 1
                elif entry.is_dir(follow_symlinks=False):
                    places.append(entry.path)
                    others += not self._is_changed(entry.path)
                elif self._is_changed(entry.path):
                    changed.append(entry.path)
                else:
                    others += 1
                if others > INPUT_FOLDER_ENTRIES_MAX:
                    return changed, []
        return changed, [] if others or not changed else places


def paths_in(result: Any) -> set[str]:
    """The paths, the file URLs and the texts that could be a path, at any depth of a result."""
    found: set[str] = set()
    seen: set[int] = set()
    due = [result]
    for value in due:
        kind = type(value)
        if issubclass(kind, (str, PurePath)) or (kind is bytes and value.startswith(b"/")):
            text = os.fsdecode(value)
            path = unquote(text.removeprefix("file://")) if text.startswith("file:///") else text
            if PATH.fullmatch(path) and is_data(path):
                found.add(os.path.expanduser(path) if path.startswith("~/") else str(path))
        elif id(value) not in seen and len(due) < INPUT_VALUES_SEARCHED_MAX:
            seen.add(id(value))
            parts = itertools.islice(_parts(value, kind), INPUT_VALUES_SEARCHED_MAX)
            due += [part for part in parts if type(part) not in _NUMBERS]
    return found


def _parts(value: Any, kind: type) -> Iterable[Any]:
    if issubclass(kind, dict):
        return itertools.chain(dict.values(value), dict.keys(value))
    if issubclass(kind, (list, tuple, set, frozenset)):
        items: Iterator[Any] = iter(value)
        return items
    if issubclass(kind, _SHARED) or str(kind.__module__).partition(".")[0] in OWN:
        return ()
    # Unlike `vars`, this has slots and the fields of compiled classes too, and runs none of their code.
    return gc.get_referents(value)


def _likely_names(texts: Iterable[str]) -> Iterator[str]:
    """The paths that begin with one of the texts, or that end with one in the working folder.

    That is what remains of a name such as `f"out/model-{rate}.bin"` among the constants of a function.
    """
    starts: dict[str, list[str]] = collections.defaultdict(list)
    for text in texts:
        folder, name = os.path.split(text)
        if len(name) >= OUTPUT_NAME_PART_MIN and not os.path.lexists(text):
            starts[folder].append(name)
    for folder, names in starts.items():
        parts = tuple(names)
        for entry in itertools.islice(_entries(folder or "."), INPUT_FOLDER_ENTRIES_MAX):
            is_likely = entry.name.startswith(parts) or (not folder and entry.name.endswith(parts))
            if is_likely and not NO_DATA.search(entry.path):
                yield os.path.join(folder, entry.name)


def _entries(folder: str) -> Iterator[os.DirEntry[str]]:
    """None of a text that is no readable folder."""
    with contextlib.suppress(OSError, ValueError), os.scandir(folder) as entries:
        yield from entries


def _compared(files: Iterable[str]) -> set[tuple[str, str]]:
    """The first files count by their content, and the rest by their size and time, to keep a hit fast."""
    found = set()
    room = INPUT_FILE_BYTES_MAX
    for path in sorted(filter(os.path.isfile, files)):
        size = _size(path)
        is_read = size <= max(room, 0)
        found.add((FILE if is_read else DATABASE, path))
        room -= max(size, OUTPUT_FILE_COST_BYTES) if is_read else 0
    return found


def _without_open_files(paths: set[str]) -> set[str]:
    """A file that a process still has open for writing, such as a log, is no output of an ended call."""
    writing = set()
    for link in glob.iglob("/proc/[0-9]*/fd/*") if paths else ():
        # Descriptors come and go.
        with contextlib.suppress(OSError):
            if os.lstat(link).st_mode & stat.S_IWUSR:
                writing.add(os.readlink(link))
    return {path for path in paths if os.path.realpath(path) not in writing}


def _size(path: str) -> int:
    now = stamp(path)
    return now[1] if now is not None and os.path.isfile(path) else 0


def _bytes_written() -> int | None:
    """To files and pipes, by this process and its children that have ended. None if Linux does not tell."""
    with contextlib.suppress(OSError, ValueError, IndexError), open("/proc/self/io", "rb", 0) as file:
        return int(file.read().partition(b"wchar:")[2].split()[0])
    return None


def _blocks_of_children() -> int:
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock
