"""Pickles functions and classes of `__main__`, and those defined inside functions, by value.

Functions are recreated by `namespaces.make_function`, so that the functions of a session share their globals
in an executor. For classes, see `classes`; for locks, thread-local data and context variables in globals and
class attributes, `per_process`; for `lru_cache`, `caches`; for other objects, `reducers`.

Any kind of class can be sent, including enums, dataclasses, named tuples, protocols, and classes with
metaclasses, slots or `__init_subclass__`. The executor recreates the class without calling its metaclass or
`__init_subclass__` again. Receiving a result that contains one of your classes does not modify that class in
your program.

The contents of `functools.lru_cache` and `functools.cache` are not sent. Each executor fills its own cache,
however the function is wrapped or passed. It keeps that cache until you redefine the function or change
something that the function captures. Calling `cache_clear()` in your program does not affect executors.

If the function captures a future, its cache lasts for only one task. For cached functions that are neither
globals nor methods, an executor keeps only the 32 most recently received.

On Python 3.14, annotations are evaluated when the task is submitted. An undefined name, such as one imported
under `TYPE_CHECKING`, becomes an `annotationlib.ForwardRef`.

In an executor, functions from the same module and client session share their globals, and classes share their
attributes. Functions inside results have their own globals. The executor's `sys.modules["__main__"]` belongs
to no client. Global locks, `threading.local` objects and context variables exist once per executor.
"""

from __future__ import annotations

import functools
import io
import os
import pickle
import sys
import weakref
from collections import OrderedDict
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import (
    caches,
    classes,
    dependencies,
    identities,
    lazy_annotations,
    namespaces,
    per_process,
    reducers,
)

# Stored pickles name the private ones in this module.
from isthmus_bridge.pickles.reducers import (  # noqa: F401
    _property,
    _reference,
    _set_state,
    has_usual_state,
    is_importable,
)

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Pickler", "digest_of", "dumps", "has_usual_state", "is_importable"]

# Found now: in a release without it, nothing would call the method that overrides it.
_dynamic_function_reduce = CLOUDPICKLE.dynamic_function_reduce


class Pickler(reducers.Pickler):
    """The pickler for everything that is sent by value. `is_owner`: see `classes`."""

    is_owner = False
    #: If it is a list, the classes that are pickled by value are appended to it.
    sent_classes: list[type] | None = None

    def _reduced_cache(self, wrapper: Any) -> tuple[Any, ...]:
        parameters: Any = wrapper.cache_parameters()
        if self.is_owner:
            # Stored pickles have the stamp as an attribute, or have none.
            parameters = OrderedDict(parameters)
            parameters.stamp = self._stamp(wrapper)
        return _cached, (wrapper.__wrapped__, parameters)

    def _stamp(self, wrapper: Any) -> caches.Stamp | None:
        stamp = _stamps[wrapper] = _new_stamp(wrapper)
        return stamp

    def _identify(self, kind: type) -> None:
        classes.identify(kind)

    def _reduced_class(self, kind: type, usual: tuple[Any, ...]) -> tuple[Any, ...]:  # noqa: ARG002
        if self.sent_classes is not None:
            self.sent_classes.append(kind)
        return classes.reduced(kind, is_owner=self.is_owner)

    def _dynamic_function_reduce(self, function: Any) -> Any:
        if getattr(function, "__annotate__", None) is None:
            reduced = _dynamic_function_reduce(self, function)
        else:
            reduced = _dynamic_function_reduce(self, lazy_annotations.sendable(function))
            slots = reduced[2][1]
            slots["__annotate__"] = lazy_annotations.Annotate(slots["__annotations__"])
        parameters = getattr(function, "__type_params__", None)
        if parameters:
            reduced[2][1]["__type_params__"] = parameters
        brought = reduced[2][1]["__globals__"]
        if not self.is_owner:
            per_process.replace(brought)
            return reduced
        absent = tuple(
            name for name in CLOUDPICKLE.extract_code_globals(function.__code__) if name not in brought
        )
        space = identities.space_of(function)
        state = (*reduced[2], absent, identities.numbers_of(space, brought))
        per_process.replace(brought)
        return (namespaces.make_function, (*reduced[1], space), state, None, None, namespaces.set_state)


