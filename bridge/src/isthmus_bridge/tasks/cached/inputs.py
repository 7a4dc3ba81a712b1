"""The files and variables on which a stored result depends. It is a hit only while they are the same.

They are known only after the call, so they are stored with the result, and are no part of its key.
"""

from __future__ import annotations

import contextlib
import functools
import glob
import hashlib
import itertools
import json
import os
import re
import stat
import sys
import time
from collections.abc import Container, Iterator
from pathlib import Path
from typing import Final

from isthmus_bridge.base.limits import (
    APPENDED_BYTES_COMPARED,
    INPUT_DIGESTS_KEPT_MAX,
    INPUT_FILE_BYTES_MAX,
    INPUT_FOLDER_ENTRIES_MAX,
    INPUT_SETTLED_NANOSECONDS,
)
from isthmus_bridge.runtime.imports import STANDARD, Stamp, is_installed, stamp
from isthmus_bridge.tasks.cached import shipped
from isthmus_bridge.tasks.cached.entries import Entry

__all__ = [
    "APPENDED",
    "DATABASE",
    "ENVIRONMENT",
    "FILE",
    "FOLDER",
    "NAMES",
    "NETWORK",
    "NO_DATA",
    "PATH",
    "PRESENCE",
    "PROGRAM",
    "SETTINGS",
    "SHIPPED",
    "TREE",
    "UNSEEN",
    "UNTRACKED",
    "VARIABLE",
    "Input",
    "attached",
    "checked",
    "is_data",
    "is_open",
    "is_run_records",
    "may_change",
    "open_databases",
    "state",
    "tree",
]

#: The content of a file, the names in a folder, all files of a folder or pattern, and a variable.
FILE, NAMES, TREE, VARIABLE = "file", "names", "tree", "variable"
#: A file that is not read here: closing it would release the locks that this process holds on it.
DATABASE: Final = "database"
#: The names of the settings files that the client has shipped. This input has no name of its own.
SETTINGS: Final = "settings"
# A release that does not know one of the following kinds compares the content of a file, and has a miss.
#: Only whether the path is a folder, a file or missing.
PRESENCE: Final = "presence"
#: A file that may grow. A space and its size after the call follow in the kind.
APPENDED: Final = "appended"
#: The place of the shipped files, for a result that has a path into them. This input has no name either.
SHIPPED: Final = "shipped"
#: All variables with which the process has started, but those of a login. It has no name.
ENVIRONMENT: Final = "environment"
#: The current folder, from which the call may have built an absolute path. It has no name.
FOLDER: Final = "folder"
#: A server, a program, and anything else whose changes cannot be seen, such as an actor or a huge folder.
NETWORK, PROGRAM, UNTRACKED = "network", "program", "untracked"
#: A result with such an input is a hit only for a call that trusts its kind or its name.
UNSEEN: Final = (NETWORK, PROGRAM, UNTRACKED)

#: These differ between logins, workers or slots, which should share their results. Swift has the same list.
_OF_A_LOGIN: Final = re.compile(
    r"(CUDA|HIP)_VISIBLE_DEVICES|HOME|HOST|HOSTNAME|INVOCATION_ID|JOURNAL_STREAM|LOGNAME|MAIL|OLDPWD|PATH|PWD"
    r"|PYTEST_CURRENT_TEST|SHELL|SHLVL|STY|SYSTEMD_EXEC_PID|TERM|TMPDIR|TMUX|TMUX_PANE|USER|VIRTUAL_ENV"
    r"|WINDOWID|COLORTERM|DISPLAY|SESSION_MANAGER|XAUTHORITY|_|.*_THREADS|SLURM(?!_ARRAY_TASK_ID$|_PROCID$).*"
    r"|(PYTHON|(CONDA|DBUS|GNOME|ISTHMUS|JPY|KONSOLE|LD|POD|RAY|SSH|TERM|VSCODE|WAYLAND|WSL|XDG)_).*"
)

