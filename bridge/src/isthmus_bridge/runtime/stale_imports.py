"""Forgets what the import system remembers of a module that was missing, as during a deployment.

It keeps the listing of each folder, notes for good that a folder of `sys.path` does not exist, and takes a
package whose `__init__.py` is missing for an empty namespace package.
"""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
import types

__all__ = ["may_load_now"]


def may_load_now(error: BaseException) -> bool:
    """Bring the import system up to date after a task failed to load. Returns whether that may help."""
    cause = error.__cause__ or error
    try:
        importlib.invalidate_caches()
        return _drop_incomplete_packages() or (isinstance(cause, ModuleNotFoundError) and _exists(cause.name))
    except Exception:
        # Finders are foreign code, and the task's own error says more.
        return False


def _exists(name: str | None) -> bool:
    if not name or name in sys.modules:
        return False
    # `find_spec` would run the code of a parent again whose import has just failed.
    parent = name.rpartition(".")[0]
    return (not parent or parent in sys.modules) and importlib.util.find_spec(name) is not None


def _drop_incomplete_packages() -> bool:
    """Drop the namespace packages that have an `__init__.py` by now. Returns whether there were any."""
    names = [name for name, module in list(sys.modules.items()) if _has_become_regular(module)]
    for name in names:
        for loaded in [key for key in sys.modules if key == name or key.startswith(f"{name}.")]:
            del sys.modules[loaded]
    return bool(names)


def _has_become_regular(module: object) -> bool:
    # An attribute of a subclass may load a lazy module.
    spec = module.__dict__.get("__spec__") if type(module) is types.ModuleType else None
    if spec is None or spec.origin is not None or "Namespace" not in type(spec.loader).__name__:
        return False
    folders = spec.submodule_search_locations or ()
    return any(os.path.isfile(os.path.join(folder, "__init__.py")) for folder in folders)
