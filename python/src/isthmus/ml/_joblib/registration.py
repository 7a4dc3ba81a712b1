"""Makes the name "isthmus" known to joblib, which has no entry points, without importing joblib."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any


def register() -> None:
    """Register the backend now if joblib has been imported, and otherwise when it is."""
    if sys.modules.get("joblib") is not None:
        _add_to(sys.modules["joblib"])
    elif not any(isinstance(finder, _AfterImport) for finder in sys.meta_path):
        sys.meta_path.insert(0, _AfterImport())


def _add_to(joblib: Any) -> None:
    joblib.register_parallel_backend("isthmus", _backend)


def _backend(**settings: Any) -> Any:
    from .backend import IsthmusBackend

    return IsthmusBackend(**settings)


class _AfterImport:
    """A finder that leaves joblib its usual loader, and registers the backend when that has run."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target) if name == "joblib" else None
        if spec is None or spec.origin is None:
            return None
        loader: Any = spec.loader
        execute = loader.exec_module

        def execute_and_register(module: ModuleType) -> None:
            del loader.exec_module
            execute(module)
            if module.__name__ == "joblib":  # the loader of a zip file serves other modules too
                _add_to(module)

        loader.exec_module = execute_and_register
        return spec
