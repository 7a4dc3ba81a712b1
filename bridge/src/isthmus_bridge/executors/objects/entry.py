"""The tasks of an interpreter. Swift clients name them by their import paths."""

from __future__ import annotations

import builtins
import operator
import sys
from types import BuiltinFunctionType
from typing import TYPE_CHECKING, Any

import _isthmus
from isthmus_bridge.base.after_import import after_import
from isthmus_bridge.executors.objects import (
    awaitables,
    awaiting,
    copies,
    holds,
    lookups,
    recipes,
    running_loop,
    scopes,
    short_calls,
    table,
    thrown,
    verbs,
)
from isthmus_bridge.executors.objects.closures import Answer, stack
from isthmus_bridge.executors.objects.table import EXHAUSTED, SUSPENDED, VERBS, objects, released
from isthmus_bridge.runtime import finalization
from isthmus_bridge.tasks.actors import resident
from isthmus_bridge.values import hints
from isthmus_bridge.values.neutral import Packed

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["PythonInterpreter", "copy_of_handle", "request"]

WANTS_VALUE, HAS_PLACES, IS_URGENT, IS_ANSWER = 1, 2, 4, 8
OWNS_BLOCK, KEEPS_COROUTINE, IS_FOR_TAKER, TAKES_COROUTINES = 16, 32, 64, 128
_HEAD_WORDS = 6
_AS_IT_IS = object()
_NO_KEYWORDS: dict[str, Any] = {}


class PythonInterpreter:
    """The actor. It has the process to itself, so its state is that of the modules."""

    def __init__(self, output_bytes: int) -> None:
        objects.update({table.NAMES: _Names(), VERBS: verbs})
        resident.ends_with_process = True
        finalization.tables.append(objects)
        after_import("asyncio", running_loop.install)
        _isthmus.keep_output(output_bytes)


class _Names:
    """The names that the top level of a script would see."""

    def __getattribute__(self, name: str) -> Any:
        if name.startswith(short_calls.IMPORT):
            return running_loop.call(_imported, (name.removeprefix(short_calls.IMPORT),), {}, False)
        for names in (verbs.script_globals(), verbs.SCOPED, vars(builtins)):
            if name in names:
                return names[name]
        advice = f': use python.import("{name}")' if name in sys.stdlib_module_names else ""
        raise NameError(f"name {name!r} is not defined{advice}", name=name)


def _imported(path: str) -> Any:
    module, _, inside = path.partition(":")
    found = verbs.import_module(module)
    return operator.attrgetter(inside.replace(":", "."))(found) if inside else found


def copy_of_handle(number: int, path: list[str]) -> Any:
    """Make an object the value of a task, on which others can depend."""
    return table.find(number, path)


def request(head: bytes, names: Any, /, *given: Any, **kwargs: Any) -> Any:
    """Do what Swift asks for, and return the reply."""
    words = memoryview(head).cast("q").tolist()
    if words[1] <= WANTS_VALUE and not kwargs and (function := short_calls.find(words, names, given)):
        return _call_short(words, function, given)
    asked = _Request(words, [names] if type(names) is str else names, given, kwargs)
    if asked.flags & IS_ANSWER:
        return stack.deliver(asked.number, Answer(asked.path[0], asked.answer))
    if table.holds and asked.must_wait():
        return table.LATER
    if not stack.is_used and not (asked.flags & HAS_PLACES and recipes.has_closure(given, kwargs)):
        return asked.perform()
    return stack.run(asked.number, asked.perform)


def _call_short(words: list[int], function: Any, args: Sequence[Any]) -> Any:
    try:
        value = scopes.ROOT.run(running_loop.call, function, args, _NO_KEYWORDS, False)
    except BaseException as error:
        _explain(error, scopes.ROOT, function)
        raise
    if words[1] and (plain := _isthmus.pack_plain([table.VALUE, value])):
        return Packed(plain)
    if not words[1] and (type(value) is int or type(value) is float or value is None):
        return table.keep(words[0], value)
    return _Request([*words[:5], 0], [], (), _NO_KEYWORDS).perform((function, value))


def _explain(error: BaseException, scope: scopes.Scope, target: Any) -> None:
    thrown.remember(error, scope)
    awaitables.explain(error, target)
    running_loop.explain(error)


