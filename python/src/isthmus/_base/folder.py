"""Notices that a program has left the folder in which it started its embedded cluster."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from isthmus_bridge.runtime.moved_folder import Move


def working_directory() -> str:
    """The working directory of this process; empty if it has been removed."""
    try:
        return os.getcwd()
    except OSError:
        return ""


def move_from(start: str | None) -> Move | None:
    """Where a task that is submitted now has to run; None for the folder of its worker.

    `start` is the folder of the embedded cluster. It is empty for the client inside a task, and None for
    other clients, whose folder says nothing about that of their workers.
    """
    if start is None:
        return None
    if not start and "isthmus_bridge.runtime.moved_folder" not in sys.modules:
        # No task of this executor has moved.
        return None
    folder = working_directory()
    if folder == start or not folder:
        return None
    from isthmus_bridge.runtime.moved_folder import Move, entered

    return Move(start, folder) if start else entered.get(folder)


def refuse_move(move: Move | None, subject: str) -> None:
    """Raise `RuntimeError` if there is a move, because `subject` cannot follow it."""
    if move is not None:
        raise RuntimeError(
            f"{subject} would run in {move.start}, where the embedded cluster was started, but the working "
            f"directory is now {move.folder}. Create the client after os.chdir, or change back first"
        )
