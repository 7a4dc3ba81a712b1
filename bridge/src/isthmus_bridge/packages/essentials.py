"""Provides what Isthmus itself needs to a Python in which nothing was installed for it.

A Swift program with IsthmusEmbedded runs this file before it starts its cluster; with `--uv` if its client
asks for packages. The interpreter's own folders are never changed. It prints these lines:

    isthmus note TEXT
    isthmus folder PATH   for `PYTHONPATH`. It has only what the interpreter lacks, so it hides nothing
                          but a cloudpickle that is too old; those of a bundle are always used
"""

from __future__ import annotations

import hashlib
import importlib.util
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

PINS: Final = {"cloudpickle": "3.1.2", "tomli": "2.5.0", "tomli-w": "1.2.0", "uv": "0.13.15"}
_TOML: Final = ("tomli", "tomli-w")


def check_version() -> None:
    """Exit if this Python is not supported."""
    major, minor = sys.version_info[:2]
    # An older Python could not import `executors.suitability`, which has the same bounds.
    if not (3, 10) <= (major, minor) <= (3, 14):
        sys.exit(f"it is Python {major}.{minor}, which is not supported: choose one from 3.10 to 3.14")


def _lacking(needs_uv: bool) -> list[str]:
    names = ["cloudpickle", *(_TOML if needs_uv else ())]
    if needs_uv and shutil.which("uv") is None:
        names.append("uv")
    return [f"{name}=={PINS[name]}" for name in names if not importlib.util.find_spec(name.replace("-", "_"))]


def _installer() -> list[str] | None:
    """The beginning of a command that takes `--target FOLDER` and requirements."""
    uv = importlib.import_module("uv").find_uv_bin() if importlib.util.find_spec("uv") else shutil.which("uv")
    if uv is not None:
        return [uv, "pip", "install", "--python", sys.executable, "--no-cache"]
    # A user's settings may ask for what `--target` excludes.
    options = ["install", "--no-user", "--no-input", "--disable-pip-version-check", "--no-cache-dir"]
    if importlib.util.find_spec("pip"):
        return [sys.executable, "-m", "pip", *options]
    # An environment without pip still has its wheel, which can be run as it is.
    if (ensurepip := importlib.util.find_spec("ensurepip")) and ensurepip.origin:
        for wheel in Path(ensurepip.origin).parent.glob("_bundled/pip-*.whl"):
            return [sys.executable, f"{wheel}/pip", *options]
    return None


def _install(requirements: list[str], folder: Path) -> None:
    installer, names = _installer(), " ".join(requirements)
    if installer is None:
        sys.exit(
            f"it lacks {names}, and has neither pip nor uv to fetch that: put uv on the PATH, or install pip "
            "(Debian and Ubuntu: apt install python3-pip)"
        )
    with tempfile.TemporaryDirectory(prefix="essentials-scratch-", dir=folder.parent) as scratch:
        command = [
            *installer,
            "--no-deps",
            "--only-binary=:all:",
            "--target",
            f"{scratch}/new",
            *requirements,
        ]
        done = subprocess.run(
            command, env=os.environ | {"PIP_REQUIRE_VIRTUALENV": "0"}, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, encoding="utf-8", errors="replace", check=False,
        )  # fmt: skip
        if done.returncode:
            sys.exit(f"{done.stdout}It lacks {names}, which could not be fetched: install that in it.")
        try:
            os.rename(f"{scratch}/new", folder)
        except OSError:
            # Another program may have been faster.
            if not folder.is_dir():
                raise
    print(f"isthmus note installed {names} in {folder}")


def _has_old_cloudpickle() -> bool:
    from isthmus_bridge.base.oldest import OLDEST, numbers
    from isthmus_bridge.executors.suitability import cloudpickle_version

    is_there = importlib.util.find_spec("cloudpickle") is not None
    return is_there and (0, 0, 0) < numbers(cloudpickle_version()) < numbers(OLDEST["cloudpickle"])


def fetch(*, needs_uv: bool) -> Path | None:
    """The folder with what this interpreter lacks, if it lacks anything. Exits if that cannot be had."""
    lacking = _lacking(needs_uv)
    if _has_old_cloudpickle():
        # Its owner may be unable to upgrade it: pip refuses to change the Python of a distribution.
        newer = f"cloudpickle=={PINS['cloudpickle']}"
        try:
            return _fetched([*lacking, newer])
        except SystemExit:
            # Tasks that pickle nothing still run.
            print(
                f"isthmus note streams need a newer cloudpickle, which could not be fetched: install {newer}"
            )
    return _fetched(lacking) if lacking else None


def provide_toml() -> None:
    """Let this process import tomli and tomli-w. Raises `PackagesError`.

    The Python of a worker need not be the one in which Isthmus and its dependencies are installed.
    """
    from isthmus_bridge.base.oldest import OLDEST, numbers, version_of
    from isthmus_bridge.packages.plans import PackagesError

    lacking = [name for name in _TOML if numbers(version_of(name)) < numbers(OLDEST[name])]
    if lacking:
        try:
            sys.path.insert(0, str(_fetched([f"{name}=={PINS[name]}" for name in lacking])))
        except SystemExit as error:
            raise PackagesError(f"{sys.executable} cannot read TOML: {error}") from None


def _fetched(requirements: list[str]) -> Path:
    from isthmus_bridge.packages import cache, plans

    # Machines may share a home folder.
    content = repr([requirements, sys.version_info[:2], platform.machine(), platform.libc_ver()])
    try:
        folder = cache.root() / f"essentials-v1-{hashlib.sha256(content.encode()).hexdigest()[:16]}"
        if not folder.is_dir():
            _install(requirements, folder)
    except (plans.PackagesError, OSError) as error:
        sys.exit(str(error))
    return folder


def _folders(bridge: Path) -> list[Path]:
    spec = importlib.util.spec_from_file_location("isthmus_bridge", bridge / "__init__.py")
    assert spec is not None
    sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    from isthmus_bridge.packages import bundle, plans

    if bundle.FOLDER.exists():
        try:
            bundle.Bundle()
        except plans.PackagesError as error:
            sys.exit(str(error))
        return [bridge.parent, bundle.FOLDER / "essentials"]
    # Engines are driven by a module of this package, and the child processes of tasks may import it.
    folders = [] if importlib.util.find_spec("isthmus") else [bridge.parent]
    fetched = fetch(needs_uv="--uv" in sys.argv)
    return [*folders, fetched] if fetched else folders


def _main() -> None:
    check_version()
    here = Path(__file__).resolve().parent
    sys.path[:] = [path for path in sys.path if Path(path).resolve() != here]
    for folder in _folders(here.parent):
        if ":" in str(folder):
            sys.exit(f"{folder} has a colon, so it cannot be on PYTHONPATH: move it")
        print(f"isthmus folder {folder}")


if __name__ == "__main__":
    _main()
