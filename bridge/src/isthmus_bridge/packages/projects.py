"""Installs a project: `uv lock` and `uv sync` in the copy of its files.

`requires-python` is checked against the worker's Python. The differences from a plain `uv sync` are:

- Workers never update the lock file. If a worker's indexes differ from those in the lock file, uv resolves
  again and must find the same versions and commits. The locked hashes are checked, and a warning names
  packages that have none.
- uv resolves for all platforms, extras, groups and workspace members at once. If that fails, the worker
  resolves only what it has to install. Without a lock file, a warning reports this.
- `isthmus` itself is never installed. Tasks use the worker's version.
- Local projects are not built, so a project's dynamic version may be unknown. The Python client can read the
  version if setuptools, Hatch or Flit take it from a plain string in a file. On Python 3.10, this needs
  tomli.
- If a package depends on a project whose version is unknown, the worker resolves once for each version range
  that the requirements distinguish, at most 32 times. It refuses the project unless all solutions install the
  same packages. In that case, run `uv lock`.
"""

from __future__ import annotations

import os
import re
import sys
from typing import Final

from isthmus_bridge.packages import local, locks, tables, unknown_versions
from isthmus_bridge.packages.lines import WITHOUT_EFFECT
from isthmus_bridge.packages.plans import REQUIREMENT, PackagesError, name_of
from isthmus_bridge.packages.requirements import Requirements
from isthmus_bridge.packages.running import Uv
from isthmus_bridge.packages.settings import Settings, found_from
from isthmus_bridge.packages.tables import Table, get
from isthmus_bridge.packages.tree import Tree
from isthmus_bridge.packages.workspace import ADDED, Workspace

__all__ = ["Project"]

_Chosen = dict[str, list[Table]]
"""Entries of a lock by their name. One version may be locked from several indexes, for different extras."""

_ADVICE: Final = (
    "The versions and hashes are those of uv.lock. If that is out of date, run `uv lock`, with "
    "`--upgrade-package NAME` for a file that was built again."
)


