"""Tells a client what its driver or its tasks have changed in a copy of `working_dir`, and sends that."""

from __future__ import annotations

import json
import os
import socket
import stat
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final, Literal

from isthmus_bridge.drivers import limits, run_folder
from isthmus_bridge.runtime.shipping import folders
from isthmus_bridge.runtime.shipping.modules import EMPTY, WORKING
from isthmus_bridge.runtime.shipping.sessions import tenants

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["HEADER", "NOTICE", "Piece", "batches", "contents", "notice", "of_task", "of_tasks"]

NOTICE: Final = "isthmus: this driver "
"""Begins a line of standard error that clients show even if they do not forward output."""

Kind = Literal["part", "private", "file", "program", "folder", "other", "outside", "removed", "emptied"]
Piece = tuple[Kind, str, str, bytes]
"""The kind, the name, the digest of what the client has sent under that name, and content.

A "file" or "program" ends the content that parts have begun. "private" comes before that of a file which only
its owner may read. "emptied" is a folder that was removed. The content of "outside" says where that is.

"other" is an entry that stays on this machine, also if parts of it have come. Its content says why. If it
cannot be read, the number of the error stands in place of the digest.

No kind can be added, because clients of 0.4 take an unknown one for a file.
"""

HEADER: Final[tuple[Kind, str]] = ("emptied", EMPTY)
"""The kind and the name of the first piece. Clients of 0.4 find no such folder, and so they ignore it.

Its content is JSON: `place` says where the driver's folder is, and `folders` has those of
`run_folder.sent_folders` that lead to a written name.
"""


def notice(root: str, task: str) -> str:
    """A line about the changes; empty if there are none."""
    names = [name for some in run_folder.changes(root) for name in some]
    names += [f"../{name}" for name in run_folder.outside(root)]
    if not names:
        return ""
    shown = ", ".join(map(repr, names[: limits.NAMED_FILES_MAX]))
    more = f" and {len(names) - limits.NAMED_FILES_MAX} more" * (len(names) > limits.NAMED_FILES_MAX)
    return (
        f"{NOTICE}has changed {shown}{more} only in its temporary folder, {root}/{WORKING} on "
        f"{socket.gethostname()}. Within a day, isthmus.fetch_files gets the files of this task, {task}\n"
    )


def of_task(task: str) -> Iterator[list[Piece]]:
    """The changes of an earlier driver. Run it as a driver of the same engine."""
    if root := run_folder.find(task):
        yield from batches(root)


def of_tasks(task: str) -> Iterator[list[Piece]]:
    """What the client of a task that is no driver has written on this machine, with any of its tasks."""
    yield from _batched(_pieces_of_tasks(_copies_of(task)))


def _copies_of(task: str) -> list[str]:
    copies = folders.of_session(int(task.partition("-")[0], 16))
    if not copies:
        raise FileNotFoundError(
            f"{socket.gethostname()} has no files of the task {task}: its client has written none in a "
            "shipped folder on this machine, or they have been removed. For a driver, give its option drives"
        )
    return copies


def _pieces_of_tasks(copies: list[str]) -> Iterator[Piece]:
    """A client gets a new copy with each edit. Of several versions of a file, the last one counts."""
    found = [(Path(copy, WORKING), name) for copy in copies for name in folders.written_in(copy)]
    found.sort(key=lambda one: (one[0] / one[1]).lstat().st_mtime_ns)
    yield *HEADER, "", json.dumps({"place": _place(copies[-1]), "folders": {}}).encode()
    for name, working in {name: working for working, name in found}.items():
        yield from _entry(working, name, "")


def contents(task: str) -> dict[str, bytes]:
    """The files that an earlier task has written, for Swift. Those of a driver need the same engine."""
    if "_isthmus" in sys.modules and tenants.write is folders.write_for_worker:
        copies = _copies_of(task)
        return _files(copies[-1], _pieces_of_tasks(copies))
    root = run_folder.find(task)
    return _files(root, _pieces(root)) if root else {}


