"""Notes which settings of the process an import changes, as `load_dotenv()` at the top of a module does.

A module runs once in an executor. If these changes were undone with those of the task, only the first task
would have them. So they last as long as the module.
"""

from __future__ import annotations

import os
import sys
import threading
from _locale import LC_ALL, setlocale
from collections import deque
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from isthmus_bridge.runtime import guests

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Change", "Settings", "install", "pending"]

#: Copying this takes a microsecond. The public mappings convert each item in Python.
_VARIABLES: Final[dict[bytes, bytes]] = vars(os.environ)["_data"]


class Settings(NamedTuple):
    """The fields of a baseline that an import changes for later tasks too."""

    environment: dict[bytes, bytes]
    path: list[str]
    locale: str
    recursion: int


def _present() -> Settings:
    return Settings(_VARIABLES.copy(), [*sys.path], setlocale(LC_ALL, None), sys.getrecursionlimit())


class Change(NamedTuple):
    """What the import of a module has done, with the imports that it has caused."""

    before: Settings
    after: Settings

    def applied(self, base: Settings) -> Settings:
        """A value that the import has not seen stays, because an initializer has set it."""
        before, after = self
        environment = dict(base.environment)
        for name in {name for name, _ in before.environment.items() ^ after.environment.items()}:
            if environment.get(name) == before.environment.get(name):
                environment.pop(name, None)
                if name in after.environment:
                    environment[name] = after.environment[name]
        path, place = base.path[:], len(base.path)
        for folder in reversed(after.path):
            if after.path.count(folder) > before.path.count(folder) and folder not in path[:place]:
                path.insert(place, folder)
            elif folder in path:
                place = path.index(folder)
        return Settings(
            environment,
            path,
            after.locale if base.locale == before.locale else base.locale,
            max(base.recursion, after.recursion) if after.recursion > before.recursion else base.recursion,
        )


pending: Final[deque[Change]] = deque()
"""The changes that the baselines do not have yet."""


class _Thread(threading.local):
    #: The lock of its outermost import, with the task, the settings and the working directory at its start.
    began: tuple[Any, object, Settings, str] | None = None


def _directory() -> str:
    try:
        return os.getcwd()
    except OSError:
        return ""


def install(running: Callable[[], object], is_restored: Callable[[], bool]) -> None:
    """Begin to watch. `running` returns the present task, or None. `is_restored` is false for an actor.

    Each import holds a lock of importlib. A wrapper around the loader would instead stay on the stack, where
    it shows in tracebacks and takes the blame for the warnings of modules.
    """
    bootstrap: Any = sys.modules["_frozen_importlib"]
    manager = bootstrap._ModuleLockManager
    acquire, release, thread, main = manager.__enter__, manager.__exit__, _Thread(), threading.get_ident()

    def enter(self: Any) -> None:
        began = thread.began or (self, running(), _present(), _directory())
        acquire(self)
        thread.began = began

    def leave(self: Any, *error: object) -> None:
        release(self, *error)
        if thread.began is None or thread.began[0] is not self:
            return
        (_, task, before, directory), thread.began = thread.began, None
        # Between tasks, another thread would see the executor put the settings of a session in place.
        is_own = threading.get_ident() == main or (task is not None and task == running())
        if is_own and (after := _present()) != before:
            pending.append(Change(before, after))
        # The directory is not kept like the other changes, because it would move the tasks of other clients.
        if is_own and task is not None and directory != _directory() and is_restored():
            guests.warn_client(
                f"the import of {self._name} has changed the working directory to {_directory()}, which "
                "holds only for one task: change it in an initializer, or use absolute paths"
            )

    manager.__enter__, manager.__exit__ = enter, leave
