"""The Swift type of any hint, and the code that takes it to Python or from there."""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import typing
from collections import abc
from typing import Any, Final, NamedTuple

from isthmus_bridge.bindings.to_swift import mappings, spelling
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.reading.annotations import (
    ELLIPSIS,
    Variable,
    either,
    variables_in,
    within,
)
from isthmus_bridge.bindings.to_swift.spelling import quoted
from isthmus_bridge.bindings.to_swift.writing.registry import Registry, is_value, needs_building
from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.builders import COLLECTIONS, MAPPINGS
from isthmus_bridge.values.hints.forms import ANY, FIXED, LITERAL, NONE, UNION, Hint, union

#: In a template, this stands for the Swift value or for the cursor. No name or literal contains it.
HOLE: Final = "\0"
PLAIN: Final = f".plain({HOLE})"
ANYTHING: Final = "(any Sendable)?"
ITERATORS: Final = (abc.Iterator, abc.Generator, abc.AsyncIterator, abc.AsyncGenerator)
_STREAMS: Final = (*ITERATORS, abc.Iterable, abc.AsyncIterable)
_CONTEXTS: Final = (contextlib.AbstractContextManager, contextlib.AbstractAsyncContextManager)
_VIEWS: Final = (abc.KeysView, abc.ValuesView, abc.ItemsView)
_NUMBERS: Final[dict[Any, type]] = {
    typing.SupportsInt: int,
    typing.SupportsIndex: int,
    typing.SupportsFloat: float,
}
_TITLE_LENGTH_MAX: Final = 48
"""A union whose members make a longer name than about half a line is named after its first use."""


class Way(NamedTuple):
    """How one type crosses in one direction."""

    type: str
    template: str
    shape: Any = None

    def on(self, value: str) -> str:
        """The expression that makes a part of this value, or that reads from this cursor."""
        return self.template.replace(HOLE, value)

    def closed(self, value: str) -> str:
        """Keeps Swift from opening an existential, after which it would take a metatype for an instance."""
        return f"{value} as {self.type}" if self.type.startswith("any ") else value

    @property
    def writer(self) -> str:
        """A closure."""
        return f"{{ {self.on('$0')} }}"

    @property
    def reader(self) -> str:
        """A closure."""
        return f"{{ try await {self.on('$0')} }}"


#: The parameters of a closure for `Callable[..., R]`.
_ALL_ARGUMENTS: Final = [
    Way("[PythonObject]", HOLE + ".list({ try await $0.object() })"),
    Way("[String: PythonObject]", HOLE + ".map({ try await ($0.value(String.self), $0.object()) })"),
]


@dataclasses.dataclass
class Composite:
    """A union or a typed dict, with the ways of its members in the directions that are used."""

    name: str
    hint: Hint
    members: list[Hint]
    generics: str = ""
    sent: list[Way] | None = None
    received: list[Way] | None = None


def optional(kind: str) -> str:
    """The optional of a Swift type."""
    return f"({kind})?" if kind.startswith(("any ", "@")) else kind.removesuffix("?") + "?"


def text(shape: Any) -> str:
    """A shape as a Swift literal."""
    return quoted(ascii(shape))


def awaited(hint: Hint) -> Hint:
    """What a call gives, since the interpreter awaits its result."""
    if hint.origin == UNION:
        return either(list(map(awaited, hint.args)))
    return (
        hint.arg(2) if hint.origin is abc.Coroutine else hint.arg(0) if hint.origin is abc.Awaitable else hint
    )


def is_async(function: Hint) -> bool:
    """Whether a `Callable` must return an awaitable."""
    return function.arg(1).origin in (abc.Awaitable, abc.Coroutine)


def is_tuple(hint: Hint) -> bool:
    """Whether Swift has a tuple of this length."""
    return hint.origin == FIXED and len(hint.args) > 1


def keys_in(*hints: Hint | None) -> list[Variable]:
    """The type variables that must be `Hashable`."""
    keys = (one.arg(0) for hint in hints for one in within(hint) if one.origin in MAPPINGS)
    return variables_in(*(key for key in keys if not key.args))


def widened(hint: Hint) -> Hint:
    """With the members that Python's hints imply, and that Swift would not take otherwise."""
    if hint.origin == LITERAL and not is_value(hint, is_result=False):
        return union([Hint(kind) for kind, _ in hint.args])
    if hint.origin == FIXED and len(hint.args) < 2 and not is_value(hint, is_result=True):
        return Hint(tuple, hint.args)
    if hint.origin in (abc.Sequence, abc.Iterable, abc.Collection) and hint.arg(0).origin is abc.Hashable:
        return union([Hint(str), Hint(bytes), Hint(list, hint.args)])
    return union(list(map(widened, hint.args))) if hint.origin == UNION else hint


