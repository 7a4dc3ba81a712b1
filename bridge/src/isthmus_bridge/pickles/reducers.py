"""Extends cloudpickle for objects that it would pickle by a name that is unknown in the other process.

Functions of `__main__` and functions defined inside other functions are pickled by value. This module adds:

- `functools.lru_cache`: the wrapper is a C object that is always pickled by name. Here the function and the
  cache parameters are pickled, without the content of the cache.
- `functools.cached_property`: it contains a lock in some versions of Python, so only its function is pickled.
- Weak references: they are pickled with the object that they refer to. The cache of
  `functools.singledispatch` needs this.
- Code objects: they keep their file name, which appears in tracebacks.
- Forward references, and the functions that evaluate annotations: see `lazy_annotations`.

`by_value` adds functions and classes. `marks`, which they need in the other process, does without them.
"""

from __future__ import annotations

import contextlib
import copyreg
import functools
import io
import pickle
import sys
import types
import weakref
from typing import TYPE_CHECKING, Any

import cloudpickle

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import arrays, lazy_annotations, typing_forms

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Pickler", "has_usual_state", "is_importable"]

_NAMESPACES_OF_PYDANTIC = "pydantic._internal._namespace_utils"
"""A function decorated with `validate_call` has a resolver that refers to all globals of the program.

Only a function that is not yet complete needs them, so they are omitted.
"""

_CACHED = type(functools.lru_cache(maxsize=1)(len))
_FILENAME = 10
"""The index of the file name among the arguments of `types.CodeType`, since Python 3.10."""

# Found now: in a release without it, nothing would call the method that overrides it.
_function_reduce = CLOUDPICKLE.function_reduce


class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """cloudpickle's pickler with the extensions of this module."""

    @functools.cached_property
    def _reducer_of(self) -> Callable[[type], Callable[[Any], Any] | None]:
        return arrays.reducer_of()

    @functools.cached_property
    def _usual(self) -> set[type]:
        """The script's classes whose objects need nothing special. A value may have very many of these."""
        return set()

    def reducer_override(self, value: Any) -> Any:  # noqa: PLR0912 - one branch per kind
        """Return how `value` is pickled, if this differs from the default."""
        kind = type(value)
        if kind in self._usual:
            return value.__reduce_ex__(self.proto)
        reduce = _REDUCERS.get(kind)
        if reduce is not None:
            reduced = reduce(value)
            if reduced is not NotImplemented:
                return reduced
        elif kind is _CACHED and not is_importable(value):
            return self._reduced_cache(value)
        elif reduce := self._reducer_of(kind):
            return reduce(value)
        elif kind.__module__ == "typing":
            if kind.__name__ in typing_forms.KINDS and not is_importable(value):
                return typing_forms.reduced(value)
        elif kind.__module__ == "annotationlib" and kind.__name__ == "ForwardRef":
            return lazy_annotations.reduced_reference(value)
        elif kind is types.FunctionType and lazy_annotations.is_annotate(value):
            return lazy_annotations.reduced_annotate(value)
        elif kind.__module__ == _NAMESPACES_OF_PYDANTIC and kind.__name__ == "NsResolver":
            return kind, ()
        elif hasattr(kind, "reduce_by_value"):
            return value.reduce_by_value()
        if issubclass(kind, type):
            self._identify(value)
        reduced = super().reducer_override(value)
        if type(reduced) is tuple and reduced[0] in _CLASS_MAKERS:
            return self._reduced_class(value, reduced)
        if reduced is NotImplemented and hasattr(kind, "__getattr__") and has_usual_state(kind):
            new = copyreg.__newobj__  # type: ignore[attr-defined]
            return new, (kind,), _state(value), None, None, _set_state
        if kind.__module__ == "__main__" and not issubclass(kind, type) and kind not in self.dispatch_table:
            self._usual.add(kind)
        return reduced

    def _function_reduce(self, function: Any) -> Any:
        # cloudpickle 3.0 takes `__mp_main__`, another name of the script, for a module that can be imported.
        if (
            function.__module__ is None
            and CLOUDPICKLE.whichmodule(function, function.__name__) == "__mp_main__"
        ):
            return self._dynamic_function_reduce(function)
        return _function_reduce(self, function)

    def _identify(self, kind: type) -> None:
        """Called before cloudpickle sees a class."""

    def _reduced_class(self, kind: type, usual: tuple[Any, ...]) -> tuple[Any, ...]:  # noqa: ARG002
        """How a class is pickled by value. `usual` is cloudpickle's way."""
        return usual

    def _reduced_cache(self, wrapper: Any) -> tuple[Any, ...]:
        """How the wrapper of `lru_cache` is pickled by value."""
        return _new_cache, (wrapper.__wrapped__, wrapper.cache_parameters())


