"""Pickles functions and classes of `__main__`, and those defined inside functions, by value.

Functions are recreated by `namespaces.make_function`, so that the functions of a session share their globals
in an executor. For classes, see `classes`; for locks, thread-local data and context variables in globals and
class attributes, `per_process`; for other objects, `reducers`.
"""

from __future__ import annotations

import io
import pickle
from typing import TYPE_CHECKING, Any

import cloudpickle.cloudpickle as base

from isthmus_bridge import classes, identities, lazy_annotations, namespaces, per_process, reducers

# Pickles name the private ones in this module.
from isthmus_bridge.reducers import (  # noqa: F401
    _cached,
    _property,
    _reference,
    _set_state,
    has_usual_state,
    is_importable,
)

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Pickler", "dumps", "has_usual_state", "is_importable"]


class Pickler(reducers.Pickler):
    """The pickler for everything that is sent by value. `is_owner`: see `classes`."""

    is_owner = False

    def _reduced_class(self, kind: type, usual: tuple[Any, ...]) -> tuple[Any, ...]:  # noqa: ARG002
        return classes.reduced(kind, is_owner=self.is_owner)

    def _dynamic_function_reduce(self, function: Any) -> Any:
        if getattr(function, "__annotate__", None) is None:
            reduced = super()._dynamic_function_reduce(function)
        else:
            reduced = super()._dynamic_function_reduce(lazy_annotations.sendable(function))
            slots = reduced[2][1]
            slots["__annotate__"] = lazy_annotations.Annotate(slots["__annotations__"])
        parameters = getattr(function, "__type_params__", None)
        if parameters:
            reduced[2][1]["__type_params__"] = parameters
        brought = reduced[2][1]["__globals__"]
        if not self.is_owner:
            per_process.replace(brought)
            return reduced
        absent = tuple(name for name in base._extract_code_globals(function.__code__) if name not in brought)
        space = identities.space_of(function)
        state = (*reduced[2], absent, identities.numbers_of(space, brought))
        per_process.replace(brought)
        return (namespaces.make_function, (*reduced[1], space), state, None, None, namespaces.set_state)


class _OwnersPickler(Pickler):
    is_owner = True


def dumps(
    value: Any,
    buffer_callback: Callable[[pickle.PickleBuffer], Any] | None = None,
    *,
    is_owner: bool = False,
) -> bytes:
    """Pickle `value`, by value where its name is unknown in the other process. `is_owner`: see `classes`."""
    file = io.BytesIO()
    kind = _OwnersPickler if is_owner else Pickler
    kind(file, 5, buffer_callback=buffer_callback).dump(value)
    return file.getvalue()
