"""The virtual environments of several Pythons, and the releases of cloudpickle, that dev/setup.sh makes."""

from __future__ import annotations

import os
import sys
import venv
from pathlib import Path

import pytest

from kit.needs import PYTHON_VERSIONS, VENV, has


def _find() -> tuple[dict[str, Path], list[str]]:
    """The `python` of each environment by name, oldest first, and the needs of those that are missing."""
    folder = VENV / "pythons"
    if named := os.environ.get("ISTHMUS_PYTHONS"):
        return {path: folder / f"_{path.replace('/', '_')}/bin/python" for path in named.split(":")}, []
    libraries = sorted(folder.glob("[!_]*/lib/python3.*"), key=lambda library: (library.name, library))
    found = {library.parents[1].name: library.parents[1] / "bin/python" for library in libraries}
    wanted = ["conda", "system-python", *(f"python{version}" for version in PYTHON_VERSIONS)]
    return found, [need for need in wanted if not has(need)]


PYTHONS, _MISSING = _find()
#: `make test-full` has the oldest, the newest, and the system's, which is linked in another way.
_USUAL = {*list(PYTHONS)[:1], *list(PYTHONS)[-1:], "system", *os.getenv("ISTHMUS_PYTHONS", "").split(":")}
#: `make test` has only the Python that runs the tests, whichever others are installed.
OWN_PYTHON = Path(sys.executable)
#: The parameters of a test that runs with each Python. A missing one is among them, so that it is listed.
EACH_PYTHON = [
    pytest.param(OWN_PYTHON, id="own"),
    *(
        pytest.param(python, id=name, marks=pytest.mark.full if name in _USUAL else pytest.mark.long)
        for name, python in PYTHONS.items()
    ),
    *(pytest.param(None, id=need, marks=pytest.mark.needs(need)) for need in _MISSING),
]
#: The oldest and the newest release. The oldest does not work with Python 3.14.
EACH_CLOUDPICKLE = [
    pytest.param(
        "3.0.0",
        marks=pytest.mark.full
        if any(has(f"python3.{minor}") for minor in range(10, 14))
        else pytest.mark.needs("python3.10"),
    ),
    pytest.param("3.1.3", marks=pytest.mark.full),
]


def cloudpickle_of(release: str) -> str:
    """A folder with this release of cloudpickle for `PYTHONPATH`, which works with every interpreter."""
    folder = VENV / "cloudpickle" / release
    assert folder.is_dir(), f"{folder} is missing: run `make setup-tests`"
    return str(folder)


def too_new_python(folder: Path) -> Path:
    """This Python with its packages, which calls itself 3.15 once it has started."""
    venv.create(folder / "too-new", symlinks=True)
    (packages,) = folder.glob("too-new/lib/*/site-packages")
    # `sysconfig` finds its files by the true version.
    disguise = (
        "import collections, sys, sysconfig; sysconfig.get_config_vars(); "
        "sys.version_info = collections.namedtuple('version', 'major minor micro')(3, 15, 0); "
        "sys.version = '3.15.0 ' + sys.version.partition(' ')[2]"
    )
    (packages / "version.pth").write_text("\n".join([*sys.path, disguise]))
    return folder / "too-new/bin/python"
