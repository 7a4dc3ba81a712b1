"""Uses the Python packages that a Swift program has brought along; `bundling.py` puts them there.

They are in the folder `isthmus-bundle` beside this package, which may be read-only and at any path:

    bundle.json   the format, the kind of Python that they are for, and the request that they answer
    essentials    cloudpickle, for `PYTHONPATH`
    environment   the files of a virtual environment, without its interpreter; only if there is a request

A virtual environment names its interpreter by an absolute path. So each machine makes an empty one of its
own, which leads to these files.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
import sysconfig
from pathlib import Path
from typing import Any, Final

from isthmus_bridge.packages.plans import PackagesError, Plan

__all__ = ["FOLDER", "FORMAT", "PROGRAM", "SITE", "Bundle", "kind_of_python", "summary"]

FORMAT: Final = 1
FOLDER: Final = Path(__file__).resolve().parents[2] / "isthmus-bundle"
SITE: Final = f"lib/python{sys.version_info[0]}.{sys.version_info[1]}/site-packages"
PROGRAM: Final = os.path.join(FOLDER.parent.parent, "")
"""The folder of the program, with a slash at its end."""

_LIST: Final = "the list of packages"
_AGAIN: Final = "make the bundle again"


def kind_of_python() -> str:
    """What compiled modules depend on, such as `cpython-311-x86_64-linux-gnu`."""
    return str(sysconfig.get_config_var("SOABI"))


def summary(plan: Plan) -> dict[str, str]:
    """The parts of a request that decide what is installed. Files are named as from the program."""

    def name(relative: str) -> str:
        path = plan.path(relative)
        return path.removeprefix(PROGRAM) if path.startswith(PROGRAM) else relative

    def is_own(relative: str) -> bool:
        # A client also sends the settings and the workspace that it finds around a project. They stay behind.
        path = plan.path(relative)
        if os.path.basename(path) not in {"pyproject.toml", "uv.toml", "uv.lock"}:
            return True
        return path.startswith(PROGRAM) or not f"{plan.folder}/".startswith(PROGRAM)

    files = plan.files | plan.archives
    files |= {path: json.dumps(one["archives"]) for path, one in plan.stamps.items() if path.endswith(".whl")}
    found = {
        name(path): hashlib.sha256(text.encode()).hexdigest() for path, text in files.items() if is_own(path)
    }
    return found | {_LIST: "\n".join(plan.packages + plan.lines)}


class Bundle:
    """That of this program. Raises `PackagesError` if it is not for this Python."""

    def __init__(self) -> None:
        try:
            self._about: dict[str, Any] = json.loads((FOLDER / "bundle.json").read_text("utf-8"))
        except (OSError, ValueError) as error:
            raise PackagesError(f"the bundle in {PROGRAM} is damaged ({error}): {_AGAIN}") from None
        if self._about.get("format") != FORMAT:
            raise PackagesError(f"the bundle in {PROGRAM} is of another release of Isthmus: {_AGAIN}")
        if self._about["python"] != kind_of_python():
            raise PackagesError(
                f"the bundle in {PROGRAM} is for {self._about['python']}, and {sys.executable} is "
                f"{kind_of_python()}: name a Python of that kind in ISTHMUS_PYTHON, or {_AGAIN} with this one"
            )
        for part in ("essentials/cloudpickle", *([f"environment/{SITE}"] if self._about["request"] else [])):
            if not (FOLDER / part).is_dir():
                raise PackagesError(f"the bundle lacks {FOLDER / part}: copy all of its folder")

    def check(self, plan: Plan) -> None:
        """Raises `PackagesError` unless these are the packages that it has."""
        then, now = dict(self._about["request"]), summary(plan)
        if _LIST in then:
            # It may name files among the program's resources, which have moved with it.
            then[_LIST] = then[_LIST].replace(self._about["program"], PROGRAM)
        if changed := sorted(name for name in then.keys() | now.keys() if then.get(name) != now.get(name)):
            raise PackagesError(
                f"the bundle in {PROGRAM} was made for other packages, and nothing is installed in their "
                f"place. What differs: {', '.join(changed)}. Undo that, or {_AGAIN}"
            )

    def digest(self, lent: dict[str, str]) -> str:
        """Of all that `link` writes."""
        content = [str(FOLDER), self._about, os.path.realpath(sys.executable), sys.version, lent]
        return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]

    def has(self, name: str) -> bool:
        """Whether its `site-packages` has a file or folder of this name."""
        return (FOLDER / "environment" / SITE / name).exists()

    def link(self, target: Path) -> None:
        """Make a virtual environment of this interpreter that has the bundle's packages, and no others."""
        source = FOLDER / "environment"
        python = os.path.realpath(getattr(sys, "_base_executable", sys.executable))
        (target / SITE).mkdir(parents=True)
        (target / "bin").mkdir()
        # The module venv is a separate package in Debian.
        (target / "pyvenv.cfg").write_text(
            f"home = {os.path.dirname(python)}\ninclude-system-site-packages = false\n", "utf-8"
        )
        for name in ("python", "python3", SITE.split("/")[1]):
            (target / "bin" / name).symlink_to(python)
        # Unlike `PYTHONPATH`, this runs the `.pth` files of the packages.
        line = f"import site; site.addsitedir({str(source / SITE)!a})\n"
        (target / SITE / "_bundle.pth").write_text(line, "ascii")
        for script in self._about["scripts"]:
            content = (source / "bin" / script).read_bytes()
            there, here = os.fsencode(self._about["prefix"]), os.fsencode(target)
            (target / "bin" / script).write_bytes(content.replace(there, here))
            (target / "bin" / script).chmod(0o700)
        names = sorted(f"{one.name}\n" for one in (source / SITE).glob("*.dist-info"))
        contents = (source / "contents.txt").read_text("utf-8")
        (target / "contents.txt").write_text("".join(names) + contents, "utf-8")
        # Packages also have programs, libraries and data, which they look for below `sys.prefix`.
        for path in [*source.iterdir(), *source.glob("bin/*"), *source.glob("lib/*")]:
            if not os.path.lexists(link := target / path.relative_to(source)):
                link.symlink_to(path)
