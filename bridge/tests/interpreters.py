"""The interpreters with which the executor is tested, and the versions that are missing."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

WANTED = ("3.10", "3.11", "3.12", "3.13")
#: Python 3.14 in a conda environment, which dev/setup.sh creates.
CONDA = Path(__file__).resolve().parents[2] / ".venv" / "conda" / "bin" / "python"


def _version(python: Path) -> str | None:
    code = "import sys, sysconfig\n"
    code += "print('%d.%d' % sys.version_info[:2], sysconfig.get_config_var('Py_ENABLE_SHARED'))"
    try:
        answer = subprocess.run([str(python), "-c", code], capture_output=True, text=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return None
    version, shared = answer.split()
    return version if shared == "1" else None


def _find() -> tuple[dict[str, Path], list[str]]:
    """The available interpreters by name, and the names of the missing ones."""
    if named := os.environ.get("ISTHMUS_PYTHONS"):
        return {path: Path(path) for path in named.split(":")}, []
    found: dict[str, Path] = {}
    debian = Path("/usr/bin/python3")
    if _version(debian) in WANTED:
        found["debian"] = debian
    root = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    for python in sorted(root.glob("versions/3.*/bin/python")):
        version = _version(python)
        if version in WANTED:
            found[python.parts[-3]] = python
    versions = {name.rpartition(".")[0] for name in found}
    missing = [f"pyenv {version}" for version in WANTED if version not in versions]
    if CONDA.exists():
        found["conda-3.14"] = CONDA
    return found, missing + [name for name in ("debian", "conda-3.14") if name not in found]


PYTHONS, MISSING = _find()
