"""The conditions of a `captured.Watch`."""

from __future__ import annotations

import copyreg
import functools
import keyword
import types
from collections.abc import Callable, Collection
from itertools import chain
from operator import attrgetter, is_
from typing import Any, Final

from isthmus_bridge.pickles.reducers import has_usual_state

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
        self._containers: list[Collection[Any]] = []
        self._sizes: list[int] = []
        self._items: list[Any] = []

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

    def items_are(self, container: Collection[Any], items: tuple[Any, ...]) -> None:
        """Require that the container, or the view of a dict, has these objects in this order."""
        self._containers.append(container)
        self._sizes.append(len(items))
        self._items += items

    def compiled(self) -> Callable[[], bool]:
        """A function that checks all conditions. It raises `AttributeError` if an attribute was deleted."""
        terms = self._terms.copy()
        if self._containers:
            have = functools.partial(_have_items, self._containers, self._sizes, self._items)
            terms.append(f"{self._name(have)}()")
        check: Callable[[], bool] = eval(_expression(" and ".join(terms) or "True"), self._objects)
        return check


def attributes_of(value: Any, kind: Any) -> list[str]:
    """The attributes of which the pickle of this object consists; none if it may have other parts."""
    # A frozen dataclass with slots gets methods that pickle its fields.
    has_fields = getattr(getattr(kind, "__getstate__", None), "__module__", None) == "dataclasses"
    has_fields = has_fields and kind.__new__ is object.__new__ and kind.__reduce__ is object.__reduce__
    is_usual = (has_usual_state(kind) or has_fields) and kind.__getattribute__ is object.__getattribute__
    slots = copyreg._slotnames(kind) if is_usual else []  # type: ignore[attr-defined]
    if any(
        hasattr(kind, "__getattr__") or keyword.iskeyword(one) or not hasattr(value, one) for one in slots
    ):
        return []
    names = [*slots, "__dict__"] if kind.__dictoffset__ else slots
    return [*names, "__class__"] if names and (is_usual or kind is types.SimpleNamespace) else []


def _have_items(containers: list[Collection[Any]], sizes: list[int], items: list[Any]) -> bool:
    return list(map(len, containers)) == sizes and all(map(is_, chain.from_iterable(containers), items))


@functools.lru_cache(maxsize=256)
def _expression(condition: str) -> types.CodeType:
    """Compile the expression. Similar functions share it, because compiling takes longer than pickling."""
    return compile(f"lambda: {condition}", "<what a function captured>", "eval")
