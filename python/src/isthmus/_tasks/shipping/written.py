"""Applies what a driver has changed in its copy of `working_dir` to a local folder."""

from __future__ import annotations

import contextlib
import itertools
import os
import stat
import tempfile
import warnings
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from isthmus_bridge.drivers import run_folder, written
from isthmus_bridge.runtime.shipping.folders import check_names

from ..._base.threaded import ThreadedCall
from ...future import Future
from ..owner import AnyView, client_and_options

if TYPE_CHECKING:
    from typing import BinaryIO


def fetch_files(view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]) -> list[Path]:
    """Bring back the files that a driver has written in its copy of `working_dir`, and return their paths.

    A local file is replaced or removed only if it still has the content that the client has sent. Otherwise
    it stays, the driver's version gets the suffix `.isthmus-1`, and a warning says so.

    Args:
        view: has the option `drives` of that driver, as `client.options(drives="ray")`.
        task: the driver's future, which this waits for, or the id of its task.
        folder: where the files belong. Usually, this is the client's `working_dir`.

    Raises:
        FileNotFoundError: the driver worker does not have the files, which it keeps for up to a day.
    """
    if client_and_options(view)[1].drives is None:
        raise ValueError('fetch_files needs the engine of the driver: pass client.options(drives="ray")')
    if isinstance(task, Future):
        # It waits for the end, and raises nothing if the driver has failed.
        _ = task.output
        task = task.task_id
    if not isinstance(task, str):
        raise TypeError(f"task is the future of a driver or the id of its task, not {task!r}")
    local = LocalFolder(folder)
    local.apply(cast("Any", view).stream(written.of_task, task))
    for problem in local.problems:
        warnings.warn(problem, RuntimeWarning, stacklevel=2)
    return local.written


async def fetch_files_async(
    view: AnyView, task: Future[Any] | str, folder: str | os.PathLike[str]
) -> list[Path]:
    """Like `fetch_files`, without blocking the event loop."""
    return await ThreadedCall(lambda: fetch_files(view, task, folder)).result(stops=True)


class LocalFolder:
    """Never loses content that the driver has not seen."""

    def __init__(self, folder: str | os.PathLike[str]) -> None:
        self._folder = Path(folder).expanduser()
        self.written: list[Path] = []
        self.removed: list[Path] = []
        #: What could not be done as the driver did it.
        self.problems: list[str] = []
        #: Whether the driver's machine has the only copy of something.
        self.has_left_files = False

    def apply(self, batches: Iterable[list[written.Piece]]) -> None:
        """Each file appears at once and complete. Raises `OSError`."""
        pieces = (piece for batch in batches for piece in batch)
        for name, of_name in itertools.groupby(pieces, lambda piece: piece[1]):
            check_names([name])
            self._apply(self._folder / name, of_name)

    def _apply(self, path: Path, pieces: Iterable[written.Piece]) -> None:
        with contextlib.ExitStack() as stack:
            draft: BinaryIO | None = None
            for kind, _, sent, data in pieces:
                if kind == "removed":
                    self._remove(path, sent)
                elif kind == "emptied":
                    # It may have files that were not sent.
                    with contextlib.suppress(OSError):
                        path.rmdir()
                elif kind == "folder":
                    path.mkdir(parents=True, exist_ok=True)
                elif kind == "outside":
                    self.has_left_files = True
                    self.problems.append(
                        f"../{path.name} was not brought back, because it is outside of the folder that was "
                        f"sent: it is in {os.fsdecode(data)} for up to a day. Send the folder above"
                    )
                elif kind == "other":
                    self.problems.append(f"{path} was not brought back: it is neither a file nor a folder")
                else:
                    draft = draft or stack.enter_context(self._draft(path, stack).open("xb"))
                    draft.write(data)
                    if kind == "private":
                        os.fchmod(draft.fileno(), 0o600)
                    elif kind != "part":
                        draft.close()
                        self._place(Path(draft.name), path, sent, is_program=kind == "program")

    def _draft(self, path: Path, stack: contextlib.ExitStack) -> Path:
        # A link is followed, as when the file was sent.
        folder = Path(os.path.realpath(path)).parent
        folder.mkdir(parents=True, exist_ok=True)
        return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=".isthmus-", dir=folder)), "draft")

    def _place(self, draft: Path, path: Path, sent: str, *, is_program: bool) -> None:
        target = Path(os.path.realpath(path))
        mode = draft.stat().st_mode
        draft.chmod(stat.S_IMODE(mode | (mode & 0o444) >> 2 if is_program else mode))
        if target.exists():
            present = run_folder.digest_of(target) if target.is_file() else None
            if present == sent:
                # The file keeps its mode, unless the program has made it private.
                others = 0o077 if mode & 0o044 else 0
                draft.chmod(stat.S_IMODE(target.stat().st_mode) & (0o7700 | others))
            elif present == run_folder.digest_of(draft):
                self.written.append(path)
                return
            else:
                names = (target.with_name(f"{target.name}.isthmus-{number}") for number in itertools.count(1))
                target = next(one for one in names if not os.path.lexists(one))
                why = "has changed meanwhile" if sent else "exists, and was not sent"
                self.problems.append(f"{path} {why}, so the program's version is {target.name}")
                path = target
        draft.replace(target)
        self.written.append(path)

    def _remove(self, path: Path, sent: str) -> None:
        # The driver had a copy of what a link leads to, and may have meant to remove only that link.
        is_linked = Path(os.path.realpath(path.parent)) != self._folder.resolve() / path.parent.relative_to(
            self._folder
        )
        if not path.exists():
            return
        if is_linked or not path.is_file() or run_folder.digest_of(path) != sent:
            why = "is behind a symbolic link" if is_linked else "has changed meanwhile"
            self.problems.append(f"{path} {why}, so it stays although the program has removed it")
        else:
            path.unlink()
            self.removed.append(path)
