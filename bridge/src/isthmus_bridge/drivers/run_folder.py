"""Each attempt of a driver has its own copy of the client's files, in a folder below `folders.ROOT`.

Every process that works there holds a shared lock on the folder: the executor, and workers of the engine.
So it stays for what the driver has deployed. Later drivers remove the folders that have no lock.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import re
import shutil
import socket
import stat
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from isthmus_bridge.drivers import limits
from isthmus_bridge.runtime.shipping import folders
from isthmus_bridge.runtime.shipping.modules import EMPTY, MODULES, WORKING

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = [
    "Changes",
    "assign",
    "changes",
    "create",
    "digest_of",
    "find",
    "give_up",
    "outside",
    "sent",
    "sent_folders",
]

_PREFIX: Final = "run-"
_SENT: Final = "sent.json"
"""Has the digest and the stamp of each file of `WORKING`. Ray's workers use a folder only if it has this.

A name that ends in a slash is a folder. It has no digest, and the content of its `EMPTY` in place of a stamp.
"""
_IDLE: Final = "idle"
"""Made when the folder is first seen without a lock. Has the size of a folder to keep, and else nothing."""
_FETCHED: Final = "fetched"
_UNCHANGED: Final = "unchanged-"
"""With the number of a day, a folder that names the tasks whose copies had no changes and were removed."""
_DAY: Final = 24 * 3_600


class Changes(NamedTuple):
    """How `WORKING` differs from what the client has sent. The names are relative to it."""

    written: list[str]
    """Also new folders that are empty, what cannot be read, and whatever is neither a file nor a folder."""
    removed: list[str]


def create(files: Mapping[str, folders.File]) -> str:
    """Write the files to a new folder, which this process holds until it ends. Returns its path."""
    folders.check_names(files)
    with folders.locked_root():
        root = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=folders.ROOT)).resolve()
        fcntl.flock(os.open(root, os.O_RDONLY | os.O_DIRECTORY), fcntl.LOCK_SH)
    _remove_unused()
    # A change in the same tick of the clock must show too. Some file systems count in steps of two seconds.
    past, listed = int(time.time()) - 2, {}
    for name, (content, is_executable) in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.name == EMPTY:
            listed[f"{path.parent.relative_to(root)}/"] = ["", os.fsdecode(content)]
            continue
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o777 if is_executable else 0o666), "wb") as file:
            file.write(content)
        os.utime(path, (past, past))
        listed[name] = [hashlib.sha256(content).hexdigest(), _stamp(path)]
    top = f"{WORKING}/"
    inner = {name.removeprefix(top): row for name, row in listed.items() if name.startswith(top)}
    (root / _SENT).write_text(json.dumps(inner))
    return str(root)


def assign(root: str, task: str, attempt: int) -> None:
    """Let `find` know the folder."""
    Path(root, f"task-{task}.{attempt}").touch()


def find(task: str) -> str:
    """Hold the folder of the last attempt of a task, and return its path; empty if it had no changes."""
    if not re.fullmatch(r"[0-9a-f]{16}-\d+", task):
        raise ValueError(f"{task!r} is not the id of a task")
    marks = Path(folders.ROOT).glob(f"{_PREFIX}*/task-{task}.*")
    attempts = {int(mark.suffix[1:]): mark.parent for mark in marks}
    unchanged = [int(mark.suffix[1:]) for mark in Path(folders.ROOT).glob(f"{_UNCHANGED}*/task-{task}.*")]
    if unchanged and max(unchanged) > max(attempts, default=0):
        return ""
    with contextlib.suppress(FileNotFoundError):
        if attempts:
            root = attempts[max(attempts)]
            fcntl.flock(os.open(root, os.O_RDONLY | os.O_DIRECTORY), fcntl.LOCK_SH)
            if (root / _SENT).exists():
                return str(root)
    raise FileNotFoundError(
        f"{socket.gethostname()} has no files of the task {task}: it was no driver with a folder, it "
        "has run on another machine, or its files have been removed"
    )


def give_up(root: str) -> None:
    """The client has the changes, so they are no reason to keep the folder."""
    Path(root, _FETCHED).touch()


def sent(root: str) -> dict[str, str]:
    """The digest of each file that the client has sent in `WORKING`."""
    return {name: digest for name, (digest, _) in _listed(root).items() if digest}


def sent_folders(root: str) -> dict[str, str]:
    """Each folder that the client has sent in `WORKING`, with the content of its `EMPTY` if it had one."""
    listed = _listed(root)
    found = {str(above): "" for name in listed for above in Path(name).parents}
    return found | {str(Path(name)): origin for name, (digest, origin) in listed.items() if not digest}


def _listed(root: str) -> dict[str, list[str]]:
    listed: dict[str, list[str]] = json.loads(Path(root, _SENT).read_text())
    return listed


def digest_of(path: str | Path) -> str:
    """That of a file's content."""
    whole = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(limits.PIECE_BYTES):
            whole.update(piece)
    return whole.hexdigest()


