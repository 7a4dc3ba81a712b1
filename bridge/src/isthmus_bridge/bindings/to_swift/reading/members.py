"""The methods and attributes of a class, with those that it inherits."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import enum
import functools
import inspect
import sys
import types
import typing
from collections.abc import AsyncIterator, Iterator
from typing import Any, Final, NamedTuple

from isthmus_bridge.bindings.to_swift import mappings, spelling
from isthmus_bridge.bindings.to_swift.reading import callables, sources
from isthmus_bridge.bindings.to_swift.reading.annotations import (
    SELF,
    Reader,
    Variable,
    either,
    replaced,
    variables_in,
)
from isthmus_bridge.bindings.to_swift.reading.callables import Input, Overload
from isthmus_bridge.bindings.to_swift.reading.sources import FUNCTIONS, Definition, decorators, last_name
from isthmus_bridge.values.hints import records, signatures
from isthmus_bridge.values.hints.forms import ANY, NONE, UNKNOWN, Hint

#: Swift's names for special methods.
SPECIAL: Final = {
    "__call__": "callAsFunction",
    "__len__": "elementCount",
    "__contains__": "hasElement",
    "__getitem__": "getItem",
    "__setitem__": "setItem",
    "__delitem__": "deleteItem",
    "__iter__": "elements",
    "__aiter__": "asyncElements",
}
#: In the order in which a handle tries them.
ENTRIES: Final = ("__aenter__", "__enter__")
STEPS: Final = {"__next__": ("__iter__", Iterator), "__anext__": ("__aiter__", AsyncIterator)}
_MARKERS: Final = ("Protocol", "Generic")
_OF_METHODS: Final = spelling.words("abstractmethod classmethod final overload override staticmethod")
_SCALARS: Final = (bool, int, float, str, bytes)


class Method(NamedTuple):
    """A function, a method or a constructor."""

    name: str
    overloads: list[Overload]
    about: str
    identity: Any
    """Equal for all names under which it is exported or inherited."""
    is_static: bool = False


class Attribute(NamedTuple):
    """A variable, a field or a property."""

    name: str
    hint: Hint | None
    is_settable: bool
    about: str = ""
    assigned: Hint | None = None
    """What its setter takes, if that is written."""
    is_static: bool = False


def _bases(kind: type) -> list[Hint]:
    text = sources.text_of(kind)
    return list(map(Reader(text.body.source.body).inside(text.node).hint, text.node.bases)) if text else []


@functools.cache
def parameters_of(kind: type) -> list[Variable]:
    """The type variables of a generic class."""
    text, bases = sources.text_of(kind), _bases(kind)
    if text and (reader := Reader(text.body).inside(text.node)).parameters:
        return variables_in(*(reader.hint(ast.Name(one.name)) for one in reader.parameters))
    listing = [one for one in bases if one.origin in (typing.Generic, typing.Protocol)]
    return variables_in(*listing, *bases)


@functools.cache
def lineage(kind: type) -> dict[type, dict[Any, Hint]]:
    """The class and its bases, with what their type variables stand for."""
    whole = Hint(kind, tuple(map(Hint, parameters_of(kind))))
    found: dict[type, dict[Any, Hint]] = {}
    waiting = [whole]
    for one in waiting:
        if isinstance(one.origin, type) and one.origin not in found:
            meanings = {variable: one.arg(at) for at, variable in enumerate(parameters_of(one.origin))}
            found[one.origin] = {**meanings, SELF: whole}
            waiting += [replaced(base, meanings) for base in _bases(one.origin)]
            waiting += map(Hint, one.origin.__bases__)
    return {base: found[base] for base in (*kind.__mro__, *found) if base is not object}


def _derives_from(kind: type, name: str) -> bool:
    text = sources.text_of(kind)
    return text is not None and name in map(last_name, text.node.bases)


def is_protocol(kind: type) -> bool:
    """Whether objects have this type by their members."""
    return vars(kind).get("_is_protocol") is True or _derives_from(kind, "Protocol")


def names_of(kind: type) -> set[str]:
    """What the statements of a class and its bases declare, with all special methods."""
    bodies = [
        text.body
        for base in lineage(kind)
        if base.__name__ not in _MARKERS and (text := sources.text_of(base))
    ]
    declarations = (*FUNCTIONS, ast.AnnAssign)
    return {
        name for body in bodies for name, nodes in body.bound.items() if isinstance(nodes[0], declarations)
    }


def is_typed_dict(kind: Any) -> bool:
    """Also true for one that only a stub has."""
    if isinstance(kind, type) and sources.OnlyDeclared in kind.__mro__:
        return any(_derives_from(base, "TypedDict") for base in lineage(kind))
    return isinstance(kind, type) and records.is_typed_dict(kind)


@functools.cache
def keys_of(hint: Hint) -> list[Input]:
    """Those of a `TypedDict`."""
    keyword, keys = inspect.Parameter.KEYWORD_ONLY, {}
    if records.is_typed_dict(hint.origin):
        keys = {one.name: Input(one.name, keyword, one.hint, one.default) for one in mappings.fields_of(hint)}
    given = {variable: hint.arg(at) for at, variable in enumerate(parameters_of(hint.origin))}
    for base, meanings in reversed(lineage(hint.origin).items()):
        if (text := sources.text_of(base)) is None:
            continue
        is_total = "total=False" not in map(ast.unparse, text.node.keywords)
        for name, (node, *_) in text.body.bound.items():
            if isinstance(node, ast.AnnAssign):
                shown = ast.unparse(node.annotation)
                is_required = "NotRequired[" not in shown and (is_total or "Required[" in shown)
                found = replaced(Reader(text.body).inside(text.node).hint(node.annotation), meanings)
                default = records.REQUIRED if is_required else records.COMPUTED
                free = {one: one.bound for one in variables_in(found)}
                keys[name] = Input(name, keyword, replaced(found, free | given), default)
    return list(keys.values())


def _is_machinery(base: type, kind: type) -> bool:
    """A base whose many members say nothing about the class. They can be reached through the handle."""
    home = sources.top(base.__module__)
    return base is not kind and home in ("builtins", "enum", "pydantic", "typing", "isthmus_bridge")


def _in_stub(kind: type) -> set[str] | None:
    text = sources.text_of(kind)
    return set(text.body.bound) if text and text.body.source.is_stub else None


@functools.cache
def members_of(kind: type) -> dict[str, Method | Attribute]:
    """The public ones, and the special methods that Swift has names for."""
    found: dict[str, Method | Attribute] = {}
    bases = {base: meanings for base, meanings in lineage(kind).items() if not _is_machinery(base, kind)}
    left_to_bases: set[str] = set()
    abouts: dict[str, str] = {}
    for base, meanings in bases.items():
        # A class may have a member itself when it runs, and inherit it in its stub.
        if (declared := _in_stub(base)) is not None:
            inherited = (_in_stub(one) or () for one in lineage(base) if one in bases)
            left_to_bases = left_to_bases.union(*inherited) - declared
        for own in _own(base):
            if own.name in left_to_bases:
                abouts.setdefault(own.name, own.about)
                continue
            one, known = own._replace(about=abouts.get(own.name) or own.about), found.get(own.name)
            if isinstance(one, Method):
                overloads = [each.replacing(meanings) for each in one.overloads]
                found.setdefault(one.name, one._replace(overloads=overloads))
            elif known is None or (isinstance(known, Attribute) and known.hint is None):
                hint, assigned = (each and replaced(each, meanings) for each in (one.hint, one.assigned))
                found[one.name] = one._replace(hint=hint, assigned=assigned)
    for name, hint in _assigned(kind).items():
        known = found.get(name, Attribute(name, None, is_settable=True))
        if name[:1] not in ("", "_") and isinstance(known, Attribute) and known.hint is None:
            found[name] = known._replace(hint=hint)
    return found


@functools.cache
def _own(kind: type) -> list[Method | Attribute]:
    text = sources.text_of(kind)
    fields: dict[str, Hint] = {}
    with contextlib.suppress(Exception):
        if records.is_record(kind):
            fields = {one.name: one.hint for one in mappings.fields_of(Hint(kind)) if one.is_stored}
    found: list[Method | Attribute] = []
    for name in dict.fromkeys([*(text.body.bound if text else ()), *fields, *vars(kind)]):
        is_case = issubclass(kind, enum.Enum) and name in kind.__members__
        if is_case and not mappings.raw_type(Hint(kind)):
            found.append(Attribute(name, Hint(kind), is_settable=False, is_static=True))
        if (
            is_case
            or not name.isidentifier()
            or (name.startswith("_") and name not in (*SPECIAL, *ENTRIES, *STEPS))
        ):
            continue
        is_setting = records.is_model(kind) and name in (
            "model_config",
            "model_fields",
            "model_computed_fields",
        )
        member = None if is_setting else _member(kind, name, text)
        if isinstance(member, Attribute) and name in fields:
            member = member._replace(hint=member.hint or fields[name], is_static=False)
        if isinstance(member, Method) or (member and name[0] != "_"):
            found.append(member)
    return found


def _member(kind: type, name: str, text: sources.ClassText | None) -> Method | Attribute | None:
    value: Any = inspect.getattr_static(kind, name, None)
    direct = text.body.find(name) if text else None
    found = callables.followed(direct)
    node = found.nodes[0] if found else None
    marks = decorators(node) if node else set()
    is_wrapped = isinstance(value, (staticmethod, classmethod))
    function = value.__func__ if is_wrapped else value
    if isinstance(node, ast.ClassDef) and found == direct:
        return None
    if isinstance(value, (functools.partialmethod, functools.singledispatchmethod)):
        return Method(name, [callables.marking_losses(callables.ANYTHING, found, 1)], "", (kind, name))
    if text and found and isinstance(node, FUNCTIONS):
        reader = Reader(found.body).inside(text.node)
        if _is_property(found, node, function):
            return _property(name, found, reader, value)
        if value is None and not found.is_declaration:
            overloads = [callables.written(node, reader, "staticmethod" not in marks)]
            return Method(name, overloads, "", (kind, name))
    elif isinstance(value, (property, functools.cached_property)):
        getter = value.fget if isinstance(value, property) else value.func
        hint = callables.overloads(getter, None, kind, 1)[0].result
        return Attribute(name, hint, getattr(value, "fset", True) is not None, spelling.docstring(getter))
    elif isinstance(node, ast.AnnAssign) or not callable(function) or isinstance(function, type):
        variable = variable_of(name, direct, text.node if text else None)
        frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", issubclass(kind, tuple))
        is_static = value is not None and not hasattr(type(value), "__get__")
        return variable._replace(is_settable=variable.is_settable and not frozen, is_static=is_static)
    has_no_self = isinstance(value, staticmethod) or "staticmethod" in marks
    has_no_self |= not isinstance(node, FUNCTIONS) and not hasattr(value, "__get__")
    is_static = is_wrapped or has_no_self or "classmethod" in marks
    is_static |= isinstance(value, types.ClassMethodDescriptorType)
    about = spelling.docstring(function) if callable(function) else ""
    if not callable(function) and isinstance(node, FUNCTIONS):
        about = ast.get_docstring(node) or ""
    overloads = callables.overloads(function, found, kind, not has_no_self)
    return Method(name, overloads, about, (kind, name), is_static)


def _is_property(found: Definition, node: ast.FunctionDef | ast.AsyncFunctionDef, value: Any) -> bool:
    """A descriptor that is not callable may still give a method, which only the statement shows."""
    marks = decorators(node)
    if any(mark.endswith("property") for mark in marks):
        return True
    if value is None or callable(value):
        return False
    if inspect.isdatadescriptor(value) and not found.is_declaration:
        return True
    is_declared = found.is_declaration and marks <= _OF_METHODS and not inspect.isdatadescriptor(value)
    return not (is_declared or callables.written(node, Reader(found.body), 1).inputs)


def _property(name: str, found: Definition, reader: Reader, value: Any) -> Attribute:
    getter, *others = (one for one in found.nodes if isinstance(one, FUNCTIONS))
    setters = [callables.written(one, reader, 1) for one in others if "setter" in decorators(one)]
    return Attribute(
        name,
        callables.written(getter, reader, 1).result,
        bool(setters) or isinstance(value, functools.cached_property),
        ast.get_docstring(getter) or "",
        next((one.hint for setter in setters for one in setter.inputs), None),
    )


def variable_of(name: str, found: Any, around: ast.AST | None = None) -> Attribute:
    """A variable of a module or a class, with the hint that is written for it."""
    for node in found.nodes if isinstance(found, Definition) else ():
        if isinstance(node, ast.AnnAssign):
            is_final = last_name(node.annotation) == "Final"
            hint = Reader(found.body).inside(around or node).hint(node.annotation)
            return Attribute(name, None if is_final and hint.origin == UNKNOWN else hint, not is_final)
    return Attribute(name, None, is_settable=not name.isupper())


def _assigned(kind: type) -> dict[str, Hint | None]:
    """The attributes that methods assign. Without a hint, one has a type only if all assignments agree."""
    seen: dict[str, list[Hint | None]] = {}
    declared: dict[str, Hint] = {}
    for base, meanings in lineage(kind).items():
        if _is_machinery(base, kind) or (text := sources.text_of(base)) is None:
            continue
        for name, value in vars(base).items():
            if not hasattr(type(value), "__get__"):
                is_plain = type(value) in (*_SCALARS, type(None), base)
                seen.setdefault(name, []).append(Hint(type(value)) if is_plain else None)
        for name, hint, is_declared in _assignments_in(text):
            seen.setdefault(name, []).append(hint and replaced(hint, meanings))
            if hint and is_declared:
                declared.setdefault(name, replaced(hint, meanings))
    found = {}
    for name, hints in seen.items():
        kinds = {one and one.without_none() for one in hints} - {NONE}
        agree = len(kinds) == 1 and None not in kinds
        if not isinstance(inspect.getattr_static(kind, name, None), (type, enum.Enum)):
            found[name] = declared.get(name) or (either([one or ANY for one in hints]) if agree else None)
    return found


@functools.cache
def _assignments_in(text: sources.ClassText) -> list[tuple[str, Hint | None, bool]]:
    reader = Reader(text.body).inside(text.node)
    return [one for method in text.node.body for one in _assignments(method, reader)]


def _assignments(method: ast.stmt, reader: Reader) -> Iterator[tuple[str, Hint | None, bool]]:
    if not isinstance(method, FUNCTIONS):
        return
    nodes = list(ast.walk(method))
    stores = [one for one in nodes if isinstance(getattr(one, "ctx", None), ast.Store)]
    parents = {child: one for one in nodes for child in ast.iter_child_nodes(one)}

    def hints_of(value: ast.expr) -> list[Hint | None]:
        match value:
            case ast.IfExp(_, first, second):
                return hints_of(first) + hints_of(second)
            case ast.Constant(constant) if type(constant) in (*_SCALARS, type(None)):
                return [Hint(type(constant))]
            case ast.Name(name) if name not in map(ast.unparse, stores):
                inputs = callables.written(method, reader, 1).inputs
                return [one.hint for one in inputs if one.name == name and not one.is_variadic] or [None]
            case ast.Call(function) if isinstance(made := reader.hint(function).origin, type):
                is_standard = sources.top(made.__module__) in sys.stdlib_module_names
                return [Hint(made) if made in _SCALARS or not is_standard else None]
        return [None]

    for target in stores:
        if not isinstance(target, ast.Attribute) or ast.unparse(target.value) != "self":
            continue
        match parents[target]:
            case ast.AnnAssign(annotation=annotation) if not ast.unparse(annotation).endswith("Final"):
                yield target.attr, reader.hint(annotation), True
            case ast.Assign(value=value) | ast.AugAssign(op=ast.Add() | ast.Sub(), value=value):
                yield from ((target.attr, one, False) for one in hints_of(value))
            case _:
                yield target.attr, None, False


def constructor_of(kind: type) -> Method:
    """Its results are None."""
    overloads, identity, about = None, kind, ""
    for base, meanings in lineage(kind).items():
        text = None if _is_machinery(base, kind) else sources.text_of(base)
        names = [one for one in ("__init__", "__new__") if text and one in text.body.bound]
        if text and names:
            function = getattr(base, names[0])
            found = callables.overloads(function, text.body.find(names[0]), base, 1)
            overloads, identity = [one.replacing(meanings) for one in found], base
            about = spelling.docstring(function) if signatures.target(function)[0] else ""
        # In a stub, a compiled class may inherit what it has itself when it runs.
        is_made = not (text and text.body.source.is_stub) and {"__init__", "__new__"} & vars(base).keys()
        if names or (is_made and not is_protocol(base)) or records.is_record(base):
            break
    if issubclass(kind, enum.Enum):
        overloads = [Overload((Input("value", inspect.Parameter.POSITIONAL_ONLY, ANY),), None)]
    if overloads is None:
        made, known = callables.overloads(kind, None)[0], members_of(kind) if records.is_record(kind) else {}
        inputs = [
            one._replace(hint=getattr(known.get(one.name), "hint", None) or one.hint) for one in made.inputs
        ]
        overloads = [dataclasses.replace(made, inputs=tuple(inputs))]
    overloads = [dataclasses.replace(one, result=NONE) for one in overloads]
    return Method("__init__", overloads, about, (identity, "__init__"))
