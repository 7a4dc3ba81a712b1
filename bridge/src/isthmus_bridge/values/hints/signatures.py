"""Finds the function behind a callable, and the hints of its parameters."""

from __future__ import annotations

import functools
import inspect
import sys
import types
from typing import Any

from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.forms import NONE, Hint, resolve, union
from isthmus_bridge.values.hints.limits import WRAPPERS_MAX
from isthmus_bridge.values.hints.scopes import scope_of


def target(function: Any) -> tuple[Any, int, type | None]:
    """The Python function or class that gets the arguments, the number that it gets before them, and the
    class of `self`. The first is None for compiled code.
    """
    given, owner = 0, None
    for _ in range(WRAPPERS_MAX):
        kind = type(function)
        if kind is types.MethodType:
            instance = function.__self__
            owner = instance if isinstance(instance, type) else type(instance)
            function, given = function.__func__, given + 1
        elif kind is types.FunctionType:
            if not hasattr(function, "__wrapped__") or hasattr(function, "__signature__"):
                return function, given, owner
            function = function.__wrapped__
        elif kind is types.BuiltinFunctionType or not callable(function):
            break
        elif issubclass(kind, type):
            return function, given, None
        elif isinstance(function, functools.partial):
            function, given = function.func, given + len(function.args)
        elif hasattr(kind, "__wrapped__") or "__wrapped__" in getattr(function, "__dict__", ()):
            function = getattr(function, "__wrapped__", None)
        elif type(kind.__call__) is types.FunctionType:
            function = function.__call__
        else:
            break
    return None, 0, None


def constructor_of(kind: type) -> Any:
    """The `__init__` or `__new__` that decides what a class takes; None if it is compiled."""
    methods = (
        getattr(base, name) for base in kind.__mro__ for name in ("__init__", "__new__") if name in vars(base)
    )
    return target(next(methods))[0]


class Signature:
    """The parameters of a function or class. A hint is resolved on request, because that may import.

    It does not refer to a function, so that a cache does not keep closures alive.
    """

    def __init__(self, function: Any, owner: type | None) -> None:
        """Raises `ValueError` or `TypeError` if Python does not know the parameters."""
        self._field_hints: dict[str | None, Hint] = {}
        self.converted: set[str | None] = set()
        """The parameters that the class checks itself."""
        skipped = 0
        if isinstance(function, type):
            owner, constructor = function, constructor_of(function)
            is_written = (
                constructor is not None
                and constructor.__code__.co_name == "__init__"
                and not (constructor.__code__.co_filename.startswith(("<string>", "<attrs")))
            )
            if records.is_record(function) and (not is_written or records.is_model(function)):
                for field in records.fields_of(Hint(function)):
                    self._field_hints[field.keyword] = field.hint
                    if field.is_converted:
                        self.converted.add(field.keyword)
            elif constructor is not None:
                function, skipped = constructor, 1
        if sys.version_info >= (3, 14):
            import annotationlib

            found = inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
        else:
            found = inspect.signature(function)
        self.parameters = after(list(found.parameters.values()), skipped)
        self._returned = found.return_annotation
        function = inspect.unwrap(function)
        self._scope = scope_of(function, {})
        if owner is not None:
            scopes = records.class_scopes(Hint(owner))
            home = next((base for base in owner.__mro__ if function.__name__ in vars(base)), owner)
            self._scope = scope_of(function, scopes[home].variables, home)

    def hint(self, parameter: inspect.Parameter) -> Hint | None:
        """None if it has none. A default of None makes it optional."""
        if parameter.name in self._field_hints:
            hint = self._field_hints[parameter.name]
        elif parameter.annotation is parameter.empty:
            return None
        else:
            hint = resolve(parameter.annotation, self._scope)
        return union([hint, NONE]) if parameter.default is None else hint

    def result(self) -> Hint | None:
        """None if it has no hint."""
        return None if self._returned is inspect.Signature.empty else resolve(self._returned, self._scope)


def after(parameters: list[inspect.Parameter], given: int) -> list[inspect.Parameter]:
    """The parameters that are left after this many positional arguments."""
    return [one for number, one in enumerate(parameters) if number >= given or one.kind >= one.VAR_POSITIONAL]
