"""Declares the calls that can be submitted, enqueued or scheduled, and the methods of typed pools."""

from __future__ import annotations

import dataclasses
import inspect
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from isthmus_bridge.bindings.to_swift import mappings, spelling
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.reading.callables import Input, Overload
from isthmus_bridge.bindings.to_swift.reading.members import SPECIAL, Method
from isthmus_bridge.bindings.to_swift.reading.packages import Namespace
from isthmus_bridge.bindings.to_swift.spelling import block, comment, quoted
from isthmus_bridge.bindings.to_swift.writing import crossing
from isthmus_bridge.bindings.to_swift.writing.calls import Call
from isthmus_bridge.bindings.to_swift.writing.methods import DISFAVOURED, Holder, can_be_task
from isthmus_bridge.bindings.to_swift.writing.registry import Registry
from isthmus_bridge.values.hints import batching, records
from isthmus_bridge.values.hints.builders import COLLECTIONS
from isthmus_bridge.values.hints.forms import FIXED, NONE, UNION, Hint

#: The members of `ActorPool` that a Python method may not hide. `actorPool` has all others.
_OF_POOLS: Final = spelling.words("actorPool ready replace resize")


class Problem(NamedTuple):
    """What the build shows at the line of a function or a class."""

    holder: Any
    text: str
    is_error: bool = False


