"""Makes the name "isthmus" known to joblib, which has no entry points, without importing joblib."""

from __future__ import annotations

from typing import Any

from isthmus_bridge.base.after_import import after_import


def register() -> None:
    """Register the backend now if joblib has been imported, and otherwise when it is."""
    after_import("joblib", lambda joblib: joblib.register_parallel_backend("isthmus", _backend))


def _backend(**settings: Any) -> Any:
    from isthmus_bridge.base import oldest

    oldest.require("joblib")
    from .backend import IsthmusBackend

    return IsthmusBackend(**settings)