def _stamp(path: Path) -> str:
    status = path.lstat()
    return f"{status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}"


def changes(root: str) -> Changes:
    """See `Changes`. The caches of Python do not count."""
    listed, working, written = _listed(root), Path(root, WORKING), []
    known = {".", *sent_folders(root)}
    unreadable = set()
    for path in _leaves(working):
        name = str(path.relative_to(working))
        try:
            mode = path.lstat().st_mode
            if stat.S_ISDIR(mode):
                # It is a leaf because it is empty, or because this fails.
                os.listdir(path)
                if name in known:
                    continue
            digest, stamp = listed.pop(name, ("", "")) if os.path.isfile(path) else ("", "")
            if not digest or (stamp != _stamp(path) and digest != digest_of(path)):
                written.append(name)
        except FileNotFoundError:
            # Something that was deployed may remove files meanwhile.
            continue
        except OSError:
            written.append(name)
            unreadable.add(Path(name))
    # What cannot be seen must not count as removed, or the client would remove its original.
    missing = (Path(name) for name, (digest, _) in listed.items() if digest)
    removed = [str(path) for path in missing if unreadable.isdisjoint([path, *path.parents])]
    return Changes(sorted(written), sorted(removed))


def outside(root: str) -> list[str]:
    """What the program has made beside its folder, through `..`. It has no place at the client."""
    own = {WORKING, MODULES, _SENT, _IDLE, _FETCHED}
    return sorted(name for name in os.listdir(root) if name not in own and not name.startswith("task-"))


def _leaves(top: Path) -> Iterator[Path]:
    unreadable: list[OSError] = []
    for folder, inner, names in os.walk(top, onerror=unreadable.append):
        if not inner and not names:
            yield Path(folder)
        inner[:] = [name for name in inner if name != "__pycache__"]
        yield from (Path(folder, name) for name in names)
        yield from (Path(folder, name) for name in inner if os.path.islink(os.path.join(folder, name)))
    yield from (Path(error.filename) for error in unreadable)


def _size(path: Path) -> int:
    try:
        return path.lstat().st_size
    except OSError:
        return 0


def _remove_unused() -> None:
    now, idle = time.time(), []
    for path in Path(folders.ROOT).iterdir():
        # What is in use, or cannot be removed now, is tried again the next time.
        with contextlib.suppress(OSError, ValueError):
            if path.name.startswith(_UNCHANGED) and int(path.name[len(_UNCHANGED) :]) < now // _DAY - 1:
                shutil.rmtree(path)
            elif path.name.startswith(_PREFIX):
                with _alone(path):
                    idle.append((*_idle_since(path), path))
    count = size = 0
    for since, kept, path in sorted(idle, key=lambda one: -one[0]):
        if kept is not None and not (path / _FETCHED).exists():
            count, size = count + 1, size + kept
            has_room = count == 1 or (count <= limits.KEPT_FOLDERS_MAX and size <= limits.KEPT_BYTES_MAX)
            if has_room and now < since + limits.KEPT_SECONDS:
                continue
        if now >= since + limits.IDLE_SECONDS:
            with contextlib.suppress(OSError), _alone(path):
                _remove(path, is_unchanged=kept is None)


@contextlib.contextmanager
def _alone(root: Path) -> Iterator[None]:
    descriptor = os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            (root / _IDLE).unlink(missing_ok=True)
            raise
        yield
    finally:
        os.close(descriptor)


def _idle_since(root: Path) -> tuple[float, int | None]:
    """With the size of the folder, if it has changes."""
    mark = root / _IDLE
    if not mark.exists():
        is_changed = (root / _SENT).exists() and any((*changes(str(root)), outside(str(root))))
        mark.write_text(str(sum(map(_size, _leaves(root)))) if is_changed else "")
    text = mark.read_text()
    return mark.stat().st_mtime, int(text) if text else None


def _remove(root: Path, *, is_unchanged: bool) -> None:
    (root / _SENT).unlink(missing_ok=True)
    for mark in root.glob("task-*") if is_unchanged else ():
        today = Path(folders.ROOT, f"{_UNCHANGED}{int(time.time() // _DAY)}")
        today.mkdir(exist_ok=True)
        mark.rename(today / mark.name)
    folders.remove_tree(str(root))