class Work:
    """Adds to the bindings of modules, and collects what the user has to know about them."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        """Where the modules are among the resources."""
        self.problems: list[Problem] = []
        self.classes: list[type] = []
        """Those whose instances are handles."""
        self.values: list[Hint] = []
        """The types that are declared as Swift values."""

    def declare(self, registry: Registry, root: str, titles: dict[Namespace, str]) -> list[list[str]]:
        """Comes before the types are declared, because it may use new ones."""
        parts = []
        for space, title in titles.items():
            holder = Holder(registry, _prefix(space, titles), [], has_tasks=True, is_module=True)
            statics = [*self._functions(holder, space), _children(space, titles)]
            statics = _qualified(registry, root, statics) if title else statics
            parts += [block(f"extension {root}{title and f'.{title}'}", *statics)] * any(statics)
        for kind in registry.exported:
            is_data = records.is_record(kind) or mappings.is_choice(Hint(kind))
            if is_data and (obstacle := mappings.obstacle(Hint(kind))):
                self.problems.append(Problem(kind, f"{kind.__name__} is a handle in Swift: {obstacle}"))
            if _may_be_pooled(registry, kind):
                parts += self._pool(registry, root, kind)
        return parts

    def finish(self, registry: Registry, root: str, titles: dict[Namespace, str]) -> list[list[str]]:
        """The conformances, when all types are known."""
        self.classes += registry.classes
        self._note_handles(registry, titles)
        inputs = [
            f"extension {root}.{name}: TaskInput {{ typealias InputValue = Self }}"
            for name in (*registry.declared.values(), *registry.tuples.values())
        ]
        folder = (
            f'static var pythonFolder: String {{ Foundation.Bundle.module.bundlePath + "/{self.folder}" }}'
        )
        return [inputs, block(f"extension {root}: PythonProject", [folder])]

    def _note_handles(self, registry: Registry, titles: dict[Namespace, str]) -> None:
        """Variables without hints are too common for a warning, and Swift rarely reads them."""
        holders: dict[str, Any] = {}
        functions = set()
        groups: list[Any] = [(_prefix(space, titles), space.module, space.members) for space in titles]
        groups += [
            (f"{name}.", kind, members.members_of(kind))
            for kind, name in registry.classes.items()
            if registry.is_own(kind)
        ]
        for prefix, owner, found in groups:
            if isinstance(owner, type):
                holders[prefix[:-1]] = owner
                functions.add(prefix[:-1])
            for name, one in found.items():
                is_method = isinstance(one, Method)
                holders[prefix + name] = getattr(owner, name, owner) if is_method else owner
                functions.update([prefix + name] * is_method)
        reasons: dict[str, list[str]] = {}
        for line in dict.fromkeys(registry.handles):
            name, _, reason = line.partition(", ")
            if name in functions or not reason.endswith(": no hint"):
                reasons.setdefault(name, []).append(reason)
        for name, some in reasons.items():
            text = f"{name} has untyped handles in Swift: {'; '.join(some)}"
            self.problems.append(Problem(holders.get(name), text))

    def _functions(self, holder: Holder, space: Namespace) -> Iterator[list[str]]:
        names = spelling.Names(["pythonPlace"]).members(space.members)
        for name, method in space.members.items():
            if not isinstance(method, Method):
                continue
            if batching.size_of(function := getattr(space.module, name)):
                text = f"{name} is batched, but only the methods of a pool take batches: move it into a class"
                self.problems.append(Problem(function, text, is_error=True))
            for call, marks in _with_values(holder, method):
                kind, is_stream = _result(call)
                result = f"Isthmus.{'StreamCall' if is_stream else 'TaskCall'}<{kind}>"
                ending = f"{'streamCall' if is_stream else 'call'}(in: {quoted(space.path)})"
                body = call.expression(name, "", ending, effects="")
                for lines in _descriptions(call, f"static func {names[name]}", result, marks, body):
                    yield [*comment(method.about), *lines]

    def _pool(self, registry: Registry, root: str, kind: type) -> list[list[str]]:
        title = registry.declared.get(Hint(kind)) or registry.classes[kind]
        holder = Holder(registry, f"{registry.classes[kind]}.", [], has_tasks=True)
        sizes = batching.sizes_of(kind)
        found = {
            key: one
            for key, one in members.members_of(kind).items()
            if isinstance(one, Method) and (key[0] != "_" or key == "__call__")
        }
        names = SPECIAL | spelling.Names(_OF_POOLS).members(found.keys() - SPECIAL.keys())
        methods: list[list[str]] = []
        for key, method in found.items():
            try:
                columns = _columns(holder, method, getattr(kind, key)) if key in sizes else []
            except TypeError as reason:
                text = f"{kind.__name__}.{key} is batched, so {reason}"
                self.problems.append(Problem(getattr(kind, key), text, is_error=True))
            else:
                methods += _pool_methods(holder, method, names[key], columns)
        makers = list(_makers(holder, kind, sizes))
        if not (makers and methods):
            return []
        return [
            block(f"extension {root}.{title}", *_qualified(registry, root, makers)),
            block(
                f"extension ActorPool where Instance == {root}.{title}", *_qualified(registry, root, methods)
            ),
        ]


def _prefix(space: Namespace, titles: dict[Namespace, str]) -> str:
    return f"{space.path}.".removeprefix(f"{next(iter(titles)).path}.")


def _may_be_pooled(registry: Registry, kind: type) -> bool:
    is_nested = "." in registry.path(kind).partition(":")[2]
    is_abstract = members.is_protocol(kind) or inspect.isabstract(kind) or members.parameters_of(kind)
    return kind in registry.classes and not (is_nested or is_abstract or mappings.is_choice(Hint(kind)))


def _with_values(holder: Holder, method: Method) -> list[tuple[Call, list[str]]]:
    """The overloads that take and return only values, with their attributes."""
    calls = holder.calls(method)
    return [
        (call, marks) for call, marks in calls if can_be_task(call, as_base=True) and not call.may_have_gaps
    ]


def _makers(holder: Holder, kind: type, sizes: dict[str, int]) -> Iterator[list[str]]:
    module, _, name = holder.registry.path(kind).partition(":")
    constructor = members.constructor_of(kind)
    table = ", ".join(f"{quoted(key)}: {size}" for key, size in sizes.items()) or ":"
    ending = f"constructor(in: {quoted(module)}, batching: [{table}])"
    for call, marks in _with_values(holder, constructor):
        head = call.head("static func make", call.parameters, "Isthmus.ConstructorCall<Self>", effects="")
        about = comment(constructor.about or "Describes an instance, for a pool.")
        yield [*about, *marks, *block(head, call.expression(name, "", ending, effects=""))]


def _pool_methods(holder: Holder, method: Method, name: str, columns: list[str]) -> Iterator[list[str]]:
    # Without other arguments, the pool makes the lists. With them, it joins lists of one element.
    has_others = bool(columns) and any(one.name not in columns for one in method.overloads[0].inputs)
    if columns:
        method = method._replace(overloads=[_single(method.overloads[0], columns)])
    for call, marks in _with_values(holder, method):
        settings = []
        for at, one in enumerate(call.overload.inputs):
            if has_others and one.name in columns:
                call.arguments[at] = re.sub(r'\((.*?)(, as: "\w+")?\)$', r"([\1]\2)", call.arguments[at])
            elif has_others and _may_be_array(one.hint or NONE):
                is_keyword = call.arguments[at].endswith(f", as: {quoted(one.name)})")
                settings.append(quoted(one.name if is_keyword else str(at)))
        kind, is_stream = _result(call)
        options = call.names.claim("options", "taskOptions")
        result = kind
        more = f", listSettings: [{', '.join(settings)}]" if settings else ""
        ending = f"{'element' if has_others else 'value'}({kind}.self, in: self, {options}{more})"
        if is_stream:
            result = f"RemoteStream<{kind}>"
            ending = f"stream(in: self, {options})"
        elif (hint := call.overload.result) == NONE:
            result = ""
        elif hint and crossing.is_tuple(hint):
            result = f"({call.registry.elements_of(hint, call.context)})"
            ending += ".values"
        head = call.head(f"func {name}", [*call.parameters, f"{options}: TaskOptions? = nil"], result)
        body = call.expression(method.name, "" if result else "_ = ", ending)
        attributes = marks + ["@discardableResult"] * bool(result and not is_stream)
        yield [*comment(method.about), *attributes, *block(head, body)]
        if not is_stream:
            ending = f"call(in: self{', hasLists: true' * has_others})"
            body = call.expression(method.name, "", ending, effects="")
            # Where Swift could take either, the method runs at once.
            yield from _descriptions(call, f"func {name}", f"Isthmus.TaskCall<{kind}>", [DISFAVOURED], body)


def _descriptions(
    call: Call, start: str, result: str, marks: list[str], body: list[str]
) -> Iterator[list[str]]:
    """The functions that describe a call without running it."""
    forms = [(call.parameters, marks)]
    if not (call.is_loose or call.is_ordered) and _taking_tasks(call) != call.parameters:
        forms.append((_taking_tasks(call), [DISFAVOURED]))
    for parameters, attributes in forms:
        yield [*attributes, *block(call.head(start, parameters, result, effects=""), body)]


def _children(space: Namespace, titles: dict[Namespace, str]) -> list[str]:
    """`Shop.prices.total(…)` describes a call in a submodule."""
    scope = spelling.Names(["pythonPlace", "pythonFolder"])
    scope.members(space.members)
    return [
        f"static var {scope.claim(spelling.lower(name), spelling.lower(name) + 'Module')}: "
        f"{titles[child]}.Type {{ {titles[child]}.self }}"
        for name, child in space.children.items()
    ]


def _result(call: Call) -> tuple[str, bool]:
    """The type of the result or of the items, and whether they are items."""
    hint = call.overload.result or NONE
    is_stream = hint.origin in crossing.ITERATORS
    if hint == NONE:
        return "NoValue", False
    return call.registry.type_of(hint.arg(0) if is_stream else hint, f"{call.context}_Result"), is_stream


def _taking_tasks(call: Call) -> list[str]:
    """The parameters, of which the required ones also take the handle of a task."""
    return [
        f"{name}: some Isthmus.TaskInput<{slot.type}>"
        if slot.default is None and slot.type[0] != "("
        else declared
        for (name, slot), declared in zip(call.slots, call.parameters, strict=True)
    ]


def _qualified(registry: Registry, root: str, parts: list[list[str]]) -> list[list[str]]:
    """Declarations that can stand outside the type of the module."""
    names = registry.names.taken - spelling.TYPES - spelling.UNUSABLE - {"Never"}

    def changed(found: re.Match[str]) -> str:
        return f"{root}.{found[0]}" if found[0] in names else found[0]

    return [[re.sub(r'///.*|"(?:\\.|[^"\\])*"|\.?\w+', changed, line) for line in one] for one in parts]


def _may_be_array(hint: Hint) -> bool:
    if hint.origin == UNION:
        return any(map(_may_be_array, hint.args))
    if hint == NONE:
        return False
    is_record = records.is_record(hint.origin)
    return (
        hint.origin in (FIXED, *COLLECTIONS)
        or mappings.simple(hint) in ("NDArray", "DataFrame", "DynamicValue")
        or (is_record and (records.is_named_tuple(hint.origin) or records.is_root_model(hint.origin)))
    )


def _columns(holder: Holder, method: Method, function: Any) -> list[str]:
    """Raises `TypeError` with what the method has to change, unless a pool can join its calls."""
    overloads = method.overloads
    if len(overloads) > 1 or not _with_values(holder, method):
        raise TypeError(
            "it needs one signature whose hints are all values, such as (texts: list[str]) -> list[float]"
        )
    inputs, result = overloads[0].inputs, overloads[0].result or NONE
    if not any(batching.is_column(one.hint) for one in inputs):
        raise TypeError("it needs a parameter list[...], with one element for each caller")
    if not batching.is_column(result) and mappings.simple(result) != "NDArray":
        raise TypeError(f"it has to return list[...], with one element for each caller, not {result}")
    columns = batching.columns_of(function, {one.name: one.hint for one in inputs})
    for one in inputs:
        if one.is_variadic:
            raise TypeError(f"{one.name} has to be one parameter, without a star")
        if one.name in columns and not (one.is_required and batching.is_column(one.hint)):
            raise TypeError(f"{one.name} has to be a list[...] without a default")
        # An array or an optional list may have been meant as a column.
        is_unclear = one.name not in columns and _may_be_array(one.hint or NONE)
        if is_unclear and batching.named_columns(function) is None:
            raise TypeError(
                f"{one.name} has to be a list[...] without a default. If it is a setting of the whole batch, "
                f'write @isthmus.batched({batching.size_of(function)}, columns=["{columns[0]}"])'
            )
    return columns


def _single(overload: Overload, columns: list[str]) -> Overload:
    """What one caller passes and gets."""

    def element(one: Input) -> Input:
        if one.hint is None or one.name not in columns:
            return one
        return one._replace(hint=one.hint.arg(0), built_as=one.hint.arg(0))

    result = overload.result or NONE
    return dataclasses.replace(
        overload,
        inputs=tuple(map(element, overload.inputs)),
        result=result.arg(0) if batching.is_column(result) else result,
    )