def _files(root: str, pieces: Iterator[Piece]) -> dict[str, bytes]:
    files: dict[str, bytes] = {}
    parts: dict[str, list[bytes]] = {}
    for kind, name, _, data in pieces:
        if kind == "part":
            parts.setdefault(name, []).append(data)
        elif kind == "outside":
            _tell_of_left(root, f"../{name}", "it is outside of the folder that was sent")
        elif kind == "other":
            _tell_of_left(root, name, os.fsdecode(data))
        elif kind in {"file", "program"} and os.fsencode(name).decode(errors="replace") != name:
            _tell_of_left(root, name, "its name is not in UTF-8")
        elif kind in {"file", "program"}:
            files[name] = b"".join([*parts.pop(name, []), data])
    return files


def _tell_of_left(root: str, name: str, why: str) -> None:
    sys.stderr.write(f"{NOTICE}does not return {name!r} ({why}): it is in {_place(root)} for up to a day\n")


def _place(root: str) -> str:
    return f"{root}/{WORKING} on {socket.gethostname()}"


def batches(root: str) -> Iterator[list[Piece]]:
    """The changes in the folder of a driver."""
    return _batched(_pieces(root))


def _batched(pieces: Iterator[Piece]) -> Iterator[list[Piece]]:
    batch: list[Piece] = []
    size = 0
    for piece in pieces:
        batch.append(piece)
        size += sum(map(len, piece))
        if size >= limits.PIECE_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


def _pieces(root: str) -> Iterator[Piece]:
    (written, removed), sent, working = run_folder.changes(root), run_folder.sent(root), Path(root, WORKING)
    if written:
        needed = {str(above) for name in written for above in (name, *Path(name).parents)}
        origins = {name: origin for name, origin in run_folder.sent_folders(root).items() if name in needed}
        yield *HEADER, "", json.dumps({"place": _place(root), "folders": origins}).encode()
    for name in run_folder.outside(root):
        yield "outside", name, "", os.fsencode(f"{root}/{name} on {socket.gethostname()}")
    # These come first, because a folder may have taken the name of a file.
    for name in removed:
        yield "removed", name, sent[name], b""
    for folder in sorted({above for name in removed for above in Path(name).parents}, reverse=True):
        if folder.parts and not os.path.isdir(working / folder):
            yield "emptied", str(folder), "", b""
    for name in written:
        try:
            yield from _entry(working, name, sent.get(name, ""))
        except OSError as error:
            why = f"the driver worker cannot read it: {error.strerror}"
            yield "other", name, str(error.errno), os.fsencode(why)


def _entry(working: Path, name: str, sent: str) -> Iterator[Piece]:
    """The pieces of one written name. Raises `OSError`."""
    path = working / name
    mode = path.lstat().st_mode
    is_inside = Path(os.path.realpath(path)).is_relative_to(os.path.realpath(working))
    if stat.S_ISDIR(mode):
        # A folder that cannot be listed is not known to be empty.
        os.listdir(path)
        yield "folder", name, "", b""
    elif stat.S_ISLNK(mode) and not (is_inside and path.is_file()):
        yield "other", name, "", os.fsencode(f"it is a symbolic link to {str(path.readlink())!r}")
    elif not path.is_file():
        yield "other", name, "", b"it is neither a file nor a folder"
    else:
        with path.open("rb") as file:
            status = os.fstat(file.fileno())
            if not status.st_mode & (stat.S_IRGRP | stat.S_IROTH):
                yield "private", name, "", b""
            # Something that was deployed may still append to it.
            for _ in range(status.st_size // limits.PIECE_BYTES):
                yield "part", name, "", file.read(limits.PIECE_BYTES)
            rest = file.read(status.st_size % limits.PIECE_BYTES)
            yield "program" if status.st_mode & stat.S_IXUSR else "file", name, sent, rest
