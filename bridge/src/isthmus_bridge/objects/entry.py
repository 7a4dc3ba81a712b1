"""The tasks of an interpreter. Swift clients name them by their import paths, so they must stay here."""

from __future__ import annotations

import builtins
import operator
import sys
from types import BuiltinFunctionType
from typing import TYPE_CHECKING, Any

import _isthmus
from isthmus_bridge import hints
from isthmus_bridge.cancellation import TIMED_OUT, TaskCancelled
from isthmus_bridge.neutral import Packed
from isthmus_bridge.objects import (
    awaitables,
    awaiting,
    copies,
    recipes,
    running_loop,
    scopes,
    table,
    thrown,
    verbs,
)
from isthmus_bridge.objects.closures import Answer, stack
from isthmus_bridge.objects.table import EXHAUSTED, SUSPENDED, VERBS, objects, released
from isthmus_bridge.runtime.after_import import after_import

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["PythonInterpreter", "call", "copy_of_handle", "request"]

WANTS_VALUE, HAS_PLACES, IS_NESTED, IS_ANSWER = 1, 2, 4, 8
OWNS_BLOCK, KEEPS_COROUTINE, IS_FOR_TAKER, TAKES_COROUTINES = 16, 32, 64, 128
_HEAD_WORDS = 6
_AS_IT_IS = object()
_NOT_AWAITABLE = frozenset(map(id, (type(None), bool, int, float, str, bytes, list, dict, tuple)))


class PythonInterpreter:
    """The actor. It has the process to itself, so its state is that of the modules."""

    def __init__(self, output_bytes: int = 0) -> None:
        objects.update({table.NAMES: _Names(), VERBS: verbs})
        after_import("asyncio", running_loop.adapt)
        if output_bytes:
            table.Client.is_old = False
            _isthmus.keep_output(output_bytes)

    def __stop__(self) -> None:
        """Drop the objects, as Python does at its exit. A file that is still open then writes its buffer."""
        objects.clear()


class _Names:
    """The names that the top level of a script would see."""

    def __getattribute__(self, name: str) -> Any:
        if name.startswith("import "):
            # Bindings name their module like this, which saves them a request.
            return running_loop.call(_imported, (name[7:],), {}, False)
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


def call(head: bytes, path: Any, /, *given: Any, **kwargs: Any) -> Any:
    """A request of release 7e748c0a, whose head lacks the block, the caller and the lookups."""
    return request(head[:24] + bytes(24) + head[24:], path, *given, **kwargs)


def request(head: bytes, names: Any, /, *given: Any, **kwargs: Any) -> Any:
    """Do what Swift asks for, and return the reply."""
    asked = _Request()
    words = asked.words = memoryview(head).cast("q").tolist()
    asked.number, asked.flags, asked.target, asked.block, asked.caller, count = words[:_HEAD_WORDS]
    released.extend(words[_HEAD_WORDS + 3 * count :])
    if type(names) is str:
        asked.names, asked.path = ([names], []) if count else ([], [names])
    else:
        asked.names, asked.path = names[:count], names[count:]
    asked.args, asked.kwargs = given, kwargs
    if asked.flags & IS_ANSWER:
        return stack.deliver(asked.number, Answer(asked.path[0], asked.answer))
    if not stack.is_used and not (asked.flags & HAS_PLACES and recipes.has_closure(given, kwargs)):
        return asked.perform()
    if not asked.flags & IS_NESTED and stack.is_occupied():
        return table.LATER
    return stack.run(asked.number, asked.perform)


