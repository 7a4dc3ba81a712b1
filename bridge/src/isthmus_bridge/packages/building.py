"""Builds a virtual environment with uv, on the worker's own interpreter."""

from __future__ import annotations

import hashlib
import importlib.util
import json
import os
import platform
import re
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.base.oldest import OLDEST, numbers
from isthmus_bridge.packages import bundle, essentials, local, origins, tables
from isthmus_bridge.packages.cache import Entry
from isthmus_bridge.packages.plans import PackagesError, Plan, name_of
from isthmus_bridge.packages.projects import Project
from isthmus_bridge.packages.requirements import Requirements
from isthmus_bridge.packages.running import Uv
from isthmus_bridge.packages.settings import Settings, found_from
from isthmus_bridge.packages.tree import Tree

__all__ = ["local_stamps", "provide"]

_LENT: Final = ("isthmus", "isthmus_bridge", "cloudpickle", "zmq", "cryptography", "_cffi_backend")
"""What executors and the clients of tasks run on. Of the worker's packages, tasks see only these."""


def provide(plan: Plan, say: Callable[[str, str], None]) -> str:
    """The folder of the environment, which is built unless it is there. Raises `PackagesError`, `OSError`.

    `say` takes `progress` or `note`, and a text.
    """
    specs = filter(None, map(importlib.util.find_spec, _LENT))
    lent = dict(_link(spec.name, os.path.realpath(spec.origin)) for spec in specs if spec.origin)
    if bundle.FOLDER.exists():
        return _provide_bundled(plan, lent)
    essentials.provide_toml()
    tree = Tree(plan, Path("/client"))
    settings = Settings(tree)
    if names := settings.lacking():
        say(
            "note",
            f"not used: the indexes in the client's {' and '.join(names)}, which a worker does not have. If "
            "one is private, name it in the project or with --extra-index-url in packages",
        )
    entry = Entry(_digest(tree, settings, lent), plan.refresh)
    entry.remove_unused()
    notes = entry.folder / "notes"
    if not entry.is_complete:
        waiting = "waiting for another worker that installs the same packages"
        with entry.alone(lambda: say("progress", waiting)) as lock:
            if not entry.is_complete:
                began = time.monotonic()
                say("progress", "installing packages")
                with entry.building() as scratch:
                    uv = Uv(entry.environment, scratch, lock, say)
                    _build(plan, uv, lent)
                    notes.touch(0o600)
                    notes.write_text("\n".join(uv.notes), "utf-8", "replace")
                entry.remove_unused()
                say("progress", f"the packages are ready after {time.monotonic() - began:.1f} s")
                return str(entry.environment)
    say("note", notes.read_text("utf-8"))
    return str(entry.environment)


def local_stamps(plan: Plan) -> dict[str, dict[str, Any]]:
    """The state of each file, folder and index of this machine that the plan names."""
    if bundle.FOLDER.exists():
        return {}
    tree = Tree(plan, Path("/client"))
    Settings(tree)  # It adds its paths to those that the tree uses.
    return _stamps(tree)


def _stamps(tree: Tree) -> dict[str, dict[str, Any]]:
    Requirements(tree)  # It adds its paths to those that the tree uses.
    return {path: local.stamp(path, is_index=is_index) for path, is_index in tree.used.items()}


def _provide_bundled(plan: Plan, lent: dict[str, str]) -> str:
    """A program that has brought its packages along installs none."""
    own = bundle.Bundle()
    own.check(plan)
    lent = {name: path for name, path in lent.items() if not own.has(name)}
    entry = Entry(own.digest(lent))
    with entry.alone(lambda: None):
        if not entry.is_complete:
            with entry.building():
                own.link(entry.environment)
                _lend(entry.environment / bundle.SITE, lent)
    entry.remove_unused()
    return str(entry.environment)


def _link(module: str, origin: str) -> tuple[str, str]:
    """The name under which an environment finds the module, and its folder or its only file."""
    folder, file = os.path.split(origin)
    return (module, folder) if file.startswith("__init__.") else (file, origin)


def _digest(tree: Tree, settings: Settings, lent: dict[str, str]) -> str:
    """Of all that uv reads on this machine."""
    plan = tree.plan
    stamps = _stamps(tree)
    archives = {path: one["archives"] for path, one in plan.stamps.items()}
    # Machines may share a home folder.
    machine = [os.path.realpath(sys.executable), sys.version, platform.machine(), platform.libc_ver()]
    asked = vars(plan) | {"folder": "", "stamps": archives, "unsent": {}, "refresh": 0, "version": 0}
    content = json.dumps([asked, lent, machine, settings.content(), stamps], sort_keys=True)
    return hashlib.sha256(content.encode()).hexdigest()[:32]


