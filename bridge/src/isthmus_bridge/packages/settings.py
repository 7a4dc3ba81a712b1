"""Combines the settings of uv that a client has sent with the worker's.

The client's say what is installed. The worker's say how to connect and to build, and give the indexes that
are searched after the client's. uv itself would let each variable of the worker overrule the project.

A worker's settings are its `UV_*` variables and its `uv.toml` files. `UV_NO_CONFIG` and `UV_CONFIG_FILE`
affect only the worker's files, never the client's. The client logs which settings were ignored.

- indexes: the client's indexes are searched first, with its `index-strategy`. The worker's `find-links` and
  indexes follow. If the client has a default index other than PyPI, it replaces the worker's default.
- a mirror of the project's index `NAME`: set `UV_INDEX=NAME=URL` on the worker.
- the password for that index: set `UV_INDEX_NAME_USERNAME` and `UV_INDEX_NAME_PASSWORD`, or add the same URL
  with a password to the worker's indexes.
- cache, TLS, proxies, keyring, `offline`, `required-version`: the worker's settings apply.
- `resolution`, `prerelease`, `exclude-newer`, constraints, `no-sources`, `torch-backend`: the worker's
  settings apply only without a project.
- overrides, exclusions, `dependency-metadata`, `no-deps`, `no-verify-hashes`: the worker's settings never
  apply.

uv treats an index as empty when it runs offline or the index's folder is missing. A public package could then
be installed in place of a private one. To prevent this, the worker refuses a request that uses such an index,
unless all packages are pinned by hash. An offline worker with `UV_CACHE_DIR` uses its cache instead, with a
warning.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

from isthmus_bridge.base.text_files import read_text
from isthmus_bridge.packages import local, tables
from isthmus_bridge.packages.plans import PackagesError
from isthmus_bridge.packages.tables import Table, get
from isthmus_bridge.packages.tree import Tree

__all__ = ["OF_MACHINE", "Settings", "found_from", "merged"]

OF_MACHINE: Final = frozenset({
    "allow-insecure-host", "cache-dir", "compile-bytecode", "concurrent-builds", "concurrent-downloads",
    "concurrent-installs", "http-proxy", "https-proxy", "keyring-provider", "link-mode", "native-tls",
    "no-build-isolation", "no-cache", "no-proxy", "offline", "python-downloads", "python-preference",
    "required-version", "system-certs",
})  # fmt: skip
"""In a client's files, these describe another machine."""
_OF_PYPROJECT: Final = frozenset({
    "build-backend", "conflicts", "default-groups", "dependency-groups", "dev-dependencies", "environments",
    "managed", "package", "required-environments", "sources", "workspace",
})  # fmt: skip
"""uv reads these in the project itself, and refuses them in a file of settings."""
_OF_TARGET: Final = frozenset({
    "all-extras", "config-file", "dev", "extra", "frozen", "group", "isolated", "link-mode", "locked",
    "managed-python", "no-config", "no-default-groups", "no-dev", "no-editable", "no-group",
    "no-install-local", "no-install-project", "no-install-workspace", "no-installer-metadata", "no-project",
    "only-install-local", "only-install-project", "only-install-workspace", "prefix", "project",
    "project-environment", "python", "python-platform", "python-preference", "python-version", "system",
    "system-python", "target", "venv-seed", "working-dir", "working-directory",
})  # fmt: skip
"""With these, an image has installed the worker itself. Variables have such names too, without `UV_`."""
_CONTRADICTING: Final = frozenset({
    "dependency-metadata", "exclude", "exclude-dependencies", "no-deps", "no-verify-hashes", "override",
    "override-dependencies", "verify-hashes",
})  # fmt: skip
"""With these, a worker would install something else than was asked for."""
_CHOOSING: Final = frozenset({
    "constraint", "constraint-dependencies", "exclude-newer", "exclude-newer-package", "fork-strategy",
    "no-sources", "no-sources-package", "prerelease", "prerelease-package", "resolution", "torch-backend",
    "upgrade", "upgrade-package",
})  # fmt: skip
"""These choose among the versions that a list permits. A project makes that choice itself."""
_INDEXES: Final = frozenset({"default-index", "extra-index-url", "find-links", "index", "index-url"})
_BUILDING: Final = frozenset({"build-constraint", "no-binary", "no-binary-package", "no-build"})


def found_from(folder: str, tree: Tree) -> tuple[str, Table]:
    """The file of the client whose settings uv takes when it is run in this folder, and these."""
    for above in (Path(folder), *Path(folder).parents):
        own, project = str(above / "uv.toml"), str(above / "pyproject.toml")
        if own in tree.documents:
            return own, dict(tree.documents[own])
        if "uv" in get(tree.documents.get(project, {}), "tool"):
            table = get(tree.documents[project], "tool.uv")
            return project, {key: one for key, one in table.items() if key not in _OF_PYPROJECT}
    return "", {}


