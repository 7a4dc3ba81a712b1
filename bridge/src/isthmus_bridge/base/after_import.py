"""Adapts a library when the program imports it, so that other programs do not pay for that import."""

from __future__ import annotations

import importlib
import sys
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["after_import"]

_actions: Final[dict[str, Callable[[Any], None]]] = {}


def after_import(name: str, action: Callable[[Any], None]) -> None:
    """Call `action` with a module: now if it has been imported, and otherwise when it is. Each has one."""
    _actions[name] = action
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)
    if sys.modules.get(name) is not None:
        # This waits for a thread that is still importing it.
        action(importlib.import_module(name))


class _Finder:
    """Leaves a module its usual kind of loader."""

    @classmethod
    def find_spec(cls, name: str, path: Any = None, target: Any = None) -> Any:
        if name not in _actions:
            return None
        others = [one for one in sys.meta_path[sys.meta_path.index(cls) + 1 :] if hasattr(one, "find_spec")]
        spec: Any = next(filter(None, (one.find_spec(name, path, target) for one in others)), None)
        if spec is not None and spec.loader is not None:
            spec.loader = _Loader(spec.loader, _actions[name])
        return spec


class _Loader:
    def __init__(self, usual: Any, action: Callable[[Any], None]) -> None:
        self._usual, self._then = usual, action

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_usual"), name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self._usual
        self._usual.exec_module(module)
        self._then(module)
