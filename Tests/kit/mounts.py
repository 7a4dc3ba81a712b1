"""Mounts that give a process a folder of its own, and leave it the software that happens to be there."""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Iterable
from pathlib import Path

import isthmus
import isthmus_bridge
from kit.cluster import BINARY, RELEASE, ROOT
from kit.needs import VENV


def software() -> set[Path]:
    """The folders of the checkout, the Pythons, the programs and Swift's libraries, wherever they are."""
    folders = {ROOT, VENV, RELEASE, BINARY.parent, Path(sys.prefix), Path(sys.base_prefix)}
    # An editable installation has its sources elsewhere.
    folders |= {Path(package.__file__).parents[1] for package in (isthmus, isthmus_bridge)}
    # Each of these may be a link into the `bin` of another installation.
    links = [sys.executable, shutil.which("swift"), VENV / "bin/redis-server"]
    links += VENV.glob("pythons/*/bin/python")
    folders |= {Path(link).resolve().parents[1] for link in links if link}
    return {path for path in folders | {BINARY.resolve().parent} if path.is_dir()}


def cover(folder: Path | str, *source: Path | str, keep: Iterable[Path] | None = None) -> str:
    """A shell command that runs `mount SOURCE... FOLDER`, and brings back what that would hide of `keep`.

    By default, that is `software()`. The shell has to be in a mount namespace of its own.
    """
    folder = Path(folder).resolve()
    paths = {one for path in (software() if keep is None else keep) for one in (path, path.resolve())}
    hidden = {path for path in paths if folder in path.parents}
    # The working directory stays in the old folder, so relative paths still lead to what has been covered.
    commands = [["cd", folder], ["mount", "-n", *source, folder]]
    for path in sorted(path for path in hidden if hidden.isdisjoint(path.parents)):
        real = path.resolve()
        old = f"./{real.relative_to(folder)}" if real in hidden else real
        commands += [["mkdir", "-p", path], ["mount", "-n", "--no-canonicalize", "--rbind", old, path]]
    return f"({' && '.join(shlex.join(map(str, command)) for command in commands)})"
