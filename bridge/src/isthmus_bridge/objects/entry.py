"""The tasks of an interpreter. Swift clients name them by their import paths, so they must stay here."""

from __future__ import annotations

import builtins
import struct
import sys
from types import BuiltinFunctionType, CoroutineType
from typing import TYPE_CHECKING, Any

from isthmus_bridge import hints
from isthmus_bridge.objects import awaiting, recipes, table, thrown, verbs
from isthmus_bridge.objects.closures import Answer, stack
from isthmus_bridge.objects.table import EXHAUSTED, OPAQUE, OPAQUE_REPLY, VERBS, keep, objects, released

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["PythonInterpreter", "call", "copy_of_handle"]

WANTS_VALUE, HAS_PLACES, IS_NESTED, IS_ANSWER = 1, 2, 4, 8
_HEAD = struct.Struct("<qqq")
_read_head, _HEAD_BYTES = _HEAD.unpack_from, _HEAD.size
_AS_IT_IS = object()


class PythonInterpreter:
    """The actor. It has the process to itself, so its state is that of the modules."""

    def __init__(self) -> None:
        objects.update({table.NAMES: _Names(), VERBS: verbs})


class _Names:
    """The names that the top level of a script would see."""

    def __getattribute__(self, name: str) -> Any:
        for names in (verbs.script_globals(), verbs.SCOPED, vars(builtins)):
            if name in names:
                return names[name]
        advice = f': use python.import("{name}")' if name in sys.stdlib_module_names else ""
        raise NameError(f"name {name!r} is not defined{advice}", name=name)


def copy_of_handle(number: int, path: list[str]) -> Any:
    """Make an object the value of a task, on which others can depend."""
    return table.find(number, path)


def call(head: bytes, path: Any, /, *given: Any, **kwargs: Any) -> Any:
    """Do what Swift asks for, and return the reply."""
    number, flags, target = _read_head(head)
    if len(head) > _HEAD_BYTES:
        released.extend(memoryview(head)[_HEAD_BYTES:].cast("q"))
    if not flags and not stack.is_used:
        return _perform(number, flags, target, path, given, kwargs)
    if flags & IS_ANSWER:
        return stack.deliver(
            number, Answer(path, lambda: recipes.fill(given, kwargs)[0] if flags & HAS_PLACES else given)
        )
    if not flags & IS_NESTED and stack.is_occupied():
        return table.LATER
    if not stack.is_used and not (flags & HAS_PLACES and recipes.has_closure(given, kwargs)):
        return _perform(number, flags, target, path, given, kwargs)
    return stack.run(number, lambda: _perform(number, flags, target, path, given, kwargs))


def _perform(
    number: int, flags: int, target: int, path: Any, args: Sequence[Any], kwargs: dict[str, Any]
) -> Any:
    if released:
        table.free()
    if awaiting.unclosed:
        awaiting.close_generators()
    try:
        function = getattr(objects[target], path) if type(path) is str else table.find(target, path)
        handles = None
        if flags & HAS_PLACES:
            args, handles = recipes.fill(args, kwargs)
        if target == VERBS:
            value = function(*args)
            if value is EXHAUSTED:
                return value
        else:
            if (args or kwargs) and type(function) is not BuiltinFunctionType:
                args, kwargs = (
                    _bind_around(handles, function, args, kwargs)
                    if handles
                    else hints.bind(function, args, kwargs)
                )
            value = function(*args, **kwargs)
            if type(value) is CoroutineType:
                value = awaiting.run(value)
    except BaseException as error:
        thrown.remember(error)
        raise
    if flags & WANTS_VALUE:
        return table.value_reply(value)
    form = keep(number, value)
    return OPAQUE_REPLY if form is OPAQUE else form


def _bind_around(
    handles: set[int | str], function: Any, args: Sequence[Any], kwargs: dict[str, Any]
) -> tuple[Sequence[Any], dict[str, Any]]:
    """Build the arguments except these. The function must get the object of a handle, and never a copy."""
    if len(handles) == len(args) + len(kwargs):
        return args, kwargs
    built, named = hints.bind(
        function,
        [_AS_IT_IS if index in handles else one for index, one in enumerate(args)],
        {name: _AS_IT_IS if name in handles else one for name, one in kwargs.items()},
    )
    return (
        [args[index] if index in handles else one for index, one in enumerate(built)],
        {name: kwargs[name] if name in handles else one for name, one in named.items()},
    )
