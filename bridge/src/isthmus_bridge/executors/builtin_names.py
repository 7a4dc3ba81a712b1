"""Detects changes to `builtins`, which affect everything that runs in the process.

Comparing all names after each task would take too long. The module therefore records whether any name was
set.
"""

from __future__ import annotations

import builtins
import copyreg
from types import ModuleType
from typing import Any

__all__ = ["BuiltinNames", "watch"]

_MISSING = object()


class _Watch:
    """Whether a name was set or deleted since the last restore."""

    changed = False


watch = _Watch()


class _Builtins(ModuleType):
    """The class of the module `builtins` in an executor."""

    def __setattr__(self, name: str, value: Any) -> None:
        watch.changed = True
        super().__setattr__(name, value)

    def __delattr__(self, name: str) -> None:
        watch.changed = True
        super().__delattr__(name)


# Picklers know modules only by their exact class.
copyreg.pickle(_Builtins, lambda _: (__import__, ("builtins",)))  # type: ignore[arg-type, return-value]


class BuiltinNames:
    """The values of all names at one moment."""

    def __init__(self) -> None:
        builtins.__class__ = _Builtins
        self._values = dict(builtins.__dict__)

    def restore_names(self) -> None:
        """Restore replaced and deleted names.

        New names stay, because a module imported in the meantime may need them.
        """
        now = builtins.__dict__
        for name, value in self._values.items():
            if now.get(name, _MISSING) is not value:
                now[name] = value
        watch.changed = False

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, BuiltinNames) or self._values.keys() != other._values.keys():
            return False
        return all(value is other._values[name] for name, value in self._values.items())

    __hash__ = None  # type: ignore[assignment]
