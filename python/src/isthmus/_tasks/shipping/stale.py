"""Warns if tasks are submitted after a module was reloaded that executors still have in an older version.

`submit` does nothing for this. An entry of `sys.meta_path`, or IPython's `%autoreload`, reports each reload.
That puts a reminder in the place of the watch that is asked once per frame. So nothing is said if the user
restarts the executors first.
"""

from __future__ import annotations

import functools
import os
import sys
import time
import warnings
import weakref
from types import FrameType, ModuleType
from typing import Any, Final

from isthmus_bridge.base.after_import import after_import

from ..._session.threads.engine import Engine
from ..._values.pickling.packing import registered
from .shipment import Shipment

_PACKAGE: Final = os.path.dirname(os.path.dirname(os.path.dirname(__file__))) + os.sep


class StaleCodeWarning(RuntimeWarning):
    """A module was edited and reloaded, but tasks may run its old code; see `Client.restart_executors`."""


class StaleWatch:
    """Knows which reloads matter to a client. It is the outbox's watch only while a warning is due."""

    def __init__(self, engine: Engine, shipment: Shipment, *, is_embedded: bool) -> None:
        self._engine, self._shipment = engine, shipment
        #: Whether executors import nothing before this client's next task.
        self._is_embedded = is_embedded
        self._begin()
        _watches.add(self)
        if _Reloads not in sys.meta_path:
            sys.meta_path.insert(0, _Reloads)
            after_import("IPython.extensions.autoreload", _follow_autoreload)

    def restarted(self) -> None:
        """From now on, executors import the files as they are now."""
        for memory in list(memories):
            memory.forget()
        self._begin()

    def _begin(self) -> None:
        self._since, self._sequence = time.time(), self._engine.ledger.sequence
        self._due: list[str] = []
        self._told: set[str] = set()
        self._engine.outbox.after_submit = None

    def all_restarted(self) -> None:
        """All executors of the cluster are new. That does not renew files that were shipped."""
        if not self._shipment.has_code:
            self.restarted()

    def reloading(self, name: str, path: str) -> None:
        """A module is being reloaded from this file."""
        if name not in self._told and self._is_old(path):
            self._told.add(name)
            self._due.append(name)
            self._engine.outbox.after_submit = self.look

    def _is_old(self, path: str) -> bool:
        shipped = self._shipment.content_of(path)
        try:
            if shipped is not None:
                with open(path, "rb") as file:
                    return file.read() != shipped
            is_unused = self._is_embedded and self._engine.ledger.sequence == self._sequence
            return not is_unused and os.stat(path).st_ctime > self._since
        except OSError:
            return False

    def look(self) -> None:
        """Tasks were just submitted."""
        outbox = self._engine.outbox
        # A warning runs code of the user, and may be turned into an exception.
        if outbox.is_held_here():
            return
        outbox.after_submit = None
        due, self._due = self._due, []
        names = [name for name in due if not any(f"{name}.".startswith(f"{one}.") for one in registered)]
        if names:
            warnings.warn(
                f"{', '.join(names)} {'was' if len(names) == 1 else 'were'} edited and reloaded here, "
                "but tasks may still run the old code: call client.restart_executors()",
                StaleCodeWarning,
                stacklevel=_level_of_user(),
            )


#: What has to `forget` the results of old code when a client of this process restarts executors.
memories: Final[weakref.WeakSet[Any]] = weakref.WeakSet()
_watches: Final[weakref.WeakSet[StaleWatch]] = weakref.WeakSet()


class _Reloads:
    """A finder that finds nothing. Only `importlib.reload` gives it a target."""

    @staticmethod
    def find_spec(name: str, _path: object = None, target: ModuleType | None = None) -> None:
        """Tell the clients of a reload."""
        _tell(name, target)


def _tell(name: str, module: ModuleType | None) -> None:
    path = getattr(module, "__file__", None)
    if isinstance(path, str):
        for watch in list(_watches):
            watch.reloading(name, os.path.abspath(path))


def _follow_autoreload(extension: Any) -> None:
    """If only functions were edited, it replaces their code without `importlib.reload`."""
    usual = extension.ModuleReloader.check

    @functools.wraps(usual)
    def check(reloader: Any, *args: Any, **kwargs: Any) -> Any:
        # It notes the new time of each file that it reloads, in whichever way.
        before = dict(getattr(reloader, "modules_mtimes", {}))
        try:
            return usual(reloader, *args, **kwargs)
        finally:
            for name, modified in before.items():
                if reloader.modules_mtimes.get(name) != modified:
                    _tell(name, sys.modules.get(name))

    extension.ModuleReloader.check = check


def _level_of_user() -> int:
    level = 1
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code.co_filename.startswith(_PACKAGE):
        level, frame = level + 1, frame.f_back
    return level
