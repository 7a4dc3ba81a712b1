"""Reads annotations from the text of a module, each name in the module that has written it.

The running objects would not do. A stub has none, and an imported alias has lost its name and the module in
which its quoted parts make sense.
"""

from __future__ import annotations

import ast
import builtins
import dataclasses
import functools
import os
import typing
from collections import abc
from typing import Any, Final

from isthmus_bridge.bindings.to_swift import mappings
from isthmus_bridge.bindings.to_swift.reading import sources
from isthmus_bridge.bindings.to_swift.reading.sources import Body, Definition, Outside, last_name
from isthmus_bridge.values.hints import forms
from isthmus_bridge.values.hints.forms import (
    ANY,
    FIXED,
    LITERAL,
    NONE,
    UNION,
    UNKNOWN,
    UNPACKED,
    Hint,
    Recursion,
)
from isthmus_bridge.values.hints.scopes import Scope

_TRANSPARENT: Final = {"Annotated", "ClassVar", "Final", "Required", "NotRequired", "ReadOnly", "InitVar"}
_SIMPLER: Final = {
    **dict.fromkeys(("NoReturn", "Never"), NONE),
    **dict.fromkeys(("TypeGuard", "TypeIs"), Hint(bool)),
    "LiteralString": Hint(str),
    "Buffer": Hint(bytes),
}


@dataclasses.dataclass(frozen=True)
class Variable:
    """The origin of a type variable."""

    __name__: str
    bound: Hint = ANY


SELF: Final = Variable("Self")
ELLIPSIS: Final = Hint(UNKNOWN, ("...", "as written"))
"""In a running `Callable`, the bridge reads any list of parameters as `...`, which is not this."""

_read: dict[tuple[Reader, ast.expr], Hint] = {}
aliases: dict[Hint, str] = {}
"""What the package calls its unions and literals."""


def within(hint: Hint | None) -> abc.Iterator[Hint]:
    """A hint and all that it contains."""
    if isinstance(hint, Hint):
        yield hint
        for one in hint.args:
            yield from within(one)


def variables_in(*hints: Hint | None) -> list[Variable]:
    """In the order of their first use."""
    origins = (one.origin for hint in hints for one in within(hint))
    return list(dict.fromkeys(one for one in origins if isinstance(one, Variable)))


def replaced(hint: Hint, meanings: abc.Mapping[Any, Hint]) -> Hint:
    """With other hints in place of these origins."""
    if hint.origin in meanings:
        return meanings[hint.origin]
    args = [replaced(one, meanings) if isinstance(one, Hint) else one for one in hint.args]
    return either(args) if hint.origin == UNION else Hint(hint.origin, tuple(args))


def either(members: list[Hint]) -> Hint:
    """A union, which is `Any` if a member is."""
    joined = forms.union(members)
    if joined.origin == UNION and ANY in joined.args:
        return forms.union([ANY, NONE]) if joined.is_optional else ANY
    return joined


def unknown(text: str) -> Hint:
    """A hint that was not understood."""
    return Hint(UNKNOWN, (text,))