class _Request:
    __slots__ = (
        "_args",
        "_block",
        "_caller",
        "_kwargs",
        "_target",
        "flags",
        "number",
        "path",
    )

    def __init__(
        self, words: list[int], names: list[str], args: Sequence[Any], kwargs: dict[str, Any]
    ) -> None:
        self.number, self.flags, self._target, self._block, self._caller, count = words[:_HEAD_WORDS]
        end = _HEAD_WORDS + lookups.WORDS * count
        released.extend(words[end:])
        lookups.add(names[:count], words[_HEAD_WORDS:end])
        self.path, self._args, self._kwargs = names[count:], args, kwargs

    def must_wait(self) -> bool:
        """Whether another Swift task has the interpreter to itself."""
        holds.end_unlocked()
        if self.flags & IS_URGENT:
            return False
        if self._target == VERBS and self.path == ["leave"]:
            # It comes from outside of the block, which may never have been entered.
            scope = scopes.opened.get(self._args[0])
            return scope is not None and not holds.admits(scope, self._caller)
        scope = scopes.opened.get(self._block, scopes.ROOT)
        return not holds.admits(scope, self._caller) and not self._releases(table.holds[-1].lock)

    def _releases(self, lock: Any) -> bool:
        """Whether it calls `release` of this lock. A `defer` of Swift does that in a new task."""
        lookup = table.unread.get(self._target)
        if lock is None or (lookup is not None and lookup.name != "release"):
            return False
        function = table.find(self._target, []) if lookup else objects.get(self._target)
        return (
            type(function) is BuiltinFunctionType
            and function.__self__ is lock
            and function.__name__ == "release"
        )

    def answer(self) -> Sequence[Any]:
        lookups.read_admitted()
        return recipes.fill(self._args, self._kwargs)[0] if self.flags & HAS_PLACES else self._args

    def perform(self, returned: tuple[Any, Any] | None = None) -> Any:
        """Returns the reply. `returned` is the function and its result, if it was called already."""
        if released:
            table.free()
        if awaiting.cleanups:
            awaiting.clean_up()
        scope = scopes.opened.get(self._block, scopes.ROOT)
        try:
            if table.unread:
                lookups.read_admitted()
            if returned is not None:
                value = scope.run(self._result, *returned)
            elif self._target == VERBS and self.path[0] == "tidy":
                # It runs the coroutines of all scopes.
                value = verbs.tidy(*self._args)
            else:
                value = scope.run(self._call)
            if type(value) is awaiting.Await:
                job = value.start(scope, self._caller, owns_block=bool(self.flags & OWNS_BLOCK))
                value = awaiting.result(job, self.number)
        except BaseException as error:
            _explain(error, scope, objects.get(self._target))
            raise
        if value is SUSPENDED or value is table.STOPPED:
            return value
        if value is not EXHAUSTED and not self.flags & WANTS_VALUE:
            return table.keep(self.number, value)
        if value is EXHAUSTED:
            return value
        plain = _isthmus.pack_plain([table.VALUE, value])
        return copies.reply(value) if plain is None else Packed(plain)

    def _call(self) -> Any:
        flags, args, kwargs, handles = self.flags, self._args, self._kwargs, None
        # Assigning to a class discards what Python has learned about it.
        if flags & TAKES_COROUTINES or table.Client.takes_coroutines:
            table.Client.takes_coroutines = bool(flags & TAKES_COROUTINES)
        function = table.find(self._target, self.path)
        if flags & HAS_PLACES:
            args, handles = recipes.fill(args, kwargs)
        is_verb = self._target == VERBS
        if (args or kwargs) and not is_verb and type(function) is not BuiltinFunctionType:
            args, kwargs = (
                _bind_around(handles, function, args, kwargs)
                if handles
                else hints.bind(function, args, kwargs)
            )
        value = running_loop.call(function, args, kwargs, bool(flags & OWNS_BLOCK))
        if value is True and type(function) is BuiltinFunctionType and function.__name__ in holds.TAKING:
            holds.note_taken(function.__self__, self._caller)
        return value if is_verb else self._result(function, value)

    def _result(self, function: Any, value: Any) -> Any:
        flags = self.flags
        if type(value).__name__ in holds.EAGER and not flags & WANTS_VALUE:
            holds.note_result(value, self.number, self._caller)
        if not hasattr(type(value), "__await__"):
            return value
        if not awaitables.is_awaited_at_once(value, function):
            if not flags & WANTS_VALUE:
                awaitables.watch(value, self.number)
        elif not flags & KEEPS_COROUTINE:
            return awaitables.await_result(value, self.number)
        elif flags & IS_FOR_TAKER:
            table.unused[self.number] = True
        return value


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
