"""Annotations of functions and classes that are sent by value, which Python 3.14 evaluates on first use.

The function that evaluates them, `__annotate__`, needs globals and class attributes that the other process
may not have. So they are evaluated here and sent as values. A name that is not defined, such as one that is
imported only for type checkers, becomes a `ForwardRef`.
"""

from __future__ import annotations

import contextlib
import importlib
import sys
import types
from typing import Any, Final

__all__ = [
    "ARE_LAZY",
    "BODY",
    "OF_CLASSES",
    "Annotate",
    "evaluated",
    "is_annotate",
    "of_function",
    "reduced_annotate",
    "reduced_reference",
    "replace_in_class",
    "sendable",
]

ARE_LAZY: Final = sys.version_info >= (3, 14)

OF_CLASSES: Final = "__annotate_func__"
"""The entry of a class's `__dict__` that has its `__annotate__`."""
BODY: Final = "__classdictcell__"
"""The entry in which a `NamedTuple` keeps the names of its class body, which only `__annotate__` needs."""
_CACHE: Final = "__annotations_cache__"

#: Values of `annotationlib.Format`.
_VALUE: Final = 1
_FORWARDREF: Final = 3
_STRING: Final = 4


def _library() -> Any:
    return importlib.import_module("annotationlib")


class Annotate:
    """Takes the place of `__annotate__`. `functools.wraps`, for example, copies only that."""

    def __init__(self, values: dict[str, Any] | None = None) -> None:
        self.values = values or {}

    def __call__(self, form: int, /) -> dict[str, Any]:
        """The annotations in a format of `annotationlib`."""
        if form == _STRING:
            library = _library()
            named = {
                name: value.__forward_arg__ if isinstance(value, library.ForwardRef) else value
                for name, value in self.values.items()
            }
            return dict(library.annotations_to_string(named))
        if form not in {_VALUE, _FORWARDREF}:
            raise NotImplementedError(form)
        return dict(self.values)


def evaluated(annotate: Any, owner: Any = None) -> dict[str, Any]:
    """What this `__annotate__` returns; nothing if not even forward references can express it."""
    try:
        values: dict[str, Any] = _library().call_annotate_function(annotate, _FORWARDREF, owner=owner)
    except Exception:
        # The program runs with such an annotation, so its tasks must too.
        return {}
    return values


def of_function(function: Any) -> dict[str, Any]:
    """Like `function.__annotations__`, but never raises. It is a new dict if that would have raised."""
    try:
        values: dict[str, Any] = function.__annotations__
    except Exception:
        return evaluated(function.__annotate__, function)
    return values


def sendable(function: Any) -> Any:
    """The function, or a copy whose `__annotations__` can be read."""
    with contextlib.suppress(Exception):
        _ = function.__annotations__
        return function
    copy = types.FunctionType(
        function.__code__, function.__globals__, None, function.__defaults__, function.__closure__
    )
    for name in ("__name__", "__qualname__", "__module__", "__doc__", "__kwdefaults__", "__dict__"):
        setattr(copy, name, getattr(function, name))
    copy.__annotations__ = of_function(function)
    return copy


def is_annotate(function: types.FunctionType) -> bool:
    """Whether this is an `__annotate__`. Wrappers such as that of `lru_cache` have it as an attribute."""
    return ARE_LAZY and function.__code__.co_name == "__annotate__"


def reduced_annotate(function: types.FunctionType) -> tuple[Any, ...]:
    """How an `__annotate__` is pickled. The values are its state, because they may lead back to it."""
    return Annotate, (), {"values": evaluated(function)}


def replace_in_class(kind: type, attributes: dict[str, Any]) -> None:
    """Let the `attributes` that are sent for a class contain its annotations as values."""
    annotate = kind.__dict__.get(OF_CLASSES)
    if annotate is None:
        return
    attributes.pop(BODY, None)
    values = kind.__dict__.get(_CACHE)
    if values is None:
        values = evaluated(annotate, kind)
    attributes[OF_CLASSES], attributes[_CACHE] = Annotate(values), values


def reduced_reference(reference: Any) -> tuple[Any, ...]:
    """How a `ForwardRef` is pickled: without the globals and cells in which its name was not found."""
    kept = ("__forward_module__", "__forward_is_class__", "__extra_names__")
    state = {name: getattr(reference, name) for name in kept}
    return type(reference), (reference.__forward_arg__,), (None, state)