#: How a miss names the inputs that are not simply a path.
_WORDS: Final = {
    VARIABLE: "the variable {}",
    ENVIRONMENT: "the environment",
    FOLDER: "the current folder",
    **dict.fromkeys(UNSEEN, "it is not known whether something that the call used"),
    SETTINGS: "the list of settings files in the shipped working directory",
    SHIPPED: "the folder of the shipped code",
}

#: Texts such as "/" and "." are usually separators. No path of Linux is longer than this.
PATH: Final = re.compile(r"(?![./~]*$)[^\0\n]{1,4096}")

Input = tuple[str, str, "str | None"]
"""Its kind, its name and its state."""

#: No pickle begins like this, so a release that does not check the inputs has a miss.
_MARK: Final = b"\0inputs 1 "
_SQLITE: Final = b"SQLite format 3\0"
_OF_THE_SYSTEM: Final = ("/proc/", "/sys/", "/dev/fd/", "/dev/std", STANDARD)
#: Source counts through the fingerprint. The rest is written by Python, cached tasks and pipelines.
NO_DATA: Final = re.compile(r"(\.py|/__pycache__|[0-9a-f]{16}\.(result|lock|draft|cleared))$")


def attached(entry: Entry, inputs: list[Input]) -> Entry:
    """The entry as it is stored."""
    return entry._replace(data=_MARK + json.dumps(inputs).encode() + b"\n" + entry.data) if inputs else entry


def checked(entry: Entry, trusted: Container[str] = ()) -> Entry | str:
    """The entry without its inputs (the same object if it has none), or words for one that has changed."""
    if entry.data[: len(_MARK)] != _MARK:
        return entry
    line, _, data = entry.data.partition(b"\n")
    for kind, name, then in json.loads(line[len(_MARK) :]):
        if (kind not in trusted and name not in trusted) if kind in UNSEEN else state(kind, name) != then:
            return _WORDS.get(kind, "{}").format(shipped.located(name))
    return entry._replace(data=data)


def may_change(entry: Entry) -> bool:
    """Whether a stored entry has an input that can change while the workers run."""
    if entry.data[: len(_MARK)] != _MARK:
        return False
    line = entry.data[len(_MARK) : entry.data.index(b"\n")]
    return any(kind != ENVIRONMENT for kind, _, _ in json.loads(line))


def state(kind: str, name: str) -> str | None:
    """None if it is missing, or cannot be read."""
    try:
        if kind == VARIABLE:
            return _digest(os.environ[name]) if name in os.environ else None
        if kind == ENVIRONMENT:
            return _state_of_environment()
        if kind == FOLDER:
            return _digest(shipped.portable(os.getcwd()))
        if kind == SETTINGS:
            return _digest(shipped.settings_files())
        if kind == SHIPPED:
            return _digest(shipped.current_folder())
        return _state_of_path(kind, shipped.located(name))
    except BlockingIOError:
        # What cannot be seen may have changed.
        return os.urandom(16).hex()
    except OSError:
        return None


@functools.cache
def _state_of_environment() -> str:
    """Later variables are left out, because they depend on the libraries that earlier tasks have imported."""
    entries = os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0")
    return _digest(sorted(entry for entry in entries if not _OF_A_LOGIN.fullmatch(entry.partition("=")[0])))


def _state_of_path(kind: str, name: str) -> str:
    if kind == PRESENCE:
        return "folder" if stat.S_ISDIR(os.stat(name).st_mode) else "file"
    if kind.startswith(APPENDED):
        return _ending(name, int(kind.removeprefix(APPENDED)))
    if kind == DATABASE:
        # The latest commits are in a log beside it, which each reader of SQLite creates empty.
        parts = (_stamp(name + ending) for ending in ("", "-wal", ".wal"))
        return _digest([part[:3] for part in parts if part and part[1]])
    if kind == NAMES:
        return _digest(sorted(one for one in os.listdir(name) if one != "__pycache__"))
    return _digest(tree(name)) if kind == TREE else _file_state(name)