class Crossing:
    """The types of one parameter or result. A literal or a long union is named after `context`."""

    def __init__(self, registry: Registry, context: str, *, is_loose: bool = False) -> None:
        self.registry, self.context = registry, context
        self.is_loose = is_loose
        """Whether objects are taken too, for a record and for `Any` inside a container."""
        self.problems: list[str] = []
        """Where a handle stands in for a hint that says more."""
        self.has_foreign = False
        self._visited: set[Any] = set()

    def sent(self, hint: Hint) -> Way:
        """For an argument."""
        hint, registry = widened(Hint(_NUMBERS.get(hint.origin, hint.origin), hint.args)), self.registry
        origin = hint.origin
        if hint.without_none() in (ANY, NONE):
            return Way("Never?" if hint == NONE else ANYTHING, PLAIN)
        if hint.is_optional:
            inner = self.sent(hint.without_none())
            is_plain = inner.template == PLAIN
            return Way(optional(inner.type), PLAIN if is_plain else f".optional({HOLE}, {inner.writer})")
        if is_tuple(hint):
            ways = list(map(self.sent, hint.args))
            parts = ", ".join(one.on(f"{HOLE}.{at}") for at, one in enumerate(ways))
            return Way(f"({', '.join(one.type for one in ways)})", f".tuple([{parts}])")
        if self.is_copied(hint):
            built = f".value({HOLE}, {text(registry.value_shape(hint))})"
            return Way(self.value_type(hint), built if needs_building(hint) else PLAIN)
        if origin == UNION or members.is_typed_dict(origin):
            return Way(self._composite(hint, is_sent=True)[0], f"{HOLE}.pythonPart")
        if origin in COLLECTIONS or origin in MAPPINGS:
            kind, inner = self._container(hint, self.sent)
            verb = "map" if origin in MAPPINGS else "list"
            return Way(kind, f".{verb}({quoted(registry.path(origin))}, {HOLE}, {inner.writer})")
        return self._sent_object(hint)

    def is_copied(self, hint: Hint) -> bool:
        """Whether an argument has a `Codable` type."""
        inner = hint.without_none()
        is_container = inner.origin in COLLECTIONS or inner.origin in MAPPINGS
        if not is_value(hint, is_result=False) or not self.is_loose:
            return is_value(hint, is_result=False)
        kinds = [one.origin for one in within(hint) if records.is_record(one.origin)]
        has_objects = inner.origin != UNION and any(map(self.registry.has_object, kinds))
        return not has_objects and not (is_container and (ANY in within(hint) or not inner.args))

    def value_type(self, hint: Hint) -> str:
        """The `Codable` type of an argument."""
        self.registry.passed.update(one.without_none() for one in within(hint))
        return self.registry.type_of(hint, self.context)

    def _sent_object(self, hint: Hint) -> Way:
        origin, inner = hint.origin, getattr(hint.arg(0), "origin", None)
        if origin is abc.Callable:
            return self._sent_function(hint)
        if isinstance(origin, Variable):
            return Way(self.registry.variable_name(origin), PLAIN)
        if origin is abc.Hashable:
            return Way("any Hashable & Sendable", PLAIN)
        if origin is type and isinstance(inner, type) and not self.registry.is_open(inner):
            return Way(f"{self.registry.accepting(inner)}.Type", f".type({HOLE})")
        if origin is type or not isinstance(origin, type):
            self.problems.append(f"{hint} has no mapping")
            return Way(ANYTHING, PLAIN)
        self.has_foreign |= not self.registry.is_own(origin)
        return Way(self.registry.accepting(origin), PLAIN)

    def received(self, hint: Hint) -> Way:
        """For a result."""
        hint, registry = widened(hint), self.registry
        origin = hint.origin
        if origin == UNION and hint.is_optional:
            inner = self.received(hint.without_none())
            return Way(optional(inner.type), f"{HOLE}.optional({inner.reader})", ["optional", inner.shape])
        if is_tuple(hint):
            ways = list(map(self.received, hint.args))
            kinds, parts = (", ".join(one[at] for one in ways) for at in (0, 1))
            return Way(f"({kinds})", f"({parts})", ["tuple", *(one.shape for one in ways)])
        if is_value(hint, is_result=True):
            kind = registry.type_of(hint, self.context)
            return Way(kind, f"{HOLE}.value({kind}.self)", ["value", registry.value_shape(hint)])
        if origin == UNION or members.is_typed_dict(origin):
            kind, shape = self._composite(hint, is_sent=False)
            return Way(kind, f"{kind}(_reading: {HOLE})", shape)
        if origin in _STREAMS:
            inner = self.received(hint.arg(0))
            checked = "nil" if inner.shape[0] in ("value", "any") else text(inner.shape)
            return Way(
                f"AsyncThrowingStream<{inner.type}, any Swift.Error>",
                f"{HOLE}.stream({checked}, {inner.reader})",
                ["has", "__aiter__" if origin.__name__.startswith("Async") else "__iter__"],
            )
        if origin in COLLECTIONS or origin in MAPPINGS or origin in _VIEWS:
            kind, inner = self._container(hint, self.received)
            verb = "list" if kind == f"[{inner.type}]" else "map"
            path = registry.path(abc.Iterable if origin in _VIEWS else origin)
            shape = ["map", path, *inner.shape[1:]] if origin in MAPPINGS else ["list", path, inner.shape]
            return Way(kind, f"{HOLE}.{verb}({inner.reader})", shape)
        return self._received_object(hint)

    def _received_object(self, hint: Hint) -> Way:
        origin, registry = hint.origin, self.registry
        if origin in _CONTEXTS:
            inner = self.received(hint.arg(0))
            template = f"{HOLE}.context({text(inner.shape)}, {inner.reader})"
            return Way(f"PythonBinding.Context<{inner.type}>", template, ["has"])
        if origin is abc.Callable and hint.arg(0).origin == FIXED:
            return self._received_function(hint)
        if isinstance(origin, Variable):
            kind = registry.variable_name(origin)
            return Way(kind, f"{HOLE}.generic({kind}.self)", ["any"])
        if hint == ANY or origin in (abc.Callable, abc.Hashable, type) or not isinstance(origin, type):
            self.problems += [f"{hint} has no mapping"] * (hint != ANY)
            return Way("PythonObject", f"{HOLE}.object()", ["any"])
        self.has_foreign |= not registry.is_own(origin)
        kind = registry.class_name(origin)
        if count := len(members.parameters_of(origin)) * registry.is_own(origin):
            kind += f"<{', '.join(self._type_argument(hint.arg(at)) for at in range(count))}>"
        return Way(kind, f"{kind}({HOLE}.object())", registry.class_shape(origin))

    def _type_argument(self, hint: Hint) -> str:
        """Only what crosses by its Swift type alone can stand for a type variable."""
        if hint.origin is list:
            return f"[{self._type_argument(hint.arg(0))}]"
        if hint.origin == UNION and hint.is_optional:
            return optional(self._type_argument(hint.without_none()))
        way = self.received(hint)
        is_plain = way.shape[0] == "value" and not needs_building(hint)
        if is_plain or way.shape == ["any"] or way.template == f"{way.type}({HOLE}.object())":
            return way.type
        self.problems.append(f"{hint} cannot be a type argument")
        return "PythonObject"

    def _container(self, hint: Hint, cross: abc.Callable[[Hint], Way]) -> tuple[str, Way]:
        """Its type, and the way of an element. Only Python can hash an object, so such keys are in a list."""
        is_mapping, (key, value) = hint.origin in MAPPINGS, mappings.entry_of(hint)
        inner = cross(Hint(FIXED, (key, value)) if is_mapping or hint.origin is abc.ItemsView else key)
        is_hashable = is_value(key, is_result=True) and (mappings.simple(key) or mappings.is_choice(key))
        if is_mapping and (is_hashable or isinstance(key.origin, Variable)):
            return f"[{cross(key).type}: {cross(value).type}]", inner
        return f"[{inner.type}]", inner

    def _sent_function(self, hint: Hint) -> Way:
        result = awaited(hint.arg(1))
        is_listed = hint.arg(0).origin == FIXED
        if not is_listed and (result in (ANY, NONE) or hint.arg(0) != ELLIPSIS):
            self.problems += [f"{hint} has no mapping"] * (hint.arg(0) not in (ANY, ELLIPSIS))
            return Way("any PythonBinding.Callable", PLAIN)
        ways = list(map(self.received, hint.arg(0).args)) if is_listed else _ALL_ARGUMENTS
        call = f"try await _f({', '.join(one.on('_c') for one in ways)})"
        back = Way("Void", PLAIN) if result == NONE else self._returned(result)
        body = f"{call}; return .plain(nil)" if result == NONE else f"let _v = {call}; return {back.on('_v')}"
        flag = str(is_async(hint)).lower()
        shape = text(["tuple", *(one.shape for one in ways)] if is_listed else ["any"])
        template = f".function({HOLE}, {shape}, isAsync: {flag}, {{ _f, _c in {body} }})"
        return Way(_closure(ways, back), template)

    def _returned(self, hint: Hint) -> Way:
        """What a closure returns. Among protocols, such as those of sortable values, a case says nothing."""
        inner = hint.without_none()
        kinds = (
            [one.origin for one in inner.args] if inner.origin == UNION and not variables_in(inner) else []
        )
        if not kinds or not all(isinstance(one, type) and members.is_protocol(one) for one in kinds):
            return self.sent(hint)
        kind = self.any_member(inner, are_values=False)
        return Way(optional(kind) if hint.is_optional else kind, PLAIN)

    def any_member(self, hint: Hint, *, are_values: bool) -> str:
        """The type that takes a union, and those of its members that need no building."""
        name, registry = self.sent(hint).type, self.registry
        if name not in registry.loose:
            ways = map(self.sent, [*hint.args, *[Hint(int)] * (Hint(float) in hint.args)])
            kinds = [way.type for way in ways if way.template == PLAIN]
            registry.loose[name] = registry.names.claim(f"{name}Member"), kinds, are_values
        return f"any {registry.loose[name][0]}"

    def _received_function(self, hint: Hint) -> Way:
        ways, result = list(map(self.sent, hint.arg(0).args)), awaited(hint.arg(1))
        back = Way("Void", "") if result == NONE else self.received(result)
        arguments = ", ".join(f".make({one.closed(f'_a{at}')}, {one.writer})" for at, one in enumerate(ways))
        call = f'try await PythonBinding("__call__", [{arguments}])'
        read = f"{call}.read({text(back.shape)}, at: _p, {back.reader})"
        names, kind = ", ".join(f"_a{at}" for at in range(len(ways))), _closure(ways, back)
        closure = f"{{ ({names}) in {f'_ = {call}.object(at: _p)' if result == NONE else read} }}"
        return Way(kind, f"{HOLE}.function({{ _p -> ({kind}) in {closure} }})", ["has", "__call__"])

    def _composite(self, hint: Hint, *, is_sent: bool) -> tuple[str, Any]:
        """Its type and its shape. Both directions share a union if its cases have the same types."""
        registry, is_union = self.registry, hint.origin == UNION
        keys = [] if is_union else members.keys_of(hint)
        parts = list(hint.args) if is_union else [one.hint or ANY for one in keys]
        if is_union and is_sent and Hint(float) in parts and Hint(int) not in parts:
            parts.append(Hint(int))
        was_loose, self.is_loose = self.is_loose, True
        cross = self.sent if is_sent else self.received
        ways = list(map(cross, parts)) if is_union else []
        key = (hint, *(one.type for one in ways)) if is_union else (hint, is_sent)
        names = {one: registry.variable_name(one) for one in variables_in(hint)}
        if key not in registry.composites:
            title = spelling.upper(registry.aliases.get(hint) or title_of(hint))
            title = spelling.upper(self.context) if len(title) > _TITLE_LENGTH_MAX else title
            bounds = [
                f"{name}: {'Hashable & ' * (one in keys_in(hint))}Sendable" for one, name in names.items()
            ]
            name = registry.names.claim(title, title + ("Argument" if is_sent else "Result"))
            registry.composites[key] = Composite(name, hint, parts, angled(bounds))
        composite = registry.composites[key]
        # A typed dict may contain itself.
        if (key, is_sent) not in self._visited:
            self._visited.add((key, is_sent))
            setattr(composite, "sent" if is_sent else "received", ways or list(map(cross, parts)))
        self.is_loose = was_loose
        required = ["keys", *(one.name for one in keys if one.is_required)]
        return composite.name + angled(names.values()), [
            "union",
            *(one.shape for one in ways),
        ] if ways else required