def merged(first: Table, second: Table) -> Table:
    """As uv combines files: lists are joined, and otherwise the first one holds."""
    both = second | first
    for key in first.keys() & second.keys():
        if isinstance(first[key], list) and isinstance(second[key], list):
            both[key] = first[key] + second[key]
        elif isinstance(first[key], dict) and isinstance(second[key], dict):
            both[key] = merged(first[key], second[key])
    return both


class Settings:
    """The worker's, until `add` has been called."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self.variables = {
            name: value
            for name, value in os.environ.items()
            if name not in {"PYTHONPATH", "VIRTUAL_ENV"} and _key(name) not in _OF_TARGET
        }
        self.table: Table = {}
        self.links: list[str] = []
        """The client's folders of wheels, also those that the worker does not have."""
        self.skipped: list[str] = []
        """The client's indexes that uv would take for empty here, and go on to the next."""
        self._files = {str(file): _read(file) for file in _own_files()}
        for path, text in self._files.items():
            table = tables.parsed(text, path)
            tree.locate_indexes(table, os.path.dirname(path))
            self.table = merged(self.table, _lifted(table))
        self.is_offline = _is_set("UV_OFFLINE") or bool(self.table.get("offline"))
        self._of_variables = _indexes_of_variables()
        tree.locate_indexes(self._of_variables, os.getcwd())
        tree.used.update(dict.fromkeys(os.environ.get("UV_CONSTRAINT", "").split(), False))

    def content(self) -> object:
        """All that may change an environment."""
        keys = _INDEXES | _CHOOSING | _CONTRADICTING | _BUILDING | {"index-strategy"}
        return self._files, {name: one for name, one in self.variables.items() if _key(name) in keys}

    def lacking(self) -> list[str]:
        """The settings of the client's machine that have an index which is not known here."""
        sent = [found_from(os.path.dirname(path), self._tree)[1] for path in self._tree.documents]
        urls = []
        for table in (self.table, self._of_variables, *sent):
            urls += table.get("find-links", []) + [one.get("url", "") for one in _in_order(table)]
        known = set(map(local.index_checksum, urls))
        return [name for name, some in self._tree.plan.unsent.items() if not known.issuperset(some)]

    def add(self, sent: Table, of_lines: Table, note: Callable[[str], None], *, is_pinned: bool) -> None:
        """Put the client's before the worker's. `is_pinned` says that hashes will be checked."""
        is_project = self._tree.plan.is_project
        unused = sent.keys() & (OF_MACHINE | ({"pip"} if is_project else set()))
        if unused:
            note(f"not used of the client's settings of uv: {', '.join(sorted(unused))}")
        sent = _lifted({key: one for key, one in sent.items() if key not in unused})
        sent = merged(of_lines, sent)
        links = self.links = sent.pop("find-links", [])
        absent = [one for one in links if "://" not in one and not os.path.exists(one)]
        for one in absent:
            note(f"not used: {one} of find-links (a worker does not have it)")
        if links := [one for one in links if one not in absent]:
            sent["find-links"] = links
        dropped = _CONTRADICTING | (_CHOOSING if is_project else _CHOOSING & sent.keys())
        if sent.get("no-index") and links:
            dropped |= {"find-links"}
        elif not sent.get("no-index") and any(map(_is_own, _in_order(sent))):
            dropped |= {"index-strategy"}
            sent = self._with_own_indexes(sent)
        for url in () if is_pinned else self.skipped:
            why = "it is offline" if "://" in url else "it does not have that folder"
            words = f"a worker cannot read the index {url} ({why}), so other packages could stand in"
            # An offline worker may have the index in its cache.
            if "://" not in url or "UV_CACHE_DIR" not in os.environ:
                raise PackagesError(f"{words}: give it access, or pin all hashes, as uv.lock does")
            note(words)
        if names := self._drop(dropped):
            note(f"not used of a worker's settings, since the client's decide: {', '.join(names)}")
        self.table = merged(sent, self.table)

    def _drop(self, keys: frozenset[str]) -> list[str]:
        names = [name for name in self.variables if _key(name) in keys]
        for name in names:
            del self.variables[name]
        for table in (self.table, get(self.table, "pip")):
            for key in keys & table.keys():
                names.append(key)
                del table[key]
        return sorted(names)

    def _with_own_indexes(self, sent: Table) -> Table:
        own = merged(self._of_variables, self.table)
        links = [{"url": one, "format": "flat"} for one in own.get("find-links", [])]
        first = [one for one in _in_order(sent) if _is_own(one) or not one.get("default")]
        later = links + ([] if own.get("no-index") else _in_order(own))
        names = {one["name"] for one in first if "name" in one}
        self._drop(_INDEXES | {"no-index"})
        # Whoever gives the name of a project's index in a variable means to replace it by a mirror.
        if mirrors := [one for one in self._of_variables["index"] if one.get("name") in names]:
            self.variables["UV_INDEX"] = " ".join(f"{one['name']}={one['url']}" for one in mirrors)
        replaced = [one["name"] for one in mirrors]
        urls = [one["url"] for one in first if _is_own(one) and one.get("name") not in replaced]
        self.skipped = [one for one in urls if (self.is_offline if "://" in one else not os.path.exists(one))]
        self.links = self.links + [one for one in urls if one not in self.skipped]
        with_password = {_without_user(one["url"]): one["url"] for one in later if "@" in one["url"]}
        first = [one | {"url": with_password.get(one["url"].rstrip("/"), one["url"])} for one in first]
        is_closed = any(one.get("default") for one in first)
        later = [one for one in later if one.get("name") not in names]
        indexes = first + [one for one in later if not (is_closed and one.get("default"))]
        if is_closed or own.get("no-index"):
            # uv searches the default index last, wherever it is listed.
            indexes = [one | {"default": one is indexes[-1]} for one in indexes]
        rest = {key: one for key, one in sent.items() if key not in {"index-url", "extra-index-url"}}
        return rest | {"index": indexes}