def is_importable(value: Any) -> bool:
    """Whether another process can find the value by its module and name."""
    module: Any = getattr(value, "__module__", None)
    if module == "__main__" or module in CLOUDPICKLE.PICKLE_BY_VALUE_MODULES:
        return False
    found: Any = sys.modules.get(module)
    name = str(getattr(value, "__qualname__", None) or getattr(value, "__name__", ""))
    for part in name.split("."):
        found = getattr(found, part, None)
    return found is value


def _new_cache(function: Callable[..., Any], parameters: dict[str, Any]) -> Any:
    return functools.lru_cache(**parameters)(function)


def _reduced_property(value: Any) -> Any:
    return _property, (value.func, value.attrname)


def _property(function: Callable[..., Any], name: str | None) -> Any:
    made: Any = functools.cached_property(function)
    made.attrname = name
    return made


def _reduced_partial_method(value: Any) -> Any:
    # Since Python 3.14 its `__new__` needs arguments, which pickle does not pass.
    make = copyreg._reconstructor  # type: ignore[attr-defined]
    return make, (functools.partialmethod, object, None), vars(value)


def _reduced_code(value: types.CodeType) -> Any:
    # The newest cloudpickle replaces the file name, so that equal functions of a notebook have equal pickles.
    make, arguments = CLOUDPICKLE.code_reduce(value)
    return make, (*arguments[:_FILENAME], value.co_filename, *arguments[_FILENAME + 1 :])


def _reduced_file(value: io.TextIOWrapper) -> Any:
    if value is sys.stdout or value is sys.stderr:
        return NotImplemented
    # cloudpickle would send the remaining content of the file.
    name = getattr(value, "name", None)
    raise pickle.PicklingError(
        f"cannot pickle the open file {name!r}: open it where it is used, or pass its path or its text"
    )


def _reduced_reference(value: weakref.ref[Any]) -> Any:
    return _reference, (value(),)


def _reference(value: Any) -> Any:
    """Create a weak reference; for None, one whose object no longer exists."""
    return weakref.ref(value if value is not None else type("Gone", (), {})())


def _reduced_weak_mapping(value: Any) -> Any:
    return type(value), (dict(value),)


def has_usual_state(kind: Any) -> bool:
    """Whether an instance consists of its attributes, and its class does not customise pickling."""
    return (
        kind.__new__ is object.__new__
        and kind.__reduce_ex__ is object.__reduce_ex__
        and kind.__reduce__ is object.__reduce__
        and getattr(kind, "__getstate__", None) is getattr(object, "__getstate__", None)
        and not hasattr(kind, "__setstate__")
        and kind not in copyreg.dispatch_table
    )


def _state(value: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    """Read attributes and slots without calling the object's `__getattr__`, which may answer for any name."""
    slots = {}
    for name in copyreg._slotnames(type(value)):  # type: ignore[attr-defined]
        with contextlib.suppress(AttributeError):
            slots[name] = object.__getattribute__(value, name)
    try:
        return object.__getattribute__(value, "__dict__"), slots
    except AttributeError:
        return {}, slots


def _set_state(value: Any, state: tuple[dict[str, Any], dict[str, Any]]) -> None:
    attributes, slots = state
    if attributes:
        object.__getattribute__(value, "__dict__").update(attributes)
    for name, own in slots.items():
        object.__setattr__(value, name, own)


_REDUCERS: dict[type, Callable[[Any], Any]] = {
    functools.cached_property: _reduced_property,
    functools.partialmethod: _reduced_partial_method,
    types.CodeType: _reduced_code,
    io.TextIOWrapper: _reduced_file,
    weakref.ReferenceType: _reduced_reference,
    weakref.WeakKeyDictionary: _reduced_weak_mapping,
    weakref.WeakValueDictionary: _reduced_weak_mapping,
}

_CLASS_MAKERS = (CLOUDPICKLE.make_skeleton_class, CLOUDPICKLE.make_skeleton_enum)
