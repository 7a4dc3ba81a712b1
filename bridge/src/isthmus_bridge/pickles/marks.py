"""Computes marks of values. Two marks are equal if a client has sent the same value twice.

Changes made by tasks in the meantime do not matter.
"""

from __future__ import annotations

import io
import pickle
import types
import weakref
from _blake2 import blake2b
from typing import Any

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import lazy_annotations, per_process, reducers

__all__ = ["Same", "data_mark", "leaf_mark", "mark"]

_LEAVES = frozenset({type(None), bool, int, str, bytes, types.ModuleType, types.BuiltinFunctionType})
"""Immutable types, whose values are their own marks."""


class Same:
    """Compares an object by identity. Keeps the object, so that no other object can get its address.

    A class is not kept, because the marks of its own methods refer to it. It has one weak reference instead.
    """

    __slots__ = ("value",)

    def __init__(self, value: object) -> None:
        self.value = weakref.ref(value) if isinstance(value, type) else value

    def __eq__(self, other: object) -> bool:
        return type(other) is Same and other.value is self.value

    def __hash__(self) -> int:
        return id(self.value)


def leaf_mark(value: Any) -> object | None:
    """The mark of a value that contains no other values; None for other values."""
    kind = type(value)
    if kind in _LEAVES:
        return kind, value
    if kind is float or kind is complex:
        # Use the text, because 0.0 and -0.0 are equal and a NaN is not equal to itself.
        return kind, repr(value)
    if isinstance(value, type):
        # cloudpickle recreates the same class object each time.
        return Same(value)
    return _function_mark(value) if kind is types.FunctionType else None


def _function_mark(function: types.FunctionType) -> object | None:
    """The mark of a function. None if a part of the function is mutable or was created only for it.

    The mark includes the globals, because equal code in two modules can do different things.
    """
    if function.__dict__:
        # This is the `__repr__` of a dataclass. It wraps the real function, and records the calls in
        # progress.
        if not {"repr_running", "user_function"} <= {*function.__code__.co_freevars}:
            return None
        return _function_mark(function.__dict__["__wrapped__"])
    cells = function.__closure__ or ()
    if cells and function.__code__.co_freevars != ("__class__",):
        return None
    defaults, keywords = function.__defaults__ or (), function.__kwdefaults__ or {}
    parts = [_constant_mark(value) for value in (*defaults, *keywords.values())]
    annotations = lazy_annotations.of_function(function)
    parts += [_annotation_mark(value) for value in annotations.values()]
    if None in parts:
        return None
    try:
        contents = [Same(cell.cell_contents) for cell in cells]
    except ValueError:
        # The class of a method that uses `super()` has not been read completely.
        return None
    return (
        *(function.__code__, Same(function.__globals__), function.__module__, function.__name__),
        *(function.__qualname__, function.__doc__, (*keywords, *annotations), len(keywords)),
        *(parts, contents),
    )


def _constant_mark(value: Any) -> object | None:
    return leaf_mark(value) if type(value) is not types.FunctionType else None


def _annotation_mark(value: Any) -> object | None:
    kind = type(value)
    if kind.__module__ in {"typing", "types", "annotationlib"} and kind.__name__ in _FORMS:
        # Such objects are created each time, and are equal if they have the same content.
        return kind, value
    return _constant_mark(value)


_FORMS = frozenset(
    {
        "ForwardRef",
        "GenericAlias",
        "Union",
        "UnionType",
        "_GenericAlias",
        "_UnionGenericAlias",
        "_CallableGenericAlias",
        "_SpecialForm",
    }
)


def mark(value: Any) -> object:
    """The mark of any value.

    If the value cannot be pickled, its mark is unique, so the client's value is used.
    """
    leaf = leaf_mark(value)
    if leaf is not None:
        return leaf
    found = _digest(_Marker, value)
    return object() if found is None else found


def data_mark(value: Any) -> object | None:
    """The mark of a value that is complete although the rest of the pickle has not been read yet.

    None if the value contains instances of classes that were sent by value, since these may lack attributes.
    """
    leaf = leaf_mark(value)
    return leaf if leaf is not None else _digest(_DataMarker, value)


def _digest(marker: type[_Marker], value: Any) -> object | None:
    if type(value) in per_process.KINDS:
        # Each pickle contains a new one. The first is kept.
        return type(value)
    digest = blake2b(digest_size=16)

    def take(buffer: pickle.PickleBuffer) -> bool:
        try:
            digest.update(buffer.raw())
        except BufferError:
            return True
        return False

    file = io.BytesIO()
    try:
        marker(file, 5, buffer_callback=take).dump(value)
    except Exception:
        return None
    digest.update(file.getbuffer())
    return digest.digest()


class _Marker(reducers.Pickler):
    """Pickles values for their digests. Classes are identified by their `id`.

    Functions that were sent by value have no marks, so the client's function is always used. A recreated
    function may call other functions than before, and a cache inside it would keep results of an older
    version.
    """

    def persistent_id(self, value: Any) -> Any:
        return ("class", id(value)) if isinstance(value, type) else None

    def _dynamic_function_reduce(self, function: Any) -> Any:
        raise pickle.PicklingError(f"{function!r} has no mark")


class _DataMarker(_Marker):
    """Like `_Marker`, for plain data."""

    def persistent_id(self, value: Any) -> Any:
        kind = type(value)
        if kind.__module__ != "builtins" and not CLOUDPICKLE.should_pickle_by_reference(kind):
            raise pickle.PicklingError(f"{value!r} may not be complete")
        return super().persistent_id(value)
