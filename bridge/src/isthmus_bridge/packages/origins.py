"""Looks at installed packages that may have other code under the same version."""

from __future__ import annotations

import csv
import hashlib
import re
from collections.abc import Callable
from pathlib import Path

from isthmus_bridge.packages import local
from isthmus_bridge.packages.plans import PackagesError, name_of
from isthmus_bridge.packages.tree import Tree

__all__ = ["check", "release_of", "write_contents"]


def release_of(file: str) -> tuple[str, str]:
    """The name and the version in the name of an archive or a `.dist-info`."""
    found = re.match(r"([A-Za-z0-9].*?)-(\d[^-]*?)(\.dist-info|\.tar|\.tgz|\.zip|-)", file)
    return (name_of(found[1]), found[2]) if found else ("", "")


def check(site: Path, tree: Tree, links: list[str], note: Callable[[str], None]) -> None:
    """Raises `PackagesError` if another package stands in for an archive of the client that was not sent."""
    versions = dict(release_of(one.name) for one in site.glob("*.dist-info"))
    named = {release_of(one.parent.name)[0] for one in site.glob("*.dist-info/direct_url.json")}
    here = {path: local.stamp(path, is_index=True)["archives"] for path in tree.used if tree.stamps}
    for path, stamp in tree.stamps.items():
        own = here.get(path, {})
        for file, checksum in stamp["archives"].items():
            name, version = release_of(file)
            if name not in versions or (name in named) != path.endswith(file):
                continue
            if version == versions[name] and own.get(file, checksum) != checksum:
                raise PackagesError(f"{file} was not sent, and differs on the worker: copy {path} there")
            if path not in links or any(one.get(file) == checksum for one in here.values()):
                continue
            same = [one for some in here.values() for one, _ in some.items() & stamp["archives"].items()]
            if not any(release_of(one)[0] == name for one in [*own, *same]):
                raise PackagesError(
                    f"the client has {name} in {path}, and folders of wheels are not sent: copy it to the "
                    "workers, or name the wheel itself"
                )
            if version != versions[name]:
                note(f"not used: {file} in {path} (a worker does not have it)")


def write_contents(site: Path, tree: Tree, file: Path) -> None:
    """Their digests, for the keys of cached tasks."""
    # Results that were stored for a request of version 1 know packages of folders only by their versions.
    folders = [path for path, is_index in tree.used.items() if is_index and tree.plan.version > 1]
    names = {release_of(one)[0] for path in folders for one in local.stamp(path, is_index=True)["archives"]}
    lines = []
    for info in sorted(site.glob("*.dist-info")):
        if (info / "direct_url.json").exists() or release_of(info.name)[0] in names:
            digest = hashlib.sha256()
            for path, known, *_ in sorted(csv.reader((info / "RECORD").read_text("utf-8").splitlines())):
                # The others have the path of this environment in them.
                if not path.startswith(("..", info.name)) and (site / path).is_file():
                    digest.update(path.encode() + (known.encode() or (site / path).read_bytes()))
            lines.append(f"{info.name} {digest.hexdigest()}\n")
    file.write_text("".join(lines), "utf-8")
