"""Packs the code of this package for workers of engines that do not have it installed."""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import json
import sys
import zlib
from pathlib import Path
from typing import NamedTuple

__all__ = ["Package", "boot_text", "carried"]

_HERE = Path(__file__).resolve().parent
_SENT = {
    "": "cancellation otel",
    "base": "*",
    "runtime": "*",
    "runtime/shipping": "*",
    "pickles": "*",
    "values": "*",
    "values/hints": "*",
    "tasks": "*",
    "tasks/cached": "bytecode tables values",
    "drivers": "limits run_folder written",
    "executors": "suitability",
    "backends": (
        "base boot capture child hosting kept own_processes process_settings remote requirements sessions "
        "shipped variables"
    ),
    "packages": "limits local plans",
    "engines": "",
    "engines/celery": "calls own_process",
    "engines/dask": "own_process p2p private_names settings shuffle whole_graphs writes",
    "engines/ray": "calls private_names references",
}
"""The modules that calls need, by their folders. A star does not include the folders inside.

They hide a bridge that is installed on the worker. So they include all that the client's public names import,
or a module with `from isthmus import step` could not be loaded there.
"""


class Package(NamedTuple):
    """The arguments of `boot.install`."""

    python: str
    digest: str
    data: bytes


def boot_text() -> str:
    """The source of the module `boot`."""
    return (_HERE / "boot.py").read_text(encoding="utf-8")


@functools.lru_cache(maxsize=1)
def carried() -> Package:
    """The packed code of this release. It is packed once per process."""
    sources = {}
    for folder, stems in _SENT.items():
        package = f"isthmus_bridge.{folder.replace('/', '.')}".rstrip(".")
        for path in sorted((_HERE.parent / folder).glob("*.py")):
            if stems == "*" or path.stem in ("__init__", *stems.split()):
                name = package + f".{path.stem}" * (path.stem != "__init__")
                sources[name] = path.read_text(encoding="utf-8")
    digest = hashlib.blake2b(json.dumps(sources).encode(), digest_size=8).hexdigest()
    spec = importlib.util.find_spec("cloudpickle")
    for path in sorted(Path((spec and spec.origin) or "").parent.glob("*.py")) if spec else ():
        name = "cloudpickle" + f".{path.stem}" * (path.stem != "__init__")
        sources[name] = path.read_text(encoding="utf-8")
    python = f"{sys.version_info[0]}.{sys.version_info[1]}"
    return Package(python, digest, zlib.compress(json.dumps(sources).encode(), 9))
