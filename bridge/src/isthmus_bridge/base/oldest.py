"""The oldest version of each library that Isthmus works with. `make test-oldest` runs the tests on these."""

from __future__ import annotations

import functools
import re
import sys
from typing import Final

from isthmus_bridge.base import advice
from isthmus_bridge.base.exceptions import IsthmusError

__all__ = ["OLDEST", "TooOld", "numbers", "require", "version_of"]

OLDEST: Final = {
    "celery": "5.2.3",
    "cloudpickle": "3.0",
    "cmap": "0.7",
    "cryptography": "42",
    "dask": "2025.4",
    "defusedxml": "0.7.1",
    "distributed": "2025.4",
    "fsspec": "2025.3",
    "joblib": "1.5",
    "networkx": "3.4",
    "numpy": "1.26",
    "openpyxl": "3.1",
    "opentelemetry-exporter-otlp-proto-http": "1.30",
    "opentelemetry-sdk": "1.30",
    "optuna": "4",
    "pillow": "10.1",
    "pyarrow": "16",
    "pyzmq": "25.1",
    "ray": "2.52",
    "redis": "3.5.3",
    "tomli": "2.4",
    "tomli-w": "1.2",
    "torch": "2.6",
    "tqdm": "4.64",
    "uv": "0.10",
    "xgboost": "2.1",
    "xstatic-leaflet": "1.9.3",
}
"""By the names that pip knows. A test compares it with `pyproject.toml` and with the manual."""

_MODULES: Final = {"pillow": "PIL", "pyzmq": "zmq"}


class TooOld(IsthmusError, ImportError, RuntimeError):
    """A library is older than `OLDEST` allows. For Dask, programs may expect a `RuntimeError`."""


def numbers(version: str) -> tuple[int, ...]:
    """The first three numbers of a version such as `2.6.0+cpu`; zeros for those that it lacks."""
    found = re.match(r"\d+(\.\d+)*", version)
    return (*map(int, found[0].split(".") if found else ()), 0, 0, 0)[:3]


def require(*libraries: str) -> None:
    """Raise `TooOld` if one of these is. It imports none, and leaves a missing one to its import."""
    for library in libraries:
        found, oldest = version_of(library), OLDEST[library]
        # A build from a checkout without tags calls itself `0+unknown`.
        if (0, 0, 0) < numbers(found) < numbers(oldest):
            raise TooOld(
                f"Isthmus needs {library} {oldest} or later, but {sys.executable} has {library} {found}: "
                + advice.installing(f"{library}>={oldest}")
            )


def version_of(library: str) -> str:
    """That of the imported library, or else of the installed one."""
    loaded = getattr(sys.modules.get(_MODULES.get(library, library)), "__version__", None)
    return _installed(library) if loaded is None else str(loaded)


@functools.cache
def _installed(library: str) -> str:
    from importlib import metadata

    try:
        return metadata.version(library) or ""
    except metadata.PackageNotFoundError:
        return ""
