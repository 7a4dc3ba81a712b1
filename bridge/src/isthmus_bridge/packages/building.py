"""Builds a virtual environment with uv, on the worker's own interpreter."""

from __future__ import annotations

import contextlib
import hashlib
import importlib.util
import json
import os
import platform
import re
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.oldest import OLDEST, numbers
from isthmus_bridge.packages.cache import Entry
from isthmus_bridge.packages.limits import ERROR_CHARACTERS_MAX, SILENCE_SECONDS_MAX
from isthmus_bridge.packages.plans import PackagesError, Plan, name_of, toml

__all__ = ["provide"]

_LENT: Final = ("isthmus", "isthmus_bridge", "cloudpickle", "zmq")
"""What executors and the clients of tasks run on. Of the worker's packages, tasks see only these."""
_INDEXES: Final = ("UV_DEFAULT_INDEX", "UV_INDEX", "UV_INDEX_URL", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS")
_MISLEADING: Final = frozenset({
    "PYTHONPATH", "VIRTUAL_ENV", "UV_PYTHON", "UV_SYSTEM_PYTHON", "UV_MANAGED_PYTHON", "UV_PROJECT",
    "UV_PROJECT_ENVIRONMENT", "UV_WORKING_DIR", "UV_LOCKED", "UV_FROZEN", "UV_LINK_MODE", "UV_VENV_SEED",
})  # fmt: skip
"""Variables with which an image has installed the worker itself."""


def provide(plan: Plan, tell: Callable[[str], None]) -> str:
    """The folder of the environment, which is built unless it is there. Raises `PackagesError`, `OSError`."""
    specs = filter(None, map(importlib.util.find_spec, _LENT))
    lent = {spec.name: os.path.dirname(os.path.realpath(spec.origin)) for spec in specs if spec.origin}
    # Machines may share a home folder.
    machine = [os.path.realpath(sys.executable), sys.version, platform.machine(), platform.libc_ver()]
    content = [vars(plan) | {"notes": []}, lent, machine, list(map(os.environ.get, _INDEXES))]
    entry = Entry(hashlib.sha256(json.dumps(content, sort_keys=True, default=str).encode()).hexdigest()[:32])
    entry.remove_unused()
    if not entry.is_complete:
        with entry.alone(lambda: tell("waiting for another worker that installs the same packages")) as lock:
            if not entry.is_complete:
                began = time.monotonic()
                tell("installing packages")
                with entry.building() as scratch:
                    _Build(plan, entry.environment, scratch, lock, tell).run(lent)
                entry.remove_unused()
                tell(f"the packages are ready after {time.monotonic() - began:.1f} s")
    return str(entry.environment)


def _find_uv() -> str:
    with contextlib.suppress(ImportError, FileNotFoundError):
        return str(importlib.import_module("uv").find_uv_bin())
    found = shutil.which("uv")
    if found is None:
        raise PackagesError(f"it has no uv: put one on its PATH, or run {sys.executable} -m pip install uv")
    return os.path.abspath(found)


class _Build:
    def __init__(
        self, plan: Plan, target: Path, scratch: Path, lock: int, tell: Callable[[str], None]
    ) -> None:
        self._plan, self._target, self._scratch, self._lock, self._tell = plan, target, scratch, lock, tell
        self._program, self._began = _find_uv(), time.monotonic()
        self._site = target / f"lib/python{sys.version_info[0]}.{sys.version_info[1]}/site-packages"

    def run(self, lent: dict[str, str]) -> None:
        plan = self._plan
        version = self._uv("--version", is_told=False).partition(" ")[2].strip()
        if numbers(version) < numbers(OLDEST["uv"]):
            raise PackagesError(f"{self._program} is uv {version}: upgrade it to {OLDEST['uv']} or later")
        self._write_project([])
        self._uv("venv", "--no-project", "--python", sys.executable, str(self._target), is_told=False)
        if plan.requires_python:
            self._check_python()
        if plan.lock is None:
            self._install(plan.dependencies + plan.packages)
        else:
            self._install_locked(plan.lock)
        for name, found in self._installed().items():
            if name in {"cloudpickle", "pyzmq"} and numbers(found) < numbers(OLDEST[name]):
                raise PackagesError(f"they include {name} {found}, and Isthmus needs {name}>={OLDEST[name]}")
        self._lend(lent)

    def _check_python(self) -> None:
        wanted = self._plan.requires_python
        (self._scratch / "python").mkdir()
        project = {"name": "project", "version": "0", "requires-python": wanted}
        # Only the commands for projects compare it. As a workspace, this one looks for none above it.
        text = f"project = {toml(project)}\n[tool.uv.workspace]\n"
        (self._scratch / "python/pyproject.toml").write_text(text, "utf-8")
        where = ("--directory", str(self._scratch / "python"), "--python", sys.executable)
        self._uv("lock", "--offline", "--no-config", *where, is_told=False, has_indexes=False)

    def _install_locked(self, lock: str) -> None:
        """The lock gives versions and hashes. Its URLs are not used, since workers may have a mirror."""
        plan, pins = self._plan, self._scratch / "uv.lock.txt"
        (self._scratch / "uv.lock").write_text(lock, "utf-8")
        extras = [f"--extra={name}" for name in plan.extras]
        self._uv(
            "export", "--quiet", "--frozen", "--no-default-groups", "--no-emit-local", *extras,
            "--python", sys.executable, "--output-file", str(pins),
        )  # fmt: skip
        locked = set(map(name_of, re.findall(r"^\w\S*", pins.read_text("utf-8"), re.MULTILINE)))
        # uv splits the value of this option at spaces, which a URL does not have.
        constraints = ("--constraints", pins.as_uri())
        try:
            self._install(plan.dependencies, *constraints)
            if missing := sorted(self._installed().keys() - locked):
                raise PackagesError(f"uv.lock lacks {', '.join(missing)}")
            if plan.packages:
                self._install(plan.dependencies + plan.packages, *constraints)
        except PackagesError as error:
            advice = "The versions are those of uv.lock. If that is out of date, run `uv lock`."
            raise PackagesError(f"{error}\n{advice}") from None

    def _install(self, requirements: list[str], *options: str) -> None:
        if not requirements:
            return
        file = self._write_project(requirements)
        # A library may depend on Isthmus, and a package of that name in an index would be a stranger's.
        excluded = self._scratch / "excluded.txt"
        excluded.write_text("isthmus\n")
        self._uv(
            "pip", "install", "--python", str(self._target / "bin/python"), "--group", f"{file}:tasks",
            "--excludes", excluded.as_uri(), *options,
        )  # fmt: skip

    def _write_project(self, requirements: list[str]) -> Path:
        plan, file = self._plan, self._scratch / "pyproject.toml"
        project: dict[str, Any] = {"name": plan.name, "version": "0", "dependencies": []}
        project["optional-dependencies"] = {name: [] for name in plan.extras}
        tables = {"project": project, "tool.uv": plan.settings | {"workspace": {}}}
        # If uv cannot read one of `dependencies`, it asks setuptools. One of a group is an error.
        tables["dependency-groups"] = {"tasks": requirements}
        with file.open("w", encoding="utf-8") as text:
            for name, table in tables.items():
                text.writelines([f"[{name}]\n", *(f"{key} = {toml(one)}\n" for key, one in table.items())])
        return file

    def _installed(self) -> dict[str, str]:
        pairs = (path.stem.partition("-") for path in self._site.glob("*.dist-info"))
        return {name_of(name): version for name, _, version in pairs}

    def _lend(self, lent: dict[str, str]) -> None:
        for name, folder in lent.items():
            if not (self._site / name).exists():
                (self._site / name).symlink_to(folder)
        # Child processes of tasks get the same order of folders as their executor.
        shutil.copyfile(Path(__file__).parents[1] / "runtime/path_order.py", self._site / "_isthmus_path.py")
        (self._site / "_isthmus.pth").write_text("import _isthmus_path; _isthmus_path.arrange()\n")

    def _uv(self, *arguments: str, is_told: bool = True, has_indexes: bool = True) -> str:
        """Returns what it has written."""
        dropped = _MISLEADING.union(() if has_indexes else _INDEXES)
        variables = {name: value for name, value in os.environ.items() if name not in dropped}
        # Its usual cache grows without a bound.
        variables.setdefault("UV_CACHE_DIR", str(self._scratch / "cache"))
        variables |= {"UV_PYTHON_DOWNLOADS": "never", "NO_COLOR": "1", "UV_NO_WRAP": "1"}
        # It stays in the worker's folder, to which the paths in these variables may be relative.
        command = [self._program, *(["--project", str(self._scratch)] if has_indexes else []), *arguments]
        words = ""
        with subprocess.Popen(
            command, bufsize=0, env=variables, pass_fds=[self._lock], stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        ) as process:  # fmt: skip
            assert process.stdout is not None
            while True:
                if not select.select([process.stdout], [], [], SILENCE_SECONDS_MAX)[0]:
                    self._tell(f"still installing after {time.monotonic() - self._began:.0f} s")
                elif not (line := process.stdout.readline().decode(errors="replace")):
                    break
                elif not line.startswith("Using "):
                    words = _shortened(words + line)
                    # The reason for a failure is told once, as an error.
                    is_told = is_told and not line.lstrip().startswith(("error", "\N{MULTIPLICATION SIGN}"))
                    if is_told and line.strip():
                        self._tell(line.strip())
        if process.returncode < 0:
            raise SystemExit(f"uv was ended by signal {-process.returncode}")  # the worker tries again
        # uv only warns of settings that it cannot read, and would go on with other indexes.
        if process.returncode or "during settings discovery" in words:
            raise PackagesError(f"uv says:\n{words.rstrip()}")
        return words


def _shortened(text: str) -> str:
    """It cuts no word, because the worker could not tell that the rest of a URL is a secret."""
    half = ERROR_CHARACTERS_MAX // 2
    if len(text) <= 2 * half:
        return text
    head, tail = (re.sub(r"^\S*", "", part) for part in (text[:half][::-1], text[-half:]))
    return f"{head[::-1]}\n...\n{tail}"
