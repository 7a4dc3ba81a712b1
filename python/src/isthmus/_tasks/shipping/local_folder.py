"""Writes the files of a driver into a local folder, and follows only the symbolic links that were sent."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shutil
import stat
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from isthmus_bridge.drivers import limits, run_folder, written
from isthmus_bridge.runtime.shipping.folders import check_names

from .files import origin_of


class LocalFolder:
    """Never loses content that the driver has not seen."""

    def __init__(self, folder: str | os.PathLike[str], origins: dict[str, str] | None = None) -> None:
        self._folder = Path(folder).expanduser()
        self.written: list[Path] = []
        self.removed: list[Path] = []
        #: What could not be done as the driver did it.
        self.problems: list[str] = []
        #: Whether the driver's machine has the only copy of something.
        self.has_left_files = False
        #: Where the driver's folder is. Workers of 0.4 do not say it.
        self.place = "a folder run-*/working_dir in the driver worker's ISTHMUS_CODE_DIR"
        #: The error of each name that could not be read there, or changed here.
        self._failures: dict[str, OSError] = {}
        #: The folders that were sent, each with its `origin_of` if the sender has recorded that.
        #: Workers of 0.4 do not return them, but the process that has sent the folder knows them too.
        self._origins = origins or {}
        #: The folders that stand in for those whose name is taken here.
        self._substitutes: dict[str, Path] = {}
        #: The file whose parts are arriving, and what removes it with its temporary folder.
        self._draft: BinaryIO | None = None
        self._cleanup = contextlib.ExitStack()

    def apply(self, batches: Iterable[list[written.Piece]]) -> None:
        """Each file appears at once and complete. One that fails is left for `raise_if_incomplete`."""
        try:
            for kind, name, sent, data in itertools.chain.from_iterable(batches):
                if kind in {"part", "private", "file", "program"} and name in self._failures:
                    continue
                try:
                    self._apply(kind, name, sent, data)
                except OSError as error:
                    self._failures[name] = error
                    self.has_left_files = True
                if kind not in {"part", "private"} or name in self._failures:
                    self._drop_draft()
        finally:
            self._drop_draft()

    def raise_if_incomplete(self) -> None:
        """Raise an `OSError` that says which changes have failed, and where the driver's files are."""
        if not self._failures:
            return
        failed = [f"{name} ({error.strerror or error})" for name, error in self._failures.items()]
        more = len(failed) - limits.NAMED_FILES_MAX
        shown = ", ".join(failed[: limits.NAMED_FILES_MAX]) + f" and {more} more" * (more > 0)
        first = next(iter(self._failures.values()))
        error = type(first)(
            f"not all files of the program were brought back: {shown}. The rest is in {self.place} for up "
            "to a day"
        )
        error.errno = first.errno
        raise error

    def _apply(self, kind: written.Kind, name: str, sent: str, data: bytes) -> None:
        if (kind, name) == written.HEADER:
            header = json.loads(data)
            self.place = header["place"]
            self._origins = header["folders"]
            return
        # This is the name of the folder itself, which the program may have made unreadable.
        if (kind, name) != ("other", "."):
            check_names([name])
        if kind == "removed":
            self._remove(name, sent)
        elif kind == "emptied":
            # It may have files that were not sent.
            with contextlib.suppress(OSError):
                if not self._is_behind_link(name):
                    (self._folder / name).rmdir()
        elif kind == "folder":
            self._make_folder(Path(name))
        elif kind == "outside":
            self.has_left_files = True
            self.problems.append(
                f"../{name} was not brought back, because it is outside of the folder that was sent: it is "
                f"in {os.fsdecode(data)} for up to a day. Send the folder above"
            )
        elif kind == "other":
            why = os.fsdecode(data) or "it is neither a file nor a folder"
            if sent:
                raise OSError(int(sent), why)
            self.has_left_files = True
            self.problems.append(
                f"{self._folder / name} was not brought back: {why}. It is in {self.place} for up to a day"
            )
        else:
            self._write(kind, Path(name), sent, data)

    def _write(self, kind: written.Kind, name: Path, sent: str, data: bytes) -> None:
        if self._draft is None:
            scratch = self._cleanup.enter_context(_scratch_in(self._make_folder(name.parent)))
            self._draft = self._cleanup.enter_context((scratch / "draft").open("xb"))
        self._draft.write(data)
        if kind == "private":
            os.fchmod(self._draft.fileno(), 0o600)
        elif kind != "part":
            self._draft.close()
            draft = Path(self._draft.name)
            path = self._make_folder(name.parent) / name.name
            self._place(draft, path, sent, is_program=kind == "program")

    def _drop_draft(self) -> None:
        self._draft = None
        # Closing repeats the error of a write that has failed.
        with contextlib.suppress(OSError):
            self._cleanup.close()

    def _make_folder(self, name: Path) -> Path:
        """The local folder for one of the driver's. Each step of its path is checked."""
        if not name.parts:
            self._folder.mkdir(parents=True, exist_ok=True)
            return self._folder
        if str(name) in self._substitutes:
            return self._substitutes[str(name)]
        path = self._make_folder(name.parent) / name.name
        if not os.path.lexists(path):
            path.mkdir(exist_ok=True)
        elif not os.path.isdir(path) or (path.is_symlink() and not self._is_sent_link(name, path)):
            substitute = _free_name_beside(path)
            substitute.mkdir()
            self._substitutes[str(name)] = substitute
            why = "is a symbolic link that was not sent" if path.is_symlink() else "is not a folder here"
            self.problems.append(f"{path} {why}, so the program's version is {substitute.name}")
            return substitute
        return path

    def _is_sent_link(self, name: Path, path: Path) -> bool:
        origin = self._origins.get(str(name))
        # Only `isthmus run` records origins. For other clients, it is enough that files below it were sent.
        return origin == "" or (origin != "folder" and origin == origin_of(str(path)))

    def _place(self, draft: Path, path: Path, sent: str, *, is_program: bool) -> None:
        mode = draft.stat().st_mode
        draft.chmod(stat.S_IMODE(mode | (mode & 0o444) >> 2 if is_program else mode))
        present = _digest(path)
        if not os.path.lexists(path):
            draft.replace(path)
        elif present == sent:
            # The file keeps its mode, unless the program has made it private.
            others = 0o077 if mode & 0o044 else 0
            draft.chmod(stat.S_IMODE(path.stat().st_mode) & (0o7700 | others))
            _replace_content(draft, path)
        elif present is None or present != run_folder.digest_of(draft):
            beside = _free_name_beside(path)
            draft.replace(beside)
            why = "has changed meanwhile" if sent else "exists, and was not sent"
            self.problems.append(f"{path} {why}, so the program's version is {beside.name}")
            path = beside
        self.written.append(path)

    def _is_behind_link(self, name: str) -> bool:
        return any((self._folder / above).is_symlink() for above in Path(name).parents[:-1])

    def _remove(self, name: str, sent: str) -> None:
        path = self._folder / name
        if not path.exists():
            return
        # The driver had a copy of what a link leads to, and may have meant to remove only that link.
        is_linked = self._is_behind_link(name)
        if is_linked or _digest(path) != sent:
            why = "is behind a symbolic link" if is_linked else "has changed meanwhile"
            self.problems.append(f"{path} {why}, so it stays although the program has removed it")
        else:
            path.unlink()
            self.removed.append(path)


@contextlib.contextmanager
def _scratch_in(folder: Path) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix=".isthmus-", dir=folder) as scratch:
        yield Path(scratch)


def _replace_content(draft: Path, path: Path) -> None:
    """A symbolic link stays one, and the other names of a hard link keep the old content."""
    if not path.is_symlink():
        draft.replace(path)
        return
    target = path.resolve()
    # The target may be on another file system, where moving is not atomic.
    with _scratch_in(target.parent) as scratch:
        shutil.move(draft, scratch / "draft")
        (scratch / "draft").replace(target)


def _digest(path: Path) -> str | None:
    """None unless it is a file that can be read."""
    try:
        return run_folder.digest_of(path) if path.is_file() else None
    except OSError:
        return None


def _free_name_beside(path: Path) -> Path:
    names = (path.with_name(f"{path.name}.isthmus-{number}") for number in itertools.count(1))
    return next(one for one in names if not os.path.lexists(one))