def angled(names: abc.Iterable[str]) -> str:
    """Generic parameters or arguments, if there are any."""
    return f"<{joined}>" if (joined := ", ".join(names)) else ""


def escaping(kind: str) -> str:
    """The type of a parameter."""
    return "@escaping " * kind.startswith("@") + kind


def _closure(parameters: list[Way], result: Way) -> str:
    # The type must not look optional itself.
    returned = f"({result.type})" if result.type.endswith("?") else result.type
    return f"@Sendable ({', '.join(escaping(one.type) for one in parameters)}) async throws -> {returned}"


def title_of(hint: Hint, *, is_short: bool = True) -> str:
    """Words for a type."""
    origin = hint.origin
    if origin == UNION:
        return "_Or_".join(title_of(one) for one in hint.args)
    if origin == LITERAL:
        return hint.args[0][0].__name__ if issubclass(hint.args[0][0], (enum.Enum, bool)) else "Choice"
    if not needs_building(hint) and hint not in (ANY, NONE) and (name := mappings.simple(hint)):
        return name
    if origin is abc.Callable and awaited(hint.arg(1)) != hint.arg(1):
        return "AsyncCallable"
    name = {FIXED: "Tuple", object: "Any"}.get(origin) or str(getattr(origin, "__name__", "Other"))
    inner = [title_of(one) for one in hint.args if isinstance(one, Hint)]
    return name if is_short or not inner else f"{name}_Of_{'_And_'.join(inner)}"