class Project:
    """Raises `PackagesError`."""

    def __init__(self, uv: Uv, tree: Tree, asked: Requirements, settings: Settings) -> None:
        self._uv, self._tree, self._groups = uv, tree, asked.groups
        self._workspace = workspace = Workspace(tree)
        self._copy = tree.copy_of(tree.plan.folder)
        workspace.write()
        self._root_copy = uv.run("workspace", "dir", project=self._copy, is_told=False).splitlines()[-1]
        self._root = tree.original_of(self._root_copy)
        self._file, self._lock = tree.copy_of(self._root) / "uv.lock", locks.read(tree, self._root)
        entries = get(self._lock or {}, "package", list, dict)
        self._dynamic = [one for one in entries if one.get("version") == "0"]
        self._extras: list[str] = []
        self._added: list[str] = []
        for one in asked.packages + asked.lines:
            self._add(one)
        self._constraints = asked.constraints
        source, sent = found_from(self._root, tree)
        self._name_unused(source)
        settings.add(sent, asked.settings, uv.note, is_pinned=self._lock is not None and not self._added)
        self._skips_index = bool(settings.skipped)
        uv.use(settings)

    def install(self, options: list[str]) -> None:
        """The options are for uv."""
        try:
            self._install(options)
        except PackagesError as error:
            if self._lock is None or "is a path of the client" in str(error):
                raise
            raise PackagesError(f"{error}\n{_ADVICE}") from None

    def _install(self, options: list[str]) -> None:
        workspace, locked = self._workspace, {}
        if self._lock is not None:
            tables.write(self._file, self._lock)
            locked = self._chosen(self._lock, self._groups)
        groups = self._groups + ([ADDED] if self._added else [])
        if self._added:
            workspace.own.setdefault("dependency-groups", {})[ADDED] = self._added
        workspace.extend(self._root, "constraint-dependencies", self._constraints)
        # A package called isthmus in an index would be a stranger's. This makes uv resolve again, so a
        # lock that does not need it is spared.
        if self._lock is None or self._added or "'isthmus'" in repr([self._lock, workspace.projects]):
            workspace.extend(self._root, "exclude-dependencies", ["isthmus"])
        is_resolved = False
        try:
            skipped = self._resolve(locked, groups, options, needs_hashes=False)
            is_resolved = True
            self._sync(groups, *options, *skipped)
        except PackagesError as error:
            if isinstance(error, unknown_versions.VersionNeeded):
                raise
            # The files of a lock may be out of reach, while the worker's indexes have the same ones.
            if is_resolved and (self._lock is None or "Failed to build" in str(error)):
                raise
            # uv resolves for all platforms and groups at once, and a worker's index may lack their packages.
            workspace.narrow(self._root, self._extras, groups)
            of_indexes = [some[0] for some in locked.values() if "registry" in some[0]["source"]]
            pins = [f"{one['name']}=={one['version']}" for one in of_indexes]
            workspace.extend(self._root, "constraint-dependencies", pins)
            try:
                skipped = self._resolve(locked, groups, options, needs_hashes=is_resolved)
            except PackagesError as second:
                self._check_sources(str(second))
                raise (error if is_resolved else second) from None
            self._sync(groups, *options, *skipped)
            if self._lock is None:
                self._uv.note(
                    "a worker could not resolve the whole project, so it has left out the platforms, extras "
                    f"and groups that it does not install. Run `uv lock` to fix the versions. {error}"
                )
            elif not self._added and str(error).startswith("uv.lock"):
                self._uv.note(f"{error}. The lock holds: run `uv lock` if it is out of date")

    def _resolve(
        self, locked: _Chosen, groups: list[str], options: list[str], *, needs_hashes: bool
    ) -> list[str]:
        """Write the lock that is installed. Returns the options that leave out the client's own code."""
        projects, seen = self._workspace.unversioned, set[str]()
        chosen: _Chosen = {}

        def resolve(versions: dict[str, str]) -> object:
            nonlocal chosen
            for project in projects:
                project["version"] = versions[name_of(project["name"])]
            chosen = self._write_lock(locked, groups, options, needs_hashes, seen if projects else None)
            return {name: [locks.identity(one) for one in some] for name, some in chosen.items()}

        names = sorted({name_of(one["name"]) for one in projects})
        unknown_versions.choose(names, resolve, seen, is_locked=self._lock is not None and not self._added)
        return [f"--no-install-package={name}" for name, one in chosen.items() if self._is_shipped(one[0])]

    def _write_lock(
        self,
        locked: _Chosen,
        groups: list[str],
        options: list[str],
        needs_hashes: bool,
        seen: set[str] | None,
    ) -> _Chosen:
        self._workspace.write()
        self._file.unlink(missing_ok=True)
        if self._lock is not None:
            # uv would resolve again if a version in the lock were not that of the copy.
            for package in self._dynamic:
                document = self._workspace.projects.get(locks.folder_of(package, self._root) or "", {})
                package["version"] = get(document, "project.version", str) or "0"
            tables.write(self._file, self._lock)
        refresh = [one for one in options if one == "--refresh"]
        self._uv.run("lock", "--python", sys.executable, *refresh, project=self._copy, seen=seen)
        lock = tables.parsed(self._file.read_text("utf-8"), "uv.lock")
        chosen = self._chosen(lock, groups)
        if self._lock is not None:
            own = self._chosen(lock, self._groups) if self._added else chosen
            if missing := sorted(own.keys() - locked.keys() - {self._workspace.name}):
                raise PackagesError(f"uv.lock lacks {', '.join(missing)}")
            both = sorted(own.keys() & locked.keys())
            if moved := [one for one in both if not locks.hold(own[one], locked[one], self._root_copy)]:
                words = f"uv.lock has no hashes for {', '.join(moved)}, and names another index than is used"
                if needs_hashes or self._skips_index:
                    raise PackagesError(words)
                self._uv.note(words)
            tables.write(self._file, lock)
        return chosen

    def _sync(self, groups: list[str], *options: str) -> str:
        parts = [f"--extra={one}" for one in self._extras] + [f"--group={one}" for one in groups]
        return self._uv.run(
            "sync", "--frozen", "--python", sys.executable, "--no-default-groups", "--no-install-project",
            "--no-install-package=isthmus", *parts, *options, project=self._copy,
            is_told="--dry-run" not in options,
        )  # fmt: skip

    def _chosen(self, lock: Table, groups: list[str]) -> _Chosen:
        """The packages of the written lock that uv would install on this machine."""
        # Local projects are listed even where nothing may be built, and none of them will be.
        words = self._sync(groups, "--dry-run", "--reinstall", "--build")
        chosen = {}
        for name, version, rest in re.findall(r"^ [+~] ([\w.-]+)(?:==(\S+))?(.*)", words, re.MULTILINE):
            found = [one for one in lock["package"] if one["name"] == name]
            found = [one for one in found if version in {"", one.get("version")}]
            if len(found) > 1:
                found = [one for one in found if _is_named(one, rest)] or found
            chosen[name] = found
        count = re.search(r"^Would install (\d+)|^Would make no changes", words, re.MULTILINE)
        if count is None or int(count[1] or 0) != len(chosen):
            raise PackagesError(f"its uv lists packages in a way that is not known: upgrade Isthmus\n{words}")
        return chosen

    def _is_shipped(self, package: Table) -> bool:
        copy = locks.folder_of(package, self._root_copy)
        if copy is None or (folder := self._tree.original_of(copy)) == copy:
            return False
        self._workspace.check(folder)
        if folder not in map(self._tree.plan.path, [".", *self._tree.plan.code]):
            raise PackagesError(
                f"the source of {package['name']} is a path of the client, whose code is not installed: ship "
                f"the modules in {folder} with py_modules, or name its wheel"
            )
        return True

    def _check_sources(self, words: str) -> None:
        """If uv misses a local project, say why it is not there."""
        for above, document in self._workspace.projects.items():
            for name, sources in get(document, "tool.uv.sources").items():
                for path in (local.path_of(one.get("path", ""), above) for one in sources):
                    is_absent = path not in self._workspace.projects
                    if path and is_absent and path in words and not path.endswith(local.ARCHIVES):
                        raise PackagesError(
                            f"tool.uv.sources.{name} is a path of the client with no pyproject.toml: {path}. "
                            "Name its wheel instead"
                        )

    def _add(self, requirement: str) -> None:
        if requirement.partition(" ")[0] in WITHOUT_EFFECT:
            self._uv.note(f"not used: {requirement} (uv ignores it among requirements)")
            return
        location = local.location_in(requirement)
        if location.endswith(".whl") and requirement.startswith(location):
            requirement = f"{os.path.basename(location).partition('-')[0]} @ {requirement}"
        if requirement.startswith("-") or " --hash" in requirement:
            raise PackagesError(f"{requirement!r} cannot be added to a project: put it into the project")
        if name_of(requirement) != self._workspace.name:
            self._added += [] if name_of(requirement) == "isthmus" else [requirement]
            return
        # The project is in no index, so its name can only ask for its extras.
        parts = REQUIREMENT.fullmatch(requirement)
        if parts is None or not parts[2]:
            name = self._workspace.name
            raise PackagesError(f"{requirement!r} is the project itself: only `{name}[extra]` is possible")
        known = set(map(name_of, get(self._workspace.own, "project.optional-dependencies")))
        for extra in map(name_of, parts[2].split(",")):
            if extra not in known:
                raise PackagesError(f"pyproject.toml has no optional-dependencies.{extra}")
            self._extras.append(extra)

    def _name_unused(self, source: str) -> None:
        own, folder = self._workspace.own, self._tree.plan.folder
        unused = self._workspace.unused(self._extras, self._groups)
        unused += [f"tool.{name}" for name in ("poetry", "pdm", "pixi") if name in get(own, "tool")]
        if "build-system" in own:
            unused.append("build-system (the project's own code is not installed: ship its modules)")
        if unused:
            self._uv.note(f"not used of pyproject.toml: {', '.join(unused)}")
        nearest, settings = found_from(folder, self._tree)
        if nearest != source and settings.keys() - {"index"}:
            self._uv.note(f"uv takes its settings from the workspace {self._root}, and not from {nearest}")
        for other in sorted(self._workspace.unreadable) if self._lock is None else ():
            if other.startswith(f"{self._root}/"):
                self._uv.note(f"the dynamic dependencies of {other} do not count for versions: run `uv lock`")


def _is_named(package: Table, location: str) -> bool:
    """Whether uv's words for where a package is from mean this one. It has none for an index."""
    kind, place = next(iter(package["source"].items()))
    return not location if kind == "registry" else re.split(r"[#/]", place)[-1] in location
