"""Puts the declarations of a package together."""

from __future__ import annotations

import collections
import contextlib
import re
from types import ModuleType
from typing import Any, Final

from isthmus_bridge.bindings.to_swift import declarations, mappings, modules, spelling
from isthmus_bridge.bindings.to_swift.reading import members, sources
from isthmus_bridge.bindings.to_swift.reading.packages import Namespace
from isthmus_bridge.bindings.to_swift.spelling import block, comment, listed, quoted
from isthmus_bridge.bindings.to_swift.writing import composites, crossing, instances
from isthmus_bridge.bindings.to_swift.writing.methods import Holder
from isthmus_bridge.bindings.to_swift.writing.registry import Registry, is_value
from isthmus_bridge.bindings.to_swift.writing.work import Work
from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.forms import Hint

#: For a parameter whose class takes plain values, such as `numbers.Real`, `Sized` or a protocol.
_SAMPLES: Final = {"Int": 1, "Double": 1.5, "String": "a", "Data": b"a"}
_GENERIC_SAMPLES: Final[dict[str, Any]] = {
    "extension Array: {0}.{1} where Element: {0}._Element {{}}": [],
    "extension Dictionary: {0}.{1} where Key: {0}._Element, Value: {0}._Element {{}}": {},
}
_CONTAINERS: Final = {
    r"\[(\w+)\]": "extension Array: {} where Element == {} {{}}",
    r"\[(\w+): (\w+)\]": "extension Dictionary: {} where Key == {}, Value == {} {{}}",
}


def generate(
    path: str, module: ModuleType, name: str | None = None, work: Work | None = None
) -> tuple[str, list[str]]:
    """The Swift file, and the lines that say what is typed. `path` is the name that workers import.

    Only the plugin gives `work`. In a committed file, its declarations could collide with the user's own.
    """
    name = name or modules.type_name(path)
    left_out: list[str] = []
    root = Namespace(path, module, left_out)
    if root.is_empty:
        raise ValueError("\n".join([modules.nothing_in(path), *left_out]))
    registry = Registry(root)
    registry.names.taken |= {"Never"}
    modules.name_aliases(registry, module)
    parts = _name_classes(registry, root, left_out)
    titles = {
        one: registry.names.claim(spelling.upper(one.path.removeprefix(path)) + "Module")
        for one in root.walk()[1:]
    }
    parts = [*_module(registry, root, path, titles), *parts]
    for space, title in titles.items():
        about = comment(spelling.docstring(space.module))
        parts.append(about + block(f"struct {title}: Sendable", *_module(registry, space, path, titles)))
    spaces = {root: "", **titles}
    added = work.declare(registry, name, spaces) if work else []
    parts += _types(registry)
    if work:
        added += work.finish(registry, name, spaces)
        work.values += registry.declared
    left_out += sorted(one.problem for one in sources.sources.values() if one.problem)
    notes = _summary(registry) + modules.section("Handles:", list(dict.fromkeys(registry.handles)))
    notes += modules.section("Left out:", left_out)
    extensions = [*composites.literals_of_values(registry, name), _conformances(registry, name), *added]
    lines = [
        *modules.header(path, notes),
        *comment(spelling.docstring(module)),
        *block(f"struct {name}: Sendable", *parts),
        *(line for one in extensions if one for line in ("", *one)),
    ]
    return "".join(f"{line}\n" for line in lines), notes


def _summary(registry: Registry) -> list[str]:
    grades = collections.Counter(registry.counted.values())
    total = len(registry.counted) - grades["unhinted"]
    return [
        f"Typed: {total - grades['untyped']} of {total} functions and methods with complete hints, "
        f"{grades['foreign']} of them with a class of another package.",
        *[f"Without complete hints: {grades['unhinted']} more."] * bool(grades["unhinted"]),
    ]


def _name_classes(registry: Registry, root: Namespace, left_out: list[str]) -> list[list[str]]:
    """The package's own classes get their names before those that are made up. Returns their other names."""
    names = {}
    for kind, path in registry.exported.items():
        title, found = path.partition(":")[2], members.members_of(kind)
        has_methods = any(isinstance(one, members.Method) for one in found.values())
        if issubclass(kind, BaseException) and not has_methods:
            left_out.append(f"{title}: an exception is thrown as IsthmusError.python")
        elif is_value(Hint(kind), is_result=False):
            # A generic one is declared for each set of arguments that is used.
            if not getattr(kind, "__parameters__", ()) and not mappings.simple(Hint(kind)):
                names[kind] = registry.type_of(Hint(kind), title)
            if registry.has_object(kind):
                registry.class_name(kind)
        elif not members.is_typed_dict(kind):
            names[kind] = registry.class_name(kind)
    others = {spelling.upper(title): names[kind] for title, kind in root.classes.items() if kind in names}
    free = [title for title in others if title not in registry.names.taken]
    return [[f"typealias {registry.names.claim(title)} = {others[title]}" for title in free]]


