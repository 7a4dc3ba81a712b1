"""Runs uv for one build, and passes on what it says."""

from __future__ import annotations

import contextlib
import importlib
import os
import re
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from isthmus_bridge.base.oldest import OLDEST, numbers
from isthmus_bridge.packages import tables
from isthmus_bridge.packages.limits import ERROR_CHARACTERS_MAX, SILENCE_SECONDS_MAX
from isthmus_bridge.packages.plans import PackagesError, name_of
from isthmus_bridge.packages.settings import Settings

__all__ = ["Uv"]

_UNUSED: Final = re.compile(r"warning: .*(Ignoring un|does not have an extra)")
"""How uv says that it leaves out something that was asked for."""
_REQUIRED: Final = re.compile(r"DEBUG Adding (?:direct dependency|transitive dependency for (\w.*?)): (\w.*)")
"""Only its log tells the requirements of the releases that uv has passed over."""


class Uv:
    """`say` takes `progress` or `note`, and a text."""

    def __init__(self, target: Path, scratch: Path, lock: int, say: Callable[[str, str], None]) -> None:
        self.target, self.scratch, self.top = target, scratch, scratch / "client"
        self._lock, self._say, self._program, self._began = lock, say, _find(), time.monotonic()
        self._variables = {name: one for name, one in os.environ.items() if not name.startswith("UV_")}
        self._variables.pop("PYTHONPATH", None)
        self._options = ["--no-config"]
        self.notes: list[str] = []
        version = self.run("--version", is_told=False).partition(" ")[2].strip()
        if numbers(version) < numbers(OLDEST["uv"]):
            raise PackagesError(f"{self._program} is uv {version}: upgrade it to {OLDEST['uv']} or later")

    def note(self, text: str) -> None:
        """Warn the client, once."""
        if text not in self.notes:
            self.notes.append(text)
            self._say("note", text)

    def use(self, settings: Settings) -> None:
        """Until then, it runs without any."""
        self._variables = dict(settings.variables)
        tables.write(self.scratch / "uv.toml", settings.table)
        self._options = ["--config-file", str(self.scratch / "uv.toml")]

    def run(
        self, *arguments: str, project: Path | None = None, is_told: bool = True, seen: set[str] | None = None
    ) -> str:
        """Returns what it has written. `seen` gets the requirements that it meets. Raises `PackagesError`."""
        # Its usual cache grows without a bound.
        variables = {"UV_CACHE_DIR": str(self.scratch / "cache")} | self._variables
        variables |= {"UV_PYTHON_DOWNLOADS": "never", "NO_COLOR": "1", "UV_NO_WRAP": "1", "RUST_LOG": "off"}
        variables["UV_PROJECT_ENVIRONMENT"] = str(self.target)
        if seen is not None:
            variables["RUST_LOG"] = "uv_resolver::resolver=debug"
            variables.pop("UV_LOG_CONTEXT", None)
        if "--build" in arguments:
            variables.pop("UV_NO_BUILD", None)
        # It stays in the worker's folder, to which the paths in these variables may be relative.
        command = [self._program, *self._options, "--project", str(project or self.scratch), *arguments]
        lines = []
        with subprocess.Popen(
            command, bufsize=0, env=variables, pass_fds=[self._lock], stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        ) as process:  # fmt: skip
            assert process.stdout is not None
            while True:
                if not select.select([process.stdout], [], [], SILENCE_SECONDS_MAX)[0]:
                    self._say("progress", f"still installing after {time.monotonic() - self._began:.0f} s")
                elif not (line := process.stdout.readline().decode(errors="replace")):
                    break
                elif seen is not None and line.startswith(("DEBUG ", "INFO ", "WARN ")):
                    seen.update(_requirements_in(line))
                elif _UNUSED.match(line):
                    self.note(f"uv says: {self._shown(line)}")
                elif not line.startswith(("Using ", "warning: No `requires-python`")):
                    lines.append(line)
                    # The reason for a failure is told once, as an error.
                    is_told = is_told and not line.lstrip().startswith(("error", "\N{MULTIPLICATION SIGN}"))
                    if is_told and line.strip():
                        self._say("progress", self._shown(line))
        words = "".join(lines)
        if process.returncode < 0:
            raise SystemExit(f"uv was ended by signal {-process.returncode}")  # the worker tries again
        # uv only warns of settings that it cannot read, and would go on with other indexes.
        if process.returncode or "during settings discovery" in words:
            raise PackagesError(f"uv says:\n{_shortened(self._shown(words))}")
        return words

    def _shown(self, text: str) -> str:
        """With the paths that the client knows."""
        text = text.replace(self.top.as_uri(), "file://").replace(str(self.top), "")
        return text.replace(f"{self.scratch}/", "").strip()


def _requirements_in(line: str) -> list[str]:
    """Without the pins by which uv ties the extras and groups of a package to its version."""
    found = _REQUIRED.findall(line)
    return [one for parent, one in found if "==" not in one or name_of(parent or one) != name_of(one)]


def _find() -> str:
    with contextlib.suppress(ImportError, FileNotFoundError):
        return str(importlib.import_module("uv").find_uv_bin())
    found = shutil.which("uv")
    if found is None:
        raise PackagesError(f"it has no uv: put one on its PATH, or run {sys.executable} -m pip install uv")
    return os.path.abspath(found)


def _shortened(text: str) -> str:
    """It cuts no word, because the worker could not tell that the rest of a URL is a secret."""
    half = ERROR_CHARACTERS_MAX // 2
    if len(text) <= 2 * half:
        return text
    head, tail = (re.sub(r"^\S*", "", part) for part in (text[:half][::-1], text[-half:]))
    return f"{head[::-1]}\n...\n{tail}"
