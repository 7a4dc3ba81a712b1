"""Tells whether two requests for an actor with a name ask for the same one, also in different processes."""

from __future__ import annotations

import contextlib
import enum
import hashlib
import inspect
import os
import pickle
from collections.abc import Callable, Iterator
from functools import partial
from types import CodeType, FunctionType, ModuleType
from typing import Any

import cloudpickle

from ..future import Future


def digest_of(
    constructor: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], code: object = None
) -> str:
    """The digest of a class, its arguments, and whatever further `code` the actor has to have."""
    while isinstance(constructor, partial):
        args = constructor.args + args
        kwargs = constructor.keywords | kwargs
        constructor = constructor.func
    arguments: object = args, kwargs
    # Some constructors have no signature, and wrong arguments are for the constructor to report.
    with contextlib.suppress(TypeError, ValueError):
        bound = inspect.signature(constructor).bind(*args, **kwargs)
        bound.apply_defaults()
        arguments = dict(bound.arguments)
    # Two scripts may each have a class of this name, and a task that has it by value lacks its source.
    members = dict(vars(constructor)) if isinstance(constructor, type) else {"": constructor}
    kinds: tuple[type, ...] = (FunctionType, staticmethod, classmethod)
    plain = {name: inspect.unwrap(member) for name, member in members.items() if type(member) in kinds}
    functions = {name: (getattr(function, "__code__", None), function) for name, function in plain.items()}
    return _Digests().of([constructor, functions, arguments, code])


class _Digests:
    """Arguments by their content. Pickles differ between processes, as the order of a set does."""

    def __init__(self) -> None:
        #: By id. The values are kept, so that no other gets the same id.
        self._known: dict[int, tuple[object, str]] = {}

    def of(self, value: object) -> str:
        """It is the same for values that reach an actor with the same content."""
        if value is None or isinstance(value, (str, int, float, enum.Enum)):
            return ascii(value)
        if id(value) not in self._known:
            # This stands for the value among its own parts.
            self._known[id(value)] = value, type(value).__name__
            digest = hashlib.blake2b(type(value).__name__.encode(), digest_size=16)
            digest.update(self._content(value))
            self._known[id(value)] = value, digest.hexdigest()
        return self._known[id(value)][1]

    def _content(self, value: Any) -> bytes:
        if isinstance(value, (bytes, bytearray)):
            return bytes(value)
        if type(value) in (list, tuple):
            return ",".join(map(self.of, value)).encode()
        if type(value) in (set, frozenset, dict):
            return ",".join(sorted(map(self.of, value.items() if type(value) is dict else value))).encode()
        return self.of(_parts(value)).encode()


def _full_name(value: type | FunctionType) -> str:
    """A child that `multiprocessing` has spawned has the script under another name."""
    return f"{value.__module__}:{value.__qualname__}".replace("__mp_main__", "__main__")


def _parts(value: Any) -> object:
    """What pickle sends of a value."""
    if isinstance(value, Future):
        return value.task_id
    if isinstance(value, ModuleType):
        return value.__name__
    if isinstance(value, type):
        return _full_name(value)
    if isinstance(value, CodeType):
        return value.co_code, value.co_consts, value.co_names
    if isinstance(value, FunctionType):
        if "<" not in value.__qualname__:
            return _full_name(value)
        cells = []
        for cell in value.__closure__ or ():
            with contextlib.suppress(ValueError):
                cells.append(cell.cell_contents)
        return value.__code__, value.__defaults__, value.__kwdefaults__, cells
    if hasattr(type(value), "untyped_storage"):
        # The pickle of a tensor has the address of its memory.
        return str(value.dtype), pickle.dumps(value.tolist())
    if isinstance(value, (set, frozenset)):
        return frozenset(value), getattr(value, "__dict__", None)
    try:
        reduce = cloudpickle.Pickler.dispatch_table.get(type(value))
        parts = reduce(value) if reduce else value.__reduce_ex__(4)
    except Exception:
        # What cannot be seen may differ.
        return os.urandom(16)
    if isinstance(parts, str):
        return parts
    return [list(part) if isinstance(part, Iterator) else part for part in parts]
