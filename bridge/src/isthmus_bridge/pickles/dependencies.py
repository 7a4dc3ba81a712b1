"""Provides the values of the tasks that a task depends on.

A future among the arguments of a task is pickled as a call of `dependency(n)`. It can therefore be at any
depth, and tasks without futures have no additional cost. While the executor unpickles the arguments of an
attempt, it provides the values for these calls.
"""

from __future__ import annotations

import functools
import pickle
import threading
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["ONE_DEPENDENCY", "Dependencies", "current", "dependency", "only_dependencies"]


class Dependencies:
    """The dependencies of one attempt. Each value is decoded by `load` on first use and then shared."""

    __slots__ = ("_load", "_loaded", "_values")

    def __init__(self, values: Sequence[Any], load: Callable[[Any], Any]) -> None:
        self._values = values
        self._load = load
        self._loaded: dict[int, Any] = {}

    def value(self, index: int) -> Any:
        """The value of the dependency with this index."""
        if index not in self._loaded:
            if not 0 <= index < len(self._values):
                raise LookupError(f"dependency {index} of a task that has {len(self._values)}")
            self._loaded[index] = self._load(self._values[index])
        return self._loaded[index]


class _Current(threading.local):
    dependencies: Dependencies | None = None


current = _Current()
"""The dependencies that `dependency` uses. Set for each thread while it unpickles arguments."""


def dependency(index: int) -> Any:
    """Return the value of a dependency. A pickled future calls this when it is unpickled."""
    dependencies = current.dependencies
    if dependencies is None:
        raise LookupError("a future was unpickled outside the task of which it is an argument")
    return dependencies.value(index)


@functools.lru_cache(maxsize=128)
def only_dependencies(count: int) -> bytes:
    """The pickle of `(args, kwargs)` for a call whose arguments are its dependencies, in order."""
    return pickle.dumps((tuple(map(_Reference, range(count))), {}), 5)


class _Reference(NamedTuple):
    """Pickled like the future in this place among the dependencies."""

    place: int

    def __reduce__(self) -> tuple[Any, ...]:
        return dependency, (self.place,)


ONE_DEPENDENCY = only_dependencies(1)
"""The pickle for a call whose only argument is a future."""
