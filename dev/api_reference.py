"""A griffe extension for `make docs`: adds what static analysis misses in the Python packages."""

from __future__ import annotations

import ast
from itertools import takewhile
from typing import Any

import griffe

#: As `docstring_options` in mkdocs.yml. Docstrings describe keywords that a signature has as `**options`.
PARSING = {"warn_unknown_params": False, "warn_missing_types": False}

#: Members that have no underscore only because other modules of the package use them.
INTERNAL = {
    "Command": ["never_chunked", "settings"],
    "Dependency": ["sequence_in"],
    "Entry": ["sequence"],
    "Future": ["sequence", "sequence_in"],
    "Graph": ["stored"],
    "Message": ["settler"],
    "PickledByName": ["captured"],
    "TaskFunction": ["captured", "decorated", "importable", "merged_options", "reduce_by_value"],
}


class Reference(griffe.Extension):
    """Reads `#:` comments, resolves assigned methods, and folds async forms into their blocking forms."""

    def on_class_members(self, *, node: Any, cls: griffe.Class, **_: Any) -> None:
        """Add the attributes that are declared outside `__init__`, such as `Client.address`."""
        for item in ast.walk(node):
            if isinstance(item, ast.AnnAssign) and isinstance(item.target, ast.Attribute):
                name, annotation = item.target.attr, ast.unparse(item.annotation)
                if name not in cls.members:
                    cls.set_member(name, griffe.Attribute(name, annotation=annotation, lineno=item.lineno))
        for name in INTERNAL.get(cls.name, []):
            cls.members.pop(name, None)

    def on_package(self, *, pkg: griffe.Module, **_: Any) -> None:
        """Runs when all modules are loaded, so that names in other modules can be resolved."""
        scopes = _scopes(pkg)
        for scope in scopes:
            for member in list(scope.members.values()):
                if isinstance(member, griffe.Attribute) and member.docstring is None:
                    _read_comment(member)
                    if scope.is_class:
                        _resolve_method(scope, member)
        for scope in scopes:
            if scope.is_class or scope is pkg:
                _fold_async_forms(scope)


def _scopes(scope: griffe.Object) -> list[griffe.Object]:
    inner = [one for one in scope.members.values() if isinstance(one, (griffe.Module, griffe.Class))]
    return [scope, *(found for one in inner for found in _scopes(one))]


def _describe(member: griffe.Object, text: str) -> None:
    member.docstring = griffe.Docstring(text, parent=member, parser="google", parser_options=PARSING)


def _read_comment(attribute: griffe.Attribute) -> None:
    above = map(str.strip, reversed(attribute.module.lines[: (attribute.lineno or 1) - 1]))
    if comment := list(takewhile(lambda line: line.startswith("#: "), above)):
        _describe(attribute, " ".join(line.removeprefix("#: ") for line in reversed(comment)))


def _resolve_method(cls: griffe.Object, attribute: griffe.Attribute) -> None:
    """Replace an assignment such as `queue = _services.queue` by the function that it names."""
    value = attribute.value
    is_name = isinstance(value, (griffe.ExprName, griffe.ExprAttribute))
    if not is_name or "class-attribute" not in attribute.labels:
        return
    try:
        function = cls.modules_collection.get_member(value.canonical_path)
    except (KeyError, griffe.AliasResolutionError):
        return
    if isinstance(function, griffe.Function) and function.docstring:
        method = griffe.Function(
            attribute.name, parameters=function.parameters, returns=function.returns, lineno=attribute.lineno
        )
        cls.set_member(method.name, method)
        is_synonym = function.parent is cls
        _describe(method, f"The same as `{function.name}`." if is_synonym else function.docstring.value)


def _fold_async_forms(scope: griffe.Object) -> None:
    for name in [name for name in scope.members if name.endswith("_async")]:
        blocking = scope.members.get(name.removesuffix("_async"))
        if blocking is not None and blocking.docstring:
            blocking.docstring.value += f"\n\nAsync form: `{name}`."
            del scope.members[name]
