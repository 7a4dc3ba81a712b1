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
_EXECUTOR_MODULES = frozenset(
    {"executor", "state", "builtin_names", "call_loading", "devices", "executor_start"}
)
"""Modules that only an executor needs."""
_FOLDERS = ("tied", "pickles", "runtime", "shipping", "values")
_BACKENDS = (
    "__init__", "base", "capture", "hosting", "kept", "process_settings", "remote", "sessions",
    "shared_imports",
)  # fmt: skip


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
    for path in sorted(_HERE.parent.glob("*.py")):
        if path.stem not in _EXECUTOR_MODULES:
            name = "isthmus_bridge" if path.stem == "__init__" else f"isthmus_bridge.{path.stem}"
            sources[name] = path.read_text(encoding="utf-8")
    found = (path for folder in _FOLDERS for path in (_HERE.parent / folder).glob("*.py"))
    in_folders = sorted(path for path in found if path.stem not in _EXECUTOR_MODULES)
    for path in [_HERE / f"{stem}.py" for stem in _BACKENDS] + in_folders:
        name = f"isthmus_bridge.{path.parent.name}" + f".{path.stem}" * (path.stem != "__init__")
        sources[name] = path.read_text(encoding="utf-8")
    digest = hashlib.blake2b(json.dumps(sources).encode(), digest_size=8).hexdigest()
    spec = importlib.util.find_spec("cloudpickle")
    for path in sorted(Path((spec and spec.origin) or "").parent.glob("*.py")) if spec else ():
        name = "cloudpickle" + f".{path.stem}" * (path.stem != "__init__")
        sources[name] = path.read_text(encoding="utf-8")
    python = f"{sys.version_info[0]}.{sys.version_info[1]}"
    return Package(python, digest, zlib.compress(json.dumps(sources).encode(), 9))