class _OwnersPickler(Pickler):
    is_owner = True


class _ComparingPickler(_OwnersPickler):
    """Repeats the last stamps, which saves hashing: a change also shows in the rest of the pickle."""

    def _stamp(self, wrapper: Any) -> caches.Stamp | None:
        return _stamps.get(wrapper)


class _StampPickler(_OwnersPickler):
    """Pickles a function or class for its digest."""

    def _stamp(self, wrapper: Any) -> caches.Stamp | None:
        return "", _identity(wrapper)

    def reducer_override(self, value: Any) -> Any:
        if value is dependencies.dependency:
            raise pickle.PicklingError("the pickle of a future does not say which one it is")
        if type(value) is functools.partial:
            # Its attributes turn from None into an empty dict when they are first read.
            reduced: Any = value.__reduce__()
            make, arguments, (*parts, attributes) = reduced
            return make, arguments, (*parts, attributes or None)
        return super().reducer_override(value)

    def _reduced_class(self, kind: type, usual: tuple[Any, ...]) -> tuple[Any, ...]:
        reduced = super()._reduced_class(kind, usual)
        # It appears when the first instance is pickled.
        reduced[2][0].pop("__slotnames__", None)
        # So do empty annotations when they are first read.
        if reduced[2][0].get("__annotations__") == {}:
            del reduced[2][0]["__annotations__"]
        return reduced


_identities: weakref.WeakKeyDictionary[Any, bytes] = weakref.WeakKeyDictionary()
_stamps: weakref.WeakKeyDictionary[Any, caches.Stamp | None] = weakref.WeakKeyDictionary()


def _identity(wrapper: Any) -> bytes:
    """Tells equal wrappers apart, so that a definition that runs again starts with an empty cache."""
    return _identities.get(wrapper) or _identities.setdefault(wrapper, os.urandom(16))


def _new_stamp(wrapper: Any) -> caches.Stamp | None:
    """The stamp of an `lru_cache` function with all that it captures now. None if it cannot have one."""
    module, name = getattr(wrapper, "__module__", ""), getattr(wrapper, "__qualname__", "")
    owner: Any = sys.modules.get(module)
    *path, last = name.split(".")
    for part in path:
        owner = getattr(owner, part, None)
    is_global = not path and getattr(owner, last, None) is wrapper
    # A method reaches its class through an argument.
    digest = digest_of((wrapper, owner if isinstance(owner, type) else None))
    if digest is None:
        return None
    return f"{module}:{name}" if is_global else _identity(wrapper).hex(), digest


def digest_of(value: Any) -> bytes | None:
    """A digest of a function or class with all that it captures now. None if it cannot have one."""
    import hashlib

    digest, file = hashlib.sha256(), io.BytesIO()
    try:
        _StampPickler(file, 5, buffer_callback=lambda buffer: digest.update(buffer.raw())).dump(value)
    except Exception:
        return None
    digest.update(file.getbuffer())
    return digest.digest()


def _cached(function: Callable[..., Any], parameters: dict[str, Any]) -> Any:
    return caches.kept(function, parameters, getattr(parameters, "stamp", None))


def dumps(
    value: Any,
    buffer_callback: Callable[[pickle.PickleBuffer], Any] | None = None,
    *,
    is_owner: bool = False,
    is_compared: bool = False,
    sent_classes: list[type] | None = None,
) -> bytes:
    """Pickle `value`, by value where its name is unknown in the other process. `is_owner`: see `classes`.

    `is_compared` says that the pickle is not sent, but only compared with an earlier one of the owner.
    The classes that are pickled by value are appended to `sent_classes`.
    """
    file = io.BytesIO()
    kind = _ComparingPickler if is_compared else _OwnersPickler if is_owner else Pickler
    pickler = kind(file, 5, buffer_callback=buffer_callback)
    pickler.sent_classes = sent_classes
    pickler.dump(value)
    return file.getvalue()
