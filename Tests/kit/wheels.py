"""Makes a folder of packages, and the settings with which workers install only from it."""

from __future__ import annotations

import io
import subprocess
import sysconfig
import tarfile
import zipfile
from pathlib import Path

#: The layout of a module's definition is part of the stable ABI, so this needs no headers.
EXTENSION = """
static struct { long count; void *base[4]; const char *name, *doc; long size; void *rest[5]; }
    definition = {1, {0}, "native", "%s", -1, {0}};
void *PyModule_Create2(void *, int);
void *PyInit_native(void) { return PyModule_Create2(&definition, 3); }
"""
BACKEND = """
import os, shutil, time
def build_wheel(folder, *_, **__):
    with open({gate!r} + ".builds", "a") as builds:
        print(os.getpgrp(), file=builds)
    while not os.path.exists({gate!r}):
        time.sleep(0.02)
    return os.path.basename(shutil.copy({wheel!r}, folder))
"""


def settings(wheels: Path, caches: Path) -> dict[str, str]:
    (wheels / "index").mkdir(parents=True, exist_ok=True)
    return {
        "UV_DEFAULT_INDEX": (wheels / "index").as_uri(),
        "UV_FIND_LINKS": str(wheels),
        "UV_OFFLINE": "1",
        "UV_PYTHON_DOWNLOADS": "never",
        "XDG_CACHE_HOME": str(caches),
    }


def wheel(
    folder: Path, name: str, version: str, *needs: str, is_native: bool = False, origin: str = ""
) -> Path:
    """A package with `__version__`, and a program `NAME-version` that prints it."""
    info = f"{name}-{version}.dist-info"
    source = "from .native import __doc__ as __version__" if is_native else f"__version__ = {version!r}"
    files: dict[str, str | bytes] = {
        f"{name}/__init__.py": f"{source}\ndef main(): print(__version__)\n",
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        + "".join(f"Requires-Dist: {one}\n" for one in needs),
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/entry_points.txt": f"[console_scripts]\n{name}-version = {name}:main\n",
    }
    if origin:
        files[f"{name}/origin"] = origin
    if is_native:
        command = ["clang", "-shared", "-fPIC", "-xc", "-", "-o", folder / "native"]
        subprocess.run(command, input=EXTENSION % version, text=True, check=True)
        files[f"{name}/native{sysconfig.get_config_var('EXT_SUFFIX')}"] = (folder / "native").read_bytes()
    files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*files, f"{info}/RECORD"])
    path = folder / f"{name}-{version}-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for inner, content in files.items():
            archive.writestr(inner, content)
    return path


def slow_source(folder: Path, name: str, gate: Path) -> None:
    """A package whose build notes its process group in `GATE.builds`, and waits until the gate exists."""
    files = {
        "PKG-INFO": f"Metadata-Version: 2.2\nName: {name}\nVersion: 1\n",
        "pyproject.toml": '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
        "backend.py": BACKEND.format(gate=str(gate), wheel=str(wheel(gate.parent, name, "1"))),
    }
    with tarfile.open(folder / f"{name}-1.tar.gz", "w:gz") as archive:
        for inner, text in files.items():
            member = tarfile.TarInfo(f"{name}-1/{inner}")
            member.size = len(text.encode())
            archive.addfile(member, io.BytesIO(text.encode()))