def _key(variable: str) -> str:
    return variable[3:].lower().replace("_", "-") if variable.startswith("UV_") else ""


def _without_user(url: str) -> str:
    return re.sub(r"//[^/]*@", "//", url).rstrip("/")


def _is_own(index: Table) -> bool:
    """Whether the worker's indexes could hide its packages. They are meant to stand in for PyPI."""
    is_searched = index.get("default") or not index.get("explicit")
    return bool(is_searched) and not re.match(r"https://pypi\.org/", index["url"])


def _in_order(table: Table) -> list[Table]:
    """Its indexes as uv searches them."""
    indexes = table.get("index", []) + [{"url": one} for one in table.get("extra-index-url", [])]
    indexes += [{"url": table["index-url"], "default": True}] if "index-url" in table else []
    defaults = [one for one in indexes if one.get("default")]
    return [one for one in indexes if not one.get("default")] + defaults[:1]


def _lifted(table: Table) -> Table:
    """Moves indexes and passwords out of the table `pip`, so that they hold for each command."""
    pip = {key: one for key, one in get(table, "pip").items() if key not in _OF_TARGET}
    shared = _INDEXES | {"index-strategy", "keyring-provider", "no-build", "no-index"}
    lifted = {key: pip.pop(key) for key in shared & pip.keys()}
    return merged(lifted, {key: one for key, one in table.items() if key not in _OF_TARGET} | {"pip": pip})


def _indexes_of_variables() -> Table:
    indexes: list[Table] = []
    for name in ("UV_INDEX", "UV_EXTRA_INDEX_URL", "UV_DEFAULT_INDEX", "UV_INDEX_URL"):
        text, is_default = os.environ.get(name, ""), name in {"UV_DEFAULT_INDEX", "UV_INDEX_URL"}
        for one in [text] if is_default and text else text.split():
            named = re.fullmatch(r"(?P<name>[\w.-]+)=(?P<url>.*)", one)
            indexes.append({"url": one, "default": is_default, **(named.groupdict() if named else {})})
    links = os.environ.get("UV_FIND_LINKS", "").split(",")
    return {"index": indexes, "find-links": list(filter(None, links))}


def _is_set(name: str) -> bool:
    return os.environ.get(name, "").lower() in {"1", "true", "t", "yes", "y", "on"}


def _read(file: Path) -> str:
    try:
        return read_text(file)
    except UnicodeDecodeError:
        raise PackagesError(f"{file} is not in UTF-8: save it so") from None


def _own_files() -> list[Path]:
    if given := os.environ.get("UV_CONFIG_FILE"):
        return [Path(given).absolute()]
    if _is_set("UV_NO_CONFIG"):
        return []
    user = [os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")]
    system = [*(os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":"), "/etc"]
    files = []
    for folders in (user, [] if _is_set("UV_NO_SYSTEM_CONFIG") else system):
        files += [Path(one, "uv/uv.toml") for one in folders if os.path.isfile(f"{one}/uv/uv.toml")][:1]
    return files