@dataclasses.dataclass(frozen=True)
class Reader:
    """Reads the annotations in one body. That of a `Callable` has the tuple of parameters and the result."""

    body: Body
    parameters: tuple[Any, ...] = ()
    """The nodes of the type parameters of Python 3.12."""
    around: tuple[Definition, ...] = ()

    def inside(self, node: ast.AST) -> Reader:
        """For a class, a function or an alias."""
        return dataclasses.replace(self, parameters=(*getattr(node, "type_params", ()), *self.parameters))

    def hint(self, node: ast.expr) -> Hint:
        """Never raises: what cannot be understood is `UNKNOWN`."""
        if (self, node) not in _read:
            try:
                _read[self, node] = self._hint(node)
            except Exception:
                _read[self, node] = unknown(ast.unparse(node))
        return _read[self, node]

    def _hint(self, node: ast.expr) -> Hint:
        match node:
            case ast.Constant(None):
                return NONE
            case ast.Constant(builtins.Ellipsis):
                return ELLIPSIS
            case ast.Constant(str(text)):
                return self.hint(ast.parse(f"({text}\n)", mode="eval").body)
            case ast.BinOp(left, ast.BitOr(), right):
                return either([self.hint(left), self.hint(right)])
            case ast.List(elements):
                return Hint(FIXED, tuple(map(self.hint, elements)))
            case ast.Starred(inner):
                return Hint(UNPACKED, (self.hint(inner),))
            case ast.Subscript(name, inner):
                return self._applied(name, inner.elts if isinstance(inner, ast.Tuple) else [inner])
            case ast.Name(name) if own := [one for one in self.parameters if one.name == name]:
                bound = own[0].bound
                return self._variable(name, getattr(bound, "elts", [bound] if bound else []))
        return self._applied(node, [])

    def find(self, node: ast.expr) -> Definition | Outside | None:
        """What a name with or without dots refers to."""
        source = self.body.source
        if isinstance(node, ast.Name):
            # In `date: date = None` or `def list(self) -> list`, the annotation does not mean the member.
            own = self.body.find(node.id) if self.body.path else None
            if isinstance(own, Definition) and own not in self.around and _may_be_type(own):
                return own
            fallback = Outside("builtins" if hasattr(builtins, node.id) else source.name, node.id)
            is_builtin = fallback.module == "builtins" and node.id not in source.body.bound
            return fallback if is_builtin else source.body.find(node.id) or fallback
        if not isinstance(node, ast.Attribute) or (outer := self.find(node.value)) is None:
            return None
        if isinstance(outer, Definition):
            return sources.member_of(outer, node.attr)
        if outer.name:
            return Outside(outer.module, f"{outer.name}.{node.attr}")
        return source.find_in(outer.module, node.attr)

    def _applied(self, node: ast.expr, written: list[ast.expr]) -> Hint:
        found = self.find(node)
        if found is None:
            return unknown(ast.unparse(node))
        if isinstance(found, Definition):
            return self._defined(found, written)
        is_typing = found.module in ("typing", "typing_extensions", "dataclasses")
        name = found.name * is_typing
        if name == "Literal":
            return either(list(map(self._choice, written)))
        if name in _TRANSPARENT:
            return self.hint(written[0])
        if name in _SIMPLER or name == "Self":
            return _SIMPLER.get(name, Hint(SELF))
        args = tuple(map(self.hint, written))
        if name in ("Union", "Optional"):
            return either([*args, *[NONE] * (name == "Optional")])
        if name == "Unpack":
            return Hint(UNPACKED, args)
        module = typing if hasattr(typing, name) else sources.imported(found.module)
        return _running(functools.reduce(getattr, found.name.split("."), module), args, vars(module))

    def _choice(self, node: ast.expr) -> Hint:
        if isinstance(node, ast.Attribute) and mappings.is_choice(owner := self.hint(node.value)):
            value = owner.origin[node.attr]
        elif isinstance(node, (ast.Constant, ast.UnaryOp)):
            value = ast.literal_eval(node)
        else:
            return self.hint(node)
        return NONE if value is None else Hint(LITERAL, ((type(value), value),))

    def _variable(self, name: str, bounds: list[ast.expr]) -> Hint:
        bound = either(list(map(self.hint, bounds))) if bounds else ANY
        return Hint(Variable(name, replaced(bound, dict.fromkeys(variables_in(bound), ANY))))

    def _defined(self, found: Definition, written: list[ast.expr]) -> Hint:
        node, args = found.nodes[0], tuple(map(self.hint, written))
        if isinstance(node, ast.ClassDef):
            return Hint(sources.class_of(found, node), args)
        if found in self.around:
            return Hint(_recursion(found))
        reader = Reader(found.body, around=(*self.around, found)).inside(node)
        value: Any = getattr(node, "value", None)
        if last_name(value) == "TypeVar":
            bounds = [one.value for one in value.keywords if one.arg == "bound"]
            return reader._variable(found.name, bounds or value.args[1:])
        if last_name(value) in ("NewType", "TypeAliasType"):
            value = value.args[1]
        if value is None or isinstance(value, ast.Call):
            names = vars(found.body.source.module)
            return _running(names[found.name], args, names)
        hint = reader.hint(value)
        if not (free := variables_in(hint)) and args and not hint.args:
            return _running(hint.origin, args, {})
        order = variables_in(*(reader.hint(ast.Name(one.name)) for one in reader.parameters)) or free
        hint = replaced(hint, dict.fromkeys(free, ANY) | dict(zip(order, args, strict=False)))
        parts = [one for one in within(hint) if one.origin != UNION]
        if Hint(_recursion(found)) in parts and any(map(mappings.obstacle, parts)):
            # Only an alias for plain data, such as JSON, can end in `DynamicValue`.
            hint = replaced(hint, {_recursion(found): unknown(found.name)})
        if hint.without_none().origin in (LITERAL, UNION):
            aliases.setdefault(hint.without_none(), found.name)
        return hint


def _may_be_type(found: Definition) -> bool:
    node = found.nodes[0]
    return isinstance(node, ast.ClassDef) or (
        found.name.lstrip("_")[:1].isupper()
        and isinstance(getattr(node, "value", None), (ast.Subscript, ast.BinOp, ast.Name, ast.Call))
    )


@functools.cache
def _recursion(found: Definition) -> Recursion:
    return Recursion(found.name)


def _running(value: Any, args: tuple[Hint, ...], names: dict[str, Any]) -> Hint:
    if isinstance(value, typing.TypeVar):
        bounds = value.__constraints__ or (value.__bound__ or object,)
        return Hint(Variable(value.__name__, either([_running(one, (), names) for one in bounds])))
    variables = dict(zip(getattr(value, "__parameters__", ()), args, strict=False)) if args else {}
    hint = forms.resolve(value, Scope(names, {}, variables))
    if hint.args or not args or hint.origin is os.PathLike:
        return hint
    if hint.origin is not tuple:
        return Hint(hint.origin, args)
    if any(one.origin == UNPACKED for one in args):
        return Hint(tuple, (unknown("a tuple of varying length"),))
    return Hint(tuple, args[:1]) if args[-1] == ELLIPSIS else Hint(FIXED, args)
