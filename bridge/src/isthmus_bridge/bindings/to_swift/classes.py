"""Declares a Python class as an actor: one of `Client.actor`, or an interpreter if it needs handles."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Iterator
from typing import Any

from isthmus_bridge.bindings.to_swift import functions, spelling
from isthmus_bridge.bindings.to_swift.catalog import Catalog
from isthmus_bridge.bindings.to_swift.functions import Call, Function
from isthmus_bridge.bindings.to_swift.spelling import block, comment, listed, quoted


def _methods(kind: type) -> Iterator[Function]:
    for name in dict.fromkeys(name for base in kind.__mro__ for name in vars(base)):
        if name.startswith("_") and name != "__call__":
            continue
        member = inspect.getattr_static(kind, name)
        if isinstance(member, (property, functools.cached_property)):
            getter = Function(
                name, member.fget if isinstance(member, property) else member.func, kind, skipped=1
            )
            getter.is_property, getter.parameters = True, []
            yield getter
        elif isinstance(member, (staticmethod, classmethod)):
            yield Function(name, member.__func__, kind, skipped=isinstance(member, classmethod))
        elif isinstance(member, (functools.partialmethod, functools.singledispatchmethod)):
            yield Function(name, None)
        elif callable(member) and not isinstance(member, type):
            yield Function(name, member, kind, skipped=hasattr(member, "__get__"))


def sharing_objects(kinds: dict[str, type], others: dict[str, Any]) -> set[str]:
    """The classes whose instances some callable of the module takes, and those that take them.

    They must live in one interpreter, because across processes a callable would change only a copy.
    """
    taken = {name: Function(name, value).taken for name, value in (kinds | others).items()}
    for name, kind in kinds.items():
        taken[name].update(*(method.taken for method in _methods(kind)))
    pairs = [
        (name, taker)
        for name, kind in kinds.items()
        for taker, origins in taken.items()
        if not origins.isdisjoint(kind.__mro__)
    ]
    return {name for pair in pairs for name in pair if name in kinds}


def declare(
    catalog: Catalog, module: str, python_name: str, kind: type, name: str, *, is_shared: bool
) -> list[str]:
    """The struct that makes an instance and calls its methods."""
    constructor, methods = Function(python_name, kind), list(_methods(kind))
    reasons = [f"{python_name}, {reason}" for reason in constructor.reasons]
    reasons += [f"{python_name}.{one.name}, {reason}" for one in methods for reason in one.reasons]
    if is_shared and not reasons:
        reasons = [f"{python_name}: its instances are arguments in this module"]
    catalog.handles += reasons
    # Python's names come first: ours give way.
    scope = spelling.Names(["callAsFunction"])
    names = scope.members(one.name for one in methods if one.name != "__call__")
    stored = scope.claim("object", "pythonObject") if reasons else scope.claim("actor", "remoteActor")
    begin = functools.partial(_in_interpreter, is_shared=is_shared) if reasons else _as_actor
    return comment(spelling.docstring(kind)) + block(
        f"struct {name}: {'Encodable, ' if reasons else ''}Sendable",
        *begin(Call(catalog, constructor, name), quoted(module), stored),
        *(
            functions.declare(
                Call(catalog, one, f"{name}_{one.name}"),
                names.get(one.name, "callAsFunction"),
                f"self.{stored}",
                is_task=not reasons,
            )
            for one in methods
        ),
    )


def _constructor(call: Call, client: str, last: str, body: list[str]) -> list[str]:
    parameters = [f"_ {client}: Isthmus.Client", *call.parameters, last]
    return call.comment() + block(listed("init(", parameters, ") async throws"), body)


def _as_actor(call: Call, module: str, stored: str) -> list[list[str]]:
    client, options = call.names.claim("client"), call.names.claim("options", "actorOptions")
    body = call.expression(f"self.{stored} = ", f"actor(of: {module}, {client}, {options})")
    return [
        [
            *comment(f"It lives until `{stored}.close()`, or the end of its client."),
            f"let {stored}: RemoteActor",
        ],
        _constructor(call, client, f"{options}: ActorOptions = ActorOptions()", body),
        [*comment("Calls an actor that exists."), f"init(_ actor: RemoteActor) {{ self.{stored} = actor }}"],
    ]


def _in_interpreter(call: Call, module: str, stored: str, *, is_shared: bool) -> list[list[str]]:
    client, python = call.names.claim("client"), call.names.claim("interpreter", "pythonInterpreter")
    usual, place = (
        ("python", f"`{client}.python`") if is_shared else ("makeInterpreter()", "a process of its own")
    )
    body = call.expression(
        f"self.{stored} = ", f"object(in: ({python} ?? {client}.{usual}).import({module}))"
    )
    call.notes.append(f"- Parameter {python}: where the object lives; nil: in {place}.")
    return [
        [*comment("It is freed with its last handle."), f"let {stored}: PythonObject"],
        _constructor(call, client, f"{python}: PythonInterpreter? = nil", body),
        [
            *comment("Calls an object that exists."),
            f"init(_ object: PythonObject) {{ self.{stored} = object }}",
        ],
        comment("As an argument, it is its handle.")
        + block(
            "func encode(to encoder: any Encoder) throws",
            [f"try PythonBinding.encode(instance: self.{stored}, to: encoder)"],
        ),
    ]