def _module(registry: Registry, space: Namespace, root: str, titles: dict[Namespace, str]) -> list[list[str]]:
    scope = spelling.Names(["pythonPlace"])
    holder = Holder(registry, f"{space.path}.".removeprefix(f"{root}."), [], has_tasks=True, is_module=True)
    parts = holder.declare(space.members, scope)
    children = [
        f"var {scope.claim(spelling.lower(name), spelling.lower(name) + 'Module')}: {titles[child]} "
        f"{{ .init(pythonPlace: pythonPlace.submodule({quoted(child.path)})) }}"
        for name, child in space.children.items()
    ]
    handle = f"func {scope.claim('object', 'pythonObject')}() async throws -> PythonObject"
    return [
        ["fileprivate let pythonPlace: PythonBinding.Place"],
        _initialiser(root) if space.path == root else [],
        children,
        [*comment("The module as a handle."), f"{handle} {{ try await pythonPlace.imported() }}"],
        *parts,
    ]


def _initialiser(path: str) -> list[str]:
    about = comment(
        "- Parameter options: makes a task of each call that takes and returns only values. A task does not\n"
        "  see what other calls have changed in the module.\n"
        "- Parameter interpreter: where the module lives; nil: in `client.python`."
    )
    parameters = [
        "_ client: Isthmus.Client",
        "options: TaskOptions? = nil",
        "interpreter: PythonInterpreter? = nil",
    ]
    body = [f"pythonPlace = .init({quoted(path)}, client, options, interpreter)"]
    return about + block(listed("init(", parameters, ")"), body)


def _types(registry: Registry) -> list[list[str]]:
    classes: dict[Any, list[str]] = {}
    while waiting := [kind for kind in registry.classes if kind not in classes]:
        classes.update({kind: instances.declare(registry, kind) for kind in waiting})
    others = [composites.declare(registry, one) for one in list(registry.composites.values())]
    protocols = [f"protocol {name}: Sendable {{}}" for name in registry.protocols.values()]
    protocols += [
        f"protocol {name}: {'Encodable, ' * are_values}Sendable {{}}"
        for name, _, are_values in registry.loose.values()
    ]
    return [*classes.values(), *others, *declarations.declare_all(registry), protocols]


def _is_subclass(kind: type, base: type) -> bool:
    if base in members.lineage(kind):
        return True
    if members.is_protocol(base):
        return members.names_of(base) <= {*dir(kind), *members.names_of(kind), *members.members_of(kind)}
    with contextlib.suppress(Exception):
        return issubclass(kind, base)
    return False


def _is_instance(value: Any, base: type) -> bool:
    if members.is_protocol(base):
        return members.names_of(base) <= set(dir(value))
    with contextlib.suppress(Exception):
        return isinstance(value, base) or (base is complex and type(value) in (int, float))
    return False


def _conformances(registry: Registry, root: str) -> list[str]:
    """Which types the protocols of base classes and of unions take."""
    taken = {
        name: [f"{root}.{one}" for kind, one in registry.classes.items() if _is_subclass(kind, base)]
        + ["PythonObject"] * registry.is_open(base)
        + [one for one, sample in _SAMPLES.items() if _is_instance(sample, base)]
        for base, name in registry.protocols.items()
    }
    lines = [
        line.format(root, name)
        for base, name in registry.protocols.items()
        for line, sample in _GENERIC_SAMPLES.items()
        if _is_instance(sample, base)
    ]
    if lines:
        # A conformance cannot depend on `Sendable` alone.
        lines.append(f"extension {root} {{ protocol _Element: Sendable {{}} }}")
        taken["_Element"] = [
            *_SAMPLES,
            "Bool",
            "PythonObject",
            *(f"{root}.{one}" for one in registry.classes.values()),
        ]
    for hint, struct in registry.declared.items():
        is_record = records.is_record(hint.origin) and not members.is_typed_dict(hint.origin)
        if is_record and (bases := [one for one in registry.protocols if _is_subclass(hint.origin, one)]):
            part = f".value(self, {crossing.text(registry.value_shape(hint))})"
            protocols = ", ".join(f"{root}.{registry.protocols[one]}" for one in bases)
            head = f"extension {root}.{struct}: PythonBinding.Composite, {protocols}"
            lines += block(head, [f"var pythonPart: PythonBinding.Part {{ {part} }}"])
    for union, (name, kinds, _) in registry.loose.items():
        taken[name] = [f"{root}.{union}"]
        for kind in kinds:
            if kind.isidentifier():
                taken[name].append(kind if kind in spelling.TYPES else f"{root}.{kind}")
            taken[name] += taken.get(kind.removeprefix("any "), [])
        # A generic type can conform only once.
        for pattern, condition in _CONTAINERS.items():
            matches = [one for kind in kinds if (one := re.fullmatch(pattern, kind))]
            plain = [one for one in matches if spelling.TYPES.issuperset(one.groups())]
            lines += [condition.format(f"{root}.{name}", *one.groups()) for one in plain[:1]]
    return lines + [
        f"extension {kind}: {root}.{name} {{}}"
        for name, kinds in taken.items()
        for kind in dict.fromkeys(kinds)
    ]