def _build(plan: Plan, uv: Uv, lent: dict[str, str]) -> None:
    tree = Tree(plan, uv.top)
    asked, settings = Requirements(tree), Settings(tree)
    tree.write_archives()
    for path in tree.stamps:
        if path.endswith(local.ARCHIVES) and not os.path.exists(path):
            uv.note(f"{path} is too large to be sent, and a worker does not have it: copy it there")
    own = tree.documents[plan.path("pyproject.toml")] if plan.is_project else {}
    for one in asked.packages + asked.lines + tables.get(own, "project.dependencies", list, str):
        if re.match(r"\s*isthmus\s*[^\w\s.-]", one, re.IGNORECASE):
            uv.note(
                f"{one!r} is not used: tasks have the worker's Isthmus. If they need the libraries of an "
                "extra, list these"
            )
    # uv looks for a workspace up to the first project, so this hides the worker's folders above.
    tables.write(uv.scratch / "pyproject.toml", {"project": {"name": "isthmus-tasks", "version": "0"}})
    uv.run("venv", "--no-project", "--python", sys.executable, str(uv.target), is_told=False)
    # A cache that outlives the build may have an earlier build of a local file.
    is_cached = "UV_CACHE_DIR" in os.environ
    options = ["--reinstall"] if is_cached and (tree.used or plan.refresh) else []
    if is_cached and plan.refresh and not settings.is_offline:
        options.append("--refresh")
    if plan.is_project:
        Project(uv, tree, asked, settings).install(options)
    else:
        is_pinned = not asked.packages and all("--hash" in one or one.startswith("-") for one in asked.lines)
        settings.add(found_from(plan.folder, tree)[1], asked.settings, uv.note, is_pinned=is_pinned)
        # Older versions of uv ignore this option in a file.
        if "--require-hashes" in asked.lines or (is_pinned and settings.skipped):
            options.append("--require-hashes")
        uv.use(settings)
        _install(uv, asked, options)
    site = uv.target / bundle.SITE
    for info in site.glob("*.dist-info"):
        name, found = origins.release_of(info.name)
        if name in {"cloudpickle", "pyzmq"} and numbers(found) < numbers(OLDEST[name]):
            raise PackagesError(f"they include {name} {found}, and Isthmus needs {name}>={OLDEST[name]}")
    origins.check(site, tree, settings.links, uv.note)
    origins.write_contents(site, tree, uv.target / "contents.txt")
    _lend(site, lent)


def _install(uv: Uv, asked: Requirements, options: list[str]) -> None:
    if asked.groups:
        raise PackagesError(f"--group {asked.groups[0]} needs a project: give one")
    # In a group, nothing can be taken for an option.
    file, packages = (
        uv.scratch / "pyproject.toml",
        [one for one in asked.packages if name_of(one) != "isthmus"],
    )
    tables.write(file, {"dependency-groups": {"tasks": packages}, "tool": {"uv": {"workspace": {}}}})
    lines = [one for one in asked.lines if one != "--require-hashes"]
    lines += ["--constraint constraints.txt"] if asked.constraints else []
    # A library may depend on Isthmus, and a package of that name in an index would be a stranger's.
    for name, some in {
        "requirements": lines,
        "constraints": asked.constraints,
        "excluded": ["isthmus"],
    }.items():
        (uv.scratch / f"{name}.txt").write_text("\n".join(some), "utf-8")
    given = ["--requirements", str(uv.scratch / "requirements.txt")] if lines else []
    # uv splits the value of `--excludes` at spaces, which a URL does not have.
    uv.run(
        "pip", "install", "--python", str(uv.target / "bin/python"), "--group", f"{file}:tasks", *given,
        "--excludes", (uv.scratch / "excluded.txt").as_uri(), *options,
    )  # fmt: skip


def _lend(site: Path, lent: dict[str, str]) -> None:
    for name, path in lent.items():
        if not (site / name).exists():
            (site / name).symlink_to(path)
    # The worker's `PYTHONPATH` may lack our `sitecustomize`, and must not hide packages from the start on.
    shutil.copyfile(Path(__file__).parents[1] / "runtime/path_order.py", site / "_isthmus_path.py")
    (site / "_isthmus.pth").write_text("import _isthmus_path; _isthmus_path.reorder()\n")
