"""Declares the unions and typed dicts that contain objects, and lets literals stand for unions."""

from __future__ import annotations

import re
from typing import Final

from isthmus_bridge.bindings.to_swift import declarations, mappings, spelling
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.spelling import block, comment, listed, quoted
from isthmus_bridge.bindings.to_swift.writing.crossing import Composite, Crossing, escaping, text, title_of
from isthmus_bridge.bindings.to_swift.writing.registry import Registry
from isthmus_bridge.values.hints.builders import MAPPINGS
from isthmus_bridge.values.hints.forms import UNION, Hint

_READ: Final = "fileprivate init(_reading _c: PythonBinding.Cursor) async throws"
_PART: Final = "var pythonPart: PythonBinding.Part"
_LITERALS: Final = {
    "String": ("StringInterpolation", "stringLiteral"),
    "Int": ("IntegerLiteral", "integerLiteral"),
    "Double": ("FloatLiteral", "floatLiteral"),
    "Bool": ("BooleanLiteral", "booleanLiteral"),
}


def declare(registry: Registry, composite: Composite) -> list[str]:
    """An enum or a struct."""
    return _union(registry, composite) if composite.hint.origin == UNION else _typed_dict(composite)


def _literals(cases: list[tuple[str, str, Hint]]) -> dict[str, str]:
    """Protocols and their initialisers. A text is a `str` before it is a path."""
    found: dict[str, str] = {}
    for case, kind, hint in sorted(cases, key=lambda one: one[2].origin is not str):
        if kind in _LITERALS:
            protocol, label = _LITERALS[kind]
            parameter = f"{label} value: {kind}"
        elif kind.startswith("[") and hint.origin not in MAPPINGS:
            protocol, parameter = "ArrayLiteral", f"arrayLiteral value: ({kind[1:-1]})..."
        else:
            continue
        found.setdefault(f"ExpressibleBy{protocol}", f"init({parameter}) {{ self = .{case}(value) }}")
    return found


def literals_of_values(registry: Registry, root: str) -> list[list[str]]:
    """Extensions of the `Codable` unions that are arguments."""

    def qualified(word: re.Match[str]) -> str:
        return word[0] if word[0] in spelling.TYPES else f"{root}.{word[0]}"

    extensions = []
    for hint, name in registry.declared.items():
        if hint.origin == UNION and hint in registry.passed:
            cases = [
                (case, re.sub(r"\w+", qualified, registry.type_of(one, name)), one)
                for case, one in declarations.cases_of(registry, hint).items()
            ]
            if found := _literals(cases):
                extensions.append(block(f"extension {root}.{name}: {', '.join(found)}", [*found.values()]))
    return extensions


def _union(registry: Registry, composite: Composite) -> list[str]:
    # A name such as `_64Bit` has no lower case, and would hide its own type.
    scope = spelling.Names(["pythonPart", "ordered", *registry.names.taken])
    titles = list(map(title_of, composite.members))
    cases = [
        (scope.claim(spelling.lower(title_of(one, is_short=titles.count(title_of(one)) == 1))), way.type, one)
        for one, way in zip(composite.members, composite.sent or composite.received or (), strict=True)
    ]
    declared = [f"case {case}({kind})" for case, kind, _ in cases]
    parts, literals = [], _literals(cases) if composite.sent else {}
    if composite.sent:
        pairs = list(zip(cases, composite.sent, strict=True))
        lines = [f"case .{case}(let value): {way.on('value')}" for (case, _, _), way in pairs]
        for (_, _, hint), way in [one for one in pairs if one[0][2].origin in MAPPINGS][:1]:
            crossing = Crossing(registry, composite.name, is_loose=True)
            key, value = map(crossing.sent, mappings.entry_of(hint))
            entry, part = f"({key.type}, {value.type})", f".tuple([{key.on('$0.0')}, {value.on('$0.1')}])"
            declared += [*comment(f"A literal of `{way.type}`, in its order."), f"case ordered([{entry}])"]
            path = quoted(registry.path(hint.origin))
            lines.append(f"case .ordered(let value): .map({path}, value, {{ {part} }})")
            literals["ExpressibleByDictionaryLiteral"] = (
                f"init(dictionaryLiteral value: {entry}...) {{ self = .ordered(value) }}"
            )
        parts.append(block(_PART, ["switch self {", *lines, "}"]))
    if composite.received:
        labels = [*(f"case {at}" for at in range(len(cases) - 1)), "default"]
        lines = [
            f"{label}: self = try await .{case}({way.on('_c')})"
            for label, (case, _, _), way in zip(labels, cases, composite.received, strict=True)
        ]
        parts.append(block(_READ, ["switch try await _c.value(Int.self) {", *lines, "}"]))
    protocols = ", ".join(["PythonBinding.Composite" if composite.sent else "Sendable", *literals])
    head = f"indirect enum {composite.name}{composite.generics}: {protocols}"
    return comment(f"`{composite.hint}`") + block(head, declared, [*literals.values()], *parts)


def _typed_dict(composite: Composite) -> list[str]:
    """A class, because it may contain itself. A key that may be absent or None is optional twice."""
    keys = members.keys_of(composite.hint)
    names = spelling.Names(["pythonPart"]).members(one.name for one in keys)
    stored, parameters, assignments, entries, readings, shapes = [], [], [], [], [], []
    for key, way in zip(keys, composite.sent or composite.received or (), strict=True):
        name, is_required = names[key.name], key.is_required
        kind = way.type if is_required else f"({way.type})?" if " " in way.type else f"{way.type}?"
        stored.append(f"let {name}: {kind}")
        if is_required or not way.type.endswith("?"):
            parameters.append(f"{name}: {escaping(kind)}{' = nil' * (not is_required)}")
            assignments.append(f"self.{name} = {name}")
        else:
            parameters.append(f"{name}: Omittable<{way.type[:-1]}> = .pythonDefault")
            assignments.append(f"self.{name} = {name} ?? .some(nil)")
        part = way.on(f"self.{name}") if is_required else f"self.{name}.map({way.writer})"
        entries.append(f"fields.append(({quoted(key.name)}, {part}))")
        readings.append(
            f"self.{name} = try await {way.on('_c') if is_required else f'_c.optional({way.reader})'}"
        )
        shapes.append([key.name, is_required, way.shape])
    if composite.sent is None:
        nested = f"let {'_c' if keys else '_'} = try await _c.nested({text(['fields', *shapes])})"
        protocol, parts = "Sendable", [block(_READ, [nested, *readings])]
    else:
        protocol, parts = "PythonBinding.Composite", [block(listed("init(", parameters, ")"), assignments)]
        # In one expression, many keys would be too much for the type checker.
        start = f"{'var' if keys else 'let'} fields: [(String, PythonBinding.Part?)] = []"
        parts.append(block(_PART, [start, *entries, "return .fields(fields)"]))
    head = f"final class {composite.name}{composite.generics}: {protocol}"
    return comment(spelling.docstring(composite.hint.origin)) + block(head, stored, *parts)
