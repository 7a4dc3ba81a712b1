"""Checks `packages` and `project`, and makes the request that `isthmus_bridge.packages.plans` reads.

The items of `packages`, in both clients:

- `tax>=1`, `tax @ URL`, a URL, the path of an archive: a requirement. It may have an environment marker,
  `--hash` and a comment.
- a path that ends in `.txt`; an existing `.in` or `.lock` file; `-r PATH`: a requirements file in UTF-8 or
  UTF-16. `project` also accepts a `.txt` or `.in` file. The suffix may be in capitals.
- `-c PATH`: a constraints file.
- `--index-url`, `--extra-index-url`, `--find-links`, `--no-index`: where packages come from. `${NAME}`
  expands to an environment variable of the worker.
- `--no-binary`, `--only-binary`, `--require-hashes`: as in uv. These options and `--hash` cannot be combined
  with a project.
- `--pre`, `--prefer-binary`, `--trusted-host`, `--use-feature`: no effect, because uv ignores them in a
  requirements file. The client logs this.
- `--group NAME`: a dependency group of the project.
- `--refresh`: each worker that runs a task of this client builds a new environment. A lock file still
  applies. Later clients also get the new environment, once the old one has been without clients for 10 s.

A line may have several options, and their names may be abbreviated, as in pip. A backslash at its end joins
it to the next line, also in the middle of a word. A line of which pip would ignore a part is refused by name:
an option beside a requirement, `-r`, `-c` or `-e`, or a second value of an option. A path with spaces needs
quotes unless it exists.

`-r URL`, `pylock.toml`, and relative folders such as `-e .` are refused. Instead of `.[gpu]`, set `project`
and add the item `NAME[gpu]`.

Without a project, uv's settings come from the `uv.toml` or `tool.uv` table in the folder of the first
requirements file, or in a parent folder.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import time
from collections.abc import Iterable, Sequence
from typing import Any, Final

from isthmus_bridge.packages import local

from .project_files import ProjectFiles, unsent_indexes

#: One line that begins with the name of a package. The resolver judges the rest.
_REQUIREMENT: Final = re.compile(r" *[A-Za-z0-9][A-Za-z0-9._-]* *([\[(<>=!~;@].*)?")
#: Workers refuse it by name, wherever a requirements file may stand.
_PYLOCK: Final = re.compile(r"(^|/)pylock\.([^/]+\.)?toml$")


def request(
    packages: Sequence[str], project: str | os.PathLike[str] | None, shipped: Iterable[str] = ()
) -> str:
    """One line of JSON; empty if nothing is asked for. `shipped` are the paths of the client's code."""
    if not isinstance(packages, (list, tuple)) or not all(
        isinstance(x, (str, os.PathLike)) for x in packages
    ):
        raise TypeError(f'packages is a list of requirements, as ["numpy==2.3.1"], not {packages!r}')
    if project is None and not packages:
        return ""
    files, lines = ProjectFiles(), _lines(list(map(os.fspath, packages)))
    if project is not None:
        if not isinstance(project, (str, os.PathLike)):
            raise TypeError(f"project is the path of a pyproject.toml or of its folder, not {project!r}")
        path = os.path.abspath(os.path.expanduser(project))
        if (path.lower().endswith((".txt", ".in")) or _PYLOCK.search(path)) and os.path.isfile(path):
            lines.insert(0, f"-r {path}")
        else:
            files.add_own_project(path)
    files.add_lines([one for one in lines if one != "--refresh"])
    plain = {one for one in lines if _is_plain(one)}
    asked: dict[str, Any] = files.fields(shipped)
    asked["lines"] = [one for one in lines if one not in plain and one != "--refresh"]
    asked["refresh"] = time.time_ns() // 1000 if "--refresh" in lines else 0
    asked = {key: one for key, one in asked.items() if one}
    # A mere list keeps version 1, because the keys of cached results contain the digest of this text.
    asked |= {"version": 2 if asked else 1, "packages": sorted(plain)}
    if unsent := unsent_indexes():
        asked["unsent"] = unsent
    return json.dumps(asked, sort_keys=True, separators=(",", ":"))


def digest(text: str) -> bytes:
    """Identifies a request, wherever its project is. Executors add what was installed for it."""
    of_machine = {"cwd", "refresh", "stamps", "unsent"}
    asked = {key: one for key, one in json.loads(text).items() if key not in of_machine}
    return hashlib.sha256(json.dumps(asked | {"folder": ""}, sort_keys=True).encode()).digest()


def _is_plain(line: str) -> bool:
    is_file = line == local.location_in(line)
    return bool(_REQUIREMENT.fullmatch(line)) and not is_file and not re.search(r"\s--hash", line)


def _lines(items: list[str]) -> list[str]:
    for item in items:
        if re.search(r"[\x00-\x08\x0a-\x1f\ud800-\udfff]", item.rstrip("\r\n")) or not any(items):
            raise _no_requirement(item)
    lines = []
    for line in local.logical_lines("\n".join(one.rstrip("\r\n").replace("\t", " ") for one in items)):
        is_option, path = line.startswith("-"), os.path.expanduser(line)
        is_list = line.lower().endswith((".txt", ".in", ".lock") if os.path.isfile(path) else ".txt")
        if not is_option and (is_list or _PYLOCK.search(line)) and "://" not in line:
            lines.append(f"-r {path}")
        elif is_option or _REQUIREMENT.fullmatch(line) or re.match(r"[a-z+]+://", line):
            lines.append(line)
        elif line.endswith(local.ARCHIVES) and os.path.isfile(path):
            lines.append(path)
        else:
            raise _no_requirement(line)
        if line.endswith("pyproject.toml"):
            raise ValueError(f"packages: {line!r} is no requirement: give it as `project`")
    return lines


def _no_requirement(item: str) -> ValueError:
    if found := re.fullmatch(r"\./?(\[.*\])?", item):
        extras = f', and its extras as "NAME{found[1]}" with the name of the project' if found[1] else ""
        return ValueError(f"packages: {item!r} is no requirement: give the folder as `project`{extras}")
    return ValueError(
        f'packages: {item!r} is no requirement: give one such as "numpy==2.3.1", the path of a wheel or of '
        "a requirements.txt, or one line of such a file"
    )
