"""Warns a client whose calls meet modules that were imported with the variables of another client.

An engine's process serves all clients, and a module that reads a variable at its import keeps that value.
"""

from __future__ import annotations

import logging
import os
import sys
import threading
from typing import Final

__all__ = ["Variables", "imports"]

Variables = frozenset[tuple[bytes, "bytes | None"]]
"""What the `env` of a client has changed."""

#: So many packages are named in a warning.
_NAMED_MAX: Final = 5


class _Imports:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._current: Variables | None = None
        self._known: set[str] = set()
        self._packages: dict[Variables, list[str]] = {}
        """Each package is in one list, so this does not grow with the number of clients."""

    def _count_for(self, variables: Variables | None) -> None:
        loaded = {name.partition(".")[0] for name in list(sys.modules)} - sys.stdlib_module_names
        new = sorted(one for one in loaded - self._known if not one.startswith(("_", "isthmus")))
        if new and variables is not None:
            self._packages.setdefault(variables, []).extend(new)
        self._known = loaded

    def leave(self) -> None:
        """Call it before a client is set up. What is imported from now on counts for that client."""
        with self._lock:
            self._count_for(self._current)
            self._current = None

    def enter(self, variables: Variables, warned: set[Variables]) -> None:
        """Call it before each call. `warned` is the client's own record of what it need not be told."""
        if variables == self._current and variables in warned:
            return
        warned.add(variables)
        with self._lock:
            self._count_for(variables if self._current is None else self._current)
            self._current = variables
            others = {one: [*self._packages[one]] for one in self._packages.keys() - warned}
        if others:
            warned.update(others)
            names = sorted({os.fsdecode(name) for one in others for name, _ in one ^ variables})
            packages = sorted(name for some in others.values() for name in some)
            logging.getLogger("isthmus").warning(
                "this process of the engine has imported %s for a client with other values of %s. A module "
                "that has read them at its import keeps them: use the native backend, or hosted workers",
                ", ".join(packages[:_NAMED_MAX]) + " and more" * (len(packages) > _NAMED_MAX),
                ", ".join(names),
            )


imports = _Imports()
