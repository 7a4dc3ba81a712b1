"""Tells a client what its driver has changed in its copy of `working_dir`, and sends it those changes."""

from __future__ import annotations

import os
import socket
import stat
from pathlib import Path
from typing import TYPE_CHECKING, Final, Literal

from isthmus_bridge.drivers import limits, run_folder
from isthmus_bridge.runtime.shipping.modules import WORKING

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["NOTICE", "Piece", "batches", "contents", "notice", "of_task"]

NOTICE: Final = "isthmus: this driver "
"""Begins a line of standard error that clients show even if they do not forward output."""

Kind = Literal["part", "private", "file", "program", "folder", "other", "outside", "removed", "emptied"]
Piece = tuple[Kind, str, str, bytes]
"""The kind, the name, the digest of what the client has sent under that name, and content.

A "file" or "program" ends the content that parts have begun. "private" comes before that of a file which only
its owner may read. "emptied" is a folder that was removed. The content of "outside" says where that is.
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


def contents(task: str) -> dict[str, bytes]:
    """The files that an earlier driver has written, for Swift. Run it as a driver of the same engine."""
    root = run_folder.find(task)
    paths = {name: Path(root, WORKING, name) for name in (run_folder.changes(root).written if root else ())}
    return {name: path.read_bytes() for name, path in paths.items() if path.is_file()}


def batches(root: str) -> Iterator[list[Piece]]:
    """The changes in the folder of a driver."""
    batch: list[Piece] = []
    size = 0
    for piece in _pieces(root):
        batch.append(piece)
        size += sum(map(len, piece))
        if size >= limits.PIECE_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


def _pieces(root: str) -> Iterator[Piece]:
    (written, removed), sent, working = run_folder.changes(root), run_folder.sent(root), Path(root, WORKING)
    for name in run_folder.outside(root):
        yield "outside", name, "", os.fsencode(f"{root}/{name} on {socket.gethostname()}")
    # These come first, because a folder may have taken the name of a file.
    for name in removed:
        yield "removed", name, sent[name], b""
    for folder in sorted({above for name in removed for above in Path(name).parents}, reverse=True):
        if folder.parts and not (working / folder).is_dir():
            yield "emptied", str(folder), "", b""
    for name in written:
        path = working / name
        if not path.is_file():
            yield "folder" if path.is_dir() and not path.is_symlink() else "other", name, "", b""
            continue
        with path.open("rb") as file:
            status = os.fstat(file.fileno())
            if not status.st_mode & (stat.S_IRGRP | stat.S_IROTH):
                yield "private", name, "", b""
            # Something that was deployed may still append to it.
            for _ in range(status.st_size // limits.PIECE_BYTES):
                yield "part", name, "", file.read(limits.PIECE_BYTES)
            rest = file.read(status.st_size % limits.PIECE_BYTES)
            yield "program" if status.st_mode & stat.S_IXUSR else "file", name, sent.get(name, ""), rest