def is_data(path: str) -> bool:
    """Whether this is outside the folders of the kernel, of Python and of libraries."""
    return not (f"{path}/".startswith(_OF_THE_SYSTEM) or is_installed(path))


def is_run_records(folder: str) -> bool:
    """Whether this has the records of a pipeline, to which each run adds."""
    return os.path.basename(folder) == "runs" and os.path.isdir(f"{folder}/../results")


def is_open(path: str) -> bool:
    """Whether this process has a descriptor of the file."""
    now = stamp(path)
    return now is not None and any(
        stamp(f"/proc/self/fd/{one}") == now for one in os.listdir("/proc/self/fd")
    )


def open_databases() -> Iterator[str]:
    """The SQLite files that this process has open. A connection often outlasts the task that has made it."""
    for number in os.listdir("/proc/self/fd") if "_sqlite3" in sys.modules else ():
        # Descriptors come and go, and not all can be read.
        with contextlib.suppress(OSError):
            path = os.readlink(f"/proc/self/fd/{number}")
            if os.path.isfile(path) and os.pread(int(number), len(_SQLITE), 0) == _SQLITE:
                yield path


def _stamp(path: str) -> Stamp | None:
    """A shipped file has a hash of its content in place of what differs from run to run."""
    content = shipped.as_sent(path)
    return stamp(path) if content is None else _stamp_of_content(content)


@functools.cache
def _stamp_of_content(content: bytes) -> Stamp:
    return 0, len(content), int.from_bytes(hashlib.sha256(content).digest(), "big"), 0


def tree(name: str) -> list[tuple[str, tuple[int, ...]]] | None:
    """The size and the times of each file of a folder or a pattern. None if there are too many."""
    found = _below(name) if os.path.isdir(name) else _matching(name)
    paths = list(itertools.islice(found, INPUT_FOLDER_ENTRIES_MAX + 1))
    if len(paths) > INPUT_FOLDER_ENTRIES_MAX:
        return None
    files = (path for path in paths if not NO_DATA.search(path) and os.path.isfile(path))
    return sorted((shipped.portable(path), now[1:]) for path in files if (now := _stamp(path)))


def _matching(pattern: str) -> Iterator[str]:
    """Brackets and question marks before the first star may be wildcards, or part of a name."""
    start, star, rest = pattern.partition("*")
    yield from glob.iglob(pattern)
    if glob.escape(start) != start:
        yield from glob.iglob(glob.escape(start) + star + rest)


def _below(folder: str) -> Iterator[str]:
    due = [folder]
    for place in due:
        if is_run_records(place):
            continue
        with os.scandir(place) as entries:
            for entry in entries:
                if not entry.name.startswith(".") and entry.name != "__pycache__":
                    yield entry.path
                    if entry.is_dir() and os.access(entry, os.R_OK):
                        due.append(entry.path)


def _ending(path: str, size: int) -> str:
    """Of the bytes before this offset."""
    if not os.path.isfile(path):
        return "no file"
    start = max(0, size - APPENDED_BYTES_COMPARED)
    with open(path, "rb") as file:
        return _digest(os.pread(file.fileno(), size - start, start))


def _file_state(path: str) -> str:
    found = os.stat(path)
    if not stat.S_ISREG(found.st_mode):
        return "no file"
    now = found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns
    if found.st_size > INPUT_FILE_BYTES_MAX:
        return _digest(now[1:])
    is_settled = time.time_ns() - found.st_ctime_ns > INPUT_SETTLED_NANOSECONDS
    return (_content if is_settled else _content.__wrapped__)(path, now)


@functools.lru_cache(INPUT_DIGESTS_KEPT_MAX)
def _content(path: str, _then: Stamp) -> str:
    if is_open(path):
        raise BlockingIOError(path)
    with open(path, "rb") as file:
        return hashlib.sha256(file.read()).hexdigest()


def _digest(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()
