"""Writes a map as files, which a browser opens without a server."""

from __future__ import annotations

import operator
import os
import shutil
from collections import deque
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from isthmus_bridge.runtime.files.names import is_url, shown, text_of

from . import files, limits
from .marks import Mark
from .pyramid import Pyramid
from .tasks import Job
from .world import Tile

#: It is written first, and tells the folder of an export from one with somebody's files.
_SIGN = ".isthmus-map"
_FOLDERS = ("tiles", "marks", "legends")
#: The folder in which they are written, so that an earlier export outlives a failure.
_UNFINISHED = ".isthmus-unfinished"


def checked(folder: str | os.PathLike[str], levels: int | None) -> tuple[Path, int]:
    """The arguments of an export. This refuses bad ones before anything is sorted."""
    try:
        count = limits.EXPORTED_LEVELS if levels is None else operator.index(levels)
    except TypeError:
        raise TypeError(f"levels is a whole number, not {levels!r}") from None
    if not 1 <= count <= limits.EXPORTED_LEVELS_MAX:
        raise ValueError(
            f"levels must be from 1 to {limits.EXPORTED_LEVELS_MAX}, not {count}. Each level has four times "
            "the tiles of the one before; serve() goes deeper, because it draws only what is looked at"
        )
    if is_url(folder := text_of(folder)):
        raise ValueError(f"an export needs a folder of this machine. Copy that to {shown(folder)} afterwards")
    path = Path(folder).expanduser()
    if path.exists() and not (path.is_dir() and ((path / _SIGN).exists() or not any(path.iterdir()))):
        raise FileExistsError(f"{str(path)!r} exists, and is neither an empty folder nor an earlier export")
    return path, count


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def _drawn(
    pyramid: Pyramid, job: Job, tiles: Sequence[Tile], most: int
) -> Iterator[tuple[Tile, bytes, list[Mark] | None]]:
    ahead: deque[tuple[Any, Any]] = deque()
    for place, tile in enumerate(tiles):
        for later in tiles[place + len(ahead) : place + limits.EXPORTED_AHEAD]:
            ahead.append((pyramid.picture(job, later), pyramid.marks(job, later, most) if most else []))
        picture, marks = ahead.popleft()
        yield tile, job.result(picture), job.result(marks)
        job.release()


def _write_tiles(pyramid: Pyramid, folder: Path, levels: int, rows: bool) -> dict[str, list[str]]:
    # The page asks only for the files that exist.
    listed: dict[str, list[str]] = {"tiles": [], "marks": [], "crowded": []}
    tiles = [Tile(0, 0, 0)]
    with pyramid.runner.job() as job:
        for level in range(levels):
            most = limits.MARKS_MAX if level < levels - 1 else limits.EXPORTED_MARKS_MAX
            filled = []
            for tile, picture, marks in _drawn(pyramid, job, tiles, most if rows else 0):
                if picture:
                    _write(folder / f"tiles/{tile}.png", picture)
                    filled.append(tile)
                if marks:
                    _write(folder / f"marks/{tile}.js", files.script(marks))
                if marks is None and pyramid.has_ranks:
                    _write(folder / f"marks/largest/{tile}.js", files.script(pyramid.largest(job, tile)))
                if marks != []:
                    listed["marks" if marks else "crowded"].append(str(tile))
            _write(folder / f"legends/{level}.js", files.script(pyramid.legends(job, level)))
            listed["tiles"] += map(str, filled)
            tiles = [quarter for tile in filled for quarter in tile.quarters()]
    return listed


def _write_ids(pyramid: Pyramid, folder: Path) -> int | None:
    """Returns how many can be searched, unless all can."""
    most = limits.EXPORTED_IDS_MAX
    with pyramid.runner.job() as job:
        entries = pyramid.ids(job, most + 1)
    _write(folder / "marks/ids.js", files.script([entry[:3] for entry in entries[:most]]))
    return most if len(entries) > most else None


def export(pyramid: Pyramid, folder: Path, levels: int, title: str, rows: bool) -> Path:
    """Write the files, and return that of the page. It comes last, so an unfinished export has none."""
    static, page, unfinished = files.static(), folder / "index.html", folder / _UNFINISHED
    pyramid.runner.check_open()
    _write(folder / _SIGN, b"")
    if unfinished.exists():
        shutil.rmtree(unfinished)
    try:
        listed = _write_tiles(pyramid, unfinished, levels, rows)
        searched = _write_ids(pyramid, unfinished) if pyramid.has_ids else None
        page.unlink(missing_ok=True)
        for name in _FOLDERS:
            if (folder / name).exists():
                shutil.rmtree(folder / name)
            if (unfinished / name).exists():
                (unfinished / name).rename(folder / name)
    finally:
        shutil.rmtree(unfinished, ignore_errors=True)
    scene = {**pyramid.description(title), "levels": levels, "searched": searched, **listed}
    _write(folder / "scene.js", files.script(scene))
    for name in sorted(static, key=page.name.__eq__):
        shutil.copyfile(static[name], folder / name)
    return page
