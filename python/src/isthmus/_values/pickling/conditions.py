"""The conditions of a `captured.Watch` that every function has."""

from __future__ import annotations

import functools
import types
from collections.abc import Callable
from operator import attrgetter
from typing import Any, Final

MISSING: Final = object()

_FUNCTION_PARTS: Final = (
    *("__code__", "__module__", "__name__", "__qualname__", "__doc__"),
    *("__defaults__", "__kwdefaults__", "__dict__"),
)
_function_parts: Final = attrgetter(*_FUNCTION_PARTS)


class Conditions:
    """Checks in one compiled expression that captured objects are still identical.

    It runs for each task. A loop over the dozen values that a small function captures would take three times
    as long.
    """

    def __init__(self) -> None:
        self._terms: list[str] = []
        self._objects: dict[str, Any] = {}

    def _name(self, value: Any) -> str:
        name = f"_{len(self._objects)}"
        self._objects[name] = value
        return name

    def function_is(self, function: types.FunctionType) -> None:
        """Require that all parts of the function are unchanged."""
        name = self._name(function)
        for part, value in zip(_FUNCTION_PARTS, _function_parts(function), strict=True):
            self._terms.append(f"{name}.{part} is {self._name(value)}")

    def attribute_is(self, owner: Any, name: str, value: Any) -> None:
        """Require that the attribute has this value."""
        self._terms.append(f"{self._name(owner)}.{name} is {self._name(value)}")

    def globals_are(self, space: dict[str, Any], names: dict[str, Any]) -> None:
        """Require that these globals have the values in `names`, or are missing."""
        get, missing = self._name(space.get), self._name(MISSING)
        self._terms += [f"{get}({name!r}, {missing}) is {self._name(value)}" for name, value in names.items()]

    def annotations_are(self, annotations: dict[str, Any]) -> None:
        """Require the same annotations. Their order does not matter."""
        self._terms.append(f"len({self._name(annotations)}) == {len(annotations)}")
        self.globals_are(annotations, annotations)

    def is_empty(self, container: Any) -> None:
        """Require that the container is still empty."""
        self._terms.append(f"not {self._name(container)}")

    def compiled(self) -> Callable[[], bool]:
        """A function that checks all conditions."""
        check: Callable[[], bool] = eval(_expression(" and ".join(self._terms) or "True"), self._objects)
        return check


@functools.lru_cache(maxsize=256)
def _expression(condition: str) -> types.CodeType:
    """Compile the expression. Similar functions share it, because compiling takes longer than pickling."""
    return compile(f"lambda: {condition}", "<what a function captured>", "eval")
