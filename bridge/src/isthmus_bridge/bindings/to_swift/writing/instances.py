"""Declares a Python class as a struct over a handle."""

from __future__ import annotations

import dataclasses
import inspect

from isthmus_bridge.bindings.to_swift import spelling
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.reading.annotations import replaced, variables_in
from isthmus_bridge.bindings.to_swift.reading.members import ENTRIES, SPECIAL, Attribute, Method
from isthmus_bridge.bindings.to_swift.spelling import block, comment, quoted
from isthmus_bridge.bindings.to_swift.writing import crossing, methods
from isthmus_bridge.bindings.to_swift.writing.methods import Holder
from isthmus_bridge.bindings.to_swift.writing.registry import Registry
from isthmus_bridge.values.hints.forms import ANY, Hint


def declare(registry: Registry, kind: type) -> list[str]:
    """A class of another package gets only its name."""
    name, path, shape = registry.classes[kind], registry.path(kind), registry.class_shape(kind)
    recognition = f"static var pythonShape: String {{ {crossing.text(shape)} }}"
    if not registry.is_own(kind):
        return comment(f"`{path.replace(':', '.')}`") + block(
            f"struct {name}: PythonBinding.ForeignInstance",
            [
                recognition,
                "let object: PythonObject",
                "init(_ object: PythonObject) { self.object = object }",
            ],
        )
    found, known = _with_iteration(kind), members.parameters_of(kind)
    entries = [found.pop(one) for one in ENTRIES if one in found]
    holder = Holder(registry, f"{name}.", known, has_tasks=False)
    exists = shape[0] == "class"
    constructor = members.constructor_of(kind) if exists and not inspect.isabstract(kind) else None
    if constructor and kind in registry.exported and Hint(kind) not in registry.declared:
        called = [one for one in found.values() if isinstance(one, Method) and one.name not in SPECIAL]
        calls = (
            call
            for one in (constructor, *called)
            for call, _ in holder.calls(one)
            if not (call.is_loose or call.is_ordered)
        )
        holder.has_tasks = "." not in path.partition(":")[2] and all(map(methods.can_be_task, calls))
    scope = spelling.Names(["pythonPlace", "pythonShape"])
    parts = holder.declare(found, scope)
    if exists:
        statics = {key: one for key, one in found.items() if one.is_static and key not in SPECIAL}
        parts += dataclasses.replace(holder, static_path=path).declare(
            statics, spelling.Names(["pythonShape"])
        )
    parts += [_with(holder, one, scope) for one in entries[:1] if isinstance(one, Method)]
    more = ", PythonBinding.Callable" * ("__call__" in found)
    generics = crossing.angled(f"{registry.variable_name(one)}: Sendable" for one in known)
    return comment(spelling.docstring(kind)) + block(
        f"struct {name}{generics}: PythonBinding.Instance{more}",
        [recognition, *_storage(scope, may_be_actor=holder.has_tasks)],
        *(_constructors(holder, constructor, path) if constructor else ()),
        *([_of_value(registry, kind, path)] if Hint(kind) in registry.declared else []),
        *parts,
    )


def _with_iteration(kind: type) -> dict[str, Method | Attribute]:
    """An iterator's `__iter__` returns itself, so the type of its items is that of `__next__`."""
    found = dict(members.members_of(kind))
    for step, (start, stream) in members.STEPS.items():
        if isinstance(one := found.pop(step, None), Method) and start in found:
            result = Hint(stream, (crossing.awaited(one.overloads[0].result or ANY),))
            found[start] = one._replace(
                name=start, overloads=[dataclasses.replace(one.overloads[0], result=result)]
            )
    return found


def _storage(scope: spelling.Names, *, may_be_actor: bool) -> list[str]:
    handle = scope.claim("object", "pythonObject")
    if not may_be_actor:
        return [
            f"let {handle}: PythonObject",
            f"var pythonPlace: PythonBinding.Place {{ .init(self.{handle}) }}",
            f"init(_ object: PythonObject) {{ self.{handle} = object }}",
        ]
    actor = scope.claim("actor", "remoteActor")
    return [
        "let pythonPlace: PythonBinding.Place",
        f"var {handle}: PythonObject {{ get throws {{ try pythonPlace.object }} }}",
        f"var {actor}: RemoteActor {{ get throws {{ try pythonPlace.actor }} }}",
        "init(_ object: PythonObject) { pythonPlace = .init(object) }",
        "init(_ actor: RemoteActor) { pythonPlace = .init(actor) }",
    ]


def _constructors(holder: Holder, constructor: Method, path: str) -> list[list[str]]:
    module, _, inner = path.partition(":")
    outer, _, name = inner.rpartition(".")
    parts, calls = [], list(holder.calls(constructor))
    for call, marks in calls:
        parameters, place = methods.with_client(call, f"{module}:{outer}" if outer else module)
        body = call.expression(name, "self.init(", f"object(at: {place}))")
        about = [] if call.is_loose else methods.about(constructor, call)
        parts.append([*about, *marks, *block(call.head("init", parameters), body)])
        if holder.has_tasks and call.has_only_values:
            client, options = parameters[0][2:].partition(":")[0], call.names.claim("options", "actorOptions")
            body = call.expression(name, "self.init(", f"actor(of: {quoted(module)}, {client}, {options}))")
            head = call.head("init", [*parameters[:-1], f"{options}: ActorOptions"])
            parts.append([*comment("Makes an actor, with a process of its own."), *marks, *block(head, body)])
    holder.count(constructor, [call for call, _ in calls])
    return parts


def _of_value(registry: Registry, kind: type, path: str) -> list[str]:
    way = crossing.Crossing(registry, "").sent(Hint(kind))
    parameters = f"copying value: {way.type}, _ client: Isthmus.Client, interpreter: PythonInterpreter? = nil"
    place = f".init({quoted(path)}, client, nil, interpreter)"
    return comment("Makes an object of a value.") + block(
        f"init({parameters}) async throws",
        [f"self.init(try await PythonBinding.Part{way.on('value')}.object(at: {place}))"],
    )


def _with(holder: Holder, entry: Method, scope: spelling.Names) -> list[str]:
    hint = crossing.awaited(entry.overloads[0].result or ANY)
    hint = replaced(hint, {one: one.bound for one in variables_in(hint) if one not in holder.known})
    way = crossing.Crossing(holder.registry, f"{holder.prefix}Entered").received(hint)
    body = f"_ body: nonisolated(nonsending) ({crossing.escaping(way.type)}) async throws -> _Result"
    context = f"PythonBinding.Context(self.pythonPlace.object, {crossing.text(way.shape)}, {way.reader})"
    head = f"nonisolated(nonsending) func {scope.claim('with')}<_Result>({body}) async throws -> _Result"
    return [
        *comment("Python's `with`."),
        "@discardableResult",
        *block(head, [f"try await {context}.with(body)"]),
    ]