class _Request:
    """`request` sets the attributes, because a call of `__init__` takes a tenth of a short request."""

    __slots__ = ("args", "block", "caller", "flags", "kwargs", "names", "number", "path", "target", "words")

    number: int
    flags: int
    target: int
    block: int
    caller: int
    words: list[int]
    #: Those of the lookups.
    names: list[str]
    path: list[str]
    args: Sequence[Any]
    kwargs: dict[str, Any]

    def answer(self) -> Sequence[Any]:
        self._look_up()
        return recipes.fill(self.args, self.kwargs)[0] if self.flags & HAS_PLACES else self.args

    def perform(self) -> Any:
        if released:
            table.free()
        if awaiting.cleanups:
            awaiting.clean_up()
        scope = scopes.opened.get(self.block, scopes.ROOT)
        try:
            if len(scopes.opened) == 1 and not self.flags & (IS_NESTED | IS_ANSWER) and self.target != VERBS:
                # The lookups have the scope of the call, so it is entered once.
                value: Any = scope.run(self._call, True)
            elif self.target == VERBS and self.path[0] == "tidy":
                self._look_up()
                # It runs the coroutines of all scopes.
                value = verbs.tidy(*self.args)
            else:
                self._look_up()
                value = self._run(scope, self._call)
            if type(value) is awaiting.Await:
                job = value.start(scope, self.caller, owns_block=bool(self.flags & OWNS_BLOCK))
                value = awaiting.result(job, self.number, may_suspend=not table.Client.is_old)
        except BaseException as error:
            thrown.remember(error, scope)
            awaitables.explain(error, objects.get(self.target))
            running_loop.explain(error)
            raise
        if value is SUSPENDED or value is table.STOPPED:
            return value
        if value is not EXHAUSTED and not self.flags & WANTS_VALUE:
            return table.keep(self.number, value)
        if value is EXHAUSTED:
            return value
        plain = _isthmus.pack_plain([table.VALUE, value])
        return copies.reply(value) if plain is None else Packed(plain)

    def _run(self, scope: scopes.Scope, function: Callable[..., Any], *args: Any) -> Any:
        # The body of a closure sees the context variables of the code that has called it.
        if self.flags & (IS_NESTED | IS_ANSWER) and (
            scopes.current.get(None) is scope or not scopes.is_main_thread()
        ):
            scopes.activate(scope)
            return function(*args)
        return scope.run(function, *args)

    def _look_up(self, is_in_scope: bool = False) -> None:
        end = _HEAD_WORDS
        for name in self.names:
            number, owner, block = self.words[end : (end := end + 3)]
            if number in objects or number in table.failures:
                continue
            try:
                if is_in_scope:
                    objects[number] = running_loop.call(table.find, (owner, [name]), {}, False)
                    continue
                scope = scopes.opened.get(block, scopes.ROOT)
                objects[number] = self._run(scope, running_loop.call, table.find, (owner, [name]), {}, False)
            except TaskCancelled as stop:
                if stop.reason == TIMED_OUT:
                    # Otherwise each later call would try it again.
                    table.failures[number] = TimeoutError(f"reading the attribute {name} took too long")
                raise
            except BaseException as error:
                table.failures[number] = error

    def _call(self, looks_up: bool = False) -> Any:
        if looks_up and self.names:
            self._look_up(True)
        flags, args, kwargs, handles = self.flags, self.args, self.kwargs, None
        # Assigning to a class discards what Python has learned about it.
        if flags & TAKES_COROUTINES or table.Client.takes_coroutines:
            table.Client.takes_coroutines = bool(flags & TAKES_COROUTINES)
        function = table.find(self.target, self.path)
        if flags & HAS_PLACES:
            args, handles = recipes.fill(args, kwargs)
        is_verb = self.target == VERBS
        if (args or kwargs) and not is_verb and type(function) is not BuiltinFunctionType:
            args, kwargs = (
                _bind_around(handles, function, args, kwargs)
                if handles
                else hints.bind(function, args, kwargs)
            )
        value = running_loop.call(function, args, kwargs, bool(flags & OWNS_BLOCK))
        if is_verb or not _is_awaitable(value):
            return value
        if not awaitables.is_awaited_at_once(value, function):
            if not flags & WANTS_VALUE and type(getattr(function, "__self__", None)) is not verbs.Context:
                awaitables.watch(value, self.number)
        elif not flags & KEEPS_COROUTINE:
            return awaitables.await_result(value, self.number)
        elif flags & IS_FOR_TAKER:
            table.unused[self.number] = True
        return value


def _is_awaitable(value: Any) -> bool:
    # Before Python 3.12, `hasattr` makes and drops an exception if a class lacks the attribute.
    return id(type(value)) not in _NOT_AWAITABLE and hasattr(type(value), "__await__")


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
