"""Finds the defaults that are constants in the source.

Only those are copied into Swift. `os.cpu_count()` has another value on a worker, and `os.environ["TOKEN"]`
has no place in a generated file.
"""

from __future__ import annotations

import ast
import enum
import functools
import linecache
from collections.abc import Iterator
from typing import Any

from isthmus_bridge.values.hints.scopes import globals_of


def written(holder: Any, name: str) -> ast.expr | None:
    """The expression of the default of a function's parameter or a class's field."""
    for one in holder.__mro__ if isinstance(holder, type) else (holder,):
        found = _index(globals_of(one).get("__file__") or "")
        if (key := f"{getattr(one, '__qualname__', '')}.{name}") in found:
            return found[key]
    return None


def is_constant(node: ast.expr | None, value: Any) -> bool:
    """Whether the expression has this value wherever it runs."""
    if node is None:
        return False
    if isinstance(value, enum.Enum):
        return ast.unparse(node).split(".")[-2:] == [type(value).__name__, value.name]
    if (
        type(value) in (list, dict, set, frozenset, tuple)
        and ast.unparse(node) == f"{type(value).__name__}()"
    ):
        return not value
    try:
        constant = ast.literal_eval(node)
    except (ValueError, TypeError):
        return False
    return type(constant) is type(value) and constant == value


@functools.cache
def _tree(path: str) -> ast.Module:
    return ast.parse("".join(linecache.getlines(path)) if path.endswith(".py") else "")


@functools.cache
def _index(path: str) -> dict[str, ast.expr]:
    return dict(_defaults(_tree(path), ""))


def _defaults(parent: ast.Module | ast.ClassDef, prefix: str) -> Iterator[tuple[str, ast.expr]]:
    """Leaves out what is under an `if`, which may go the other way on a worker."""
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from _defaults(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.AnnAssign) and node.value is not None:
            yield prefix + ast.unparse(node.target), _of_field(node.value)
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            names = reversed([*node.args.posonlyargs, *node.args.args, *node.args.kwonlyargs])
            values = reversed([*node.args.defaults, *node.args.kw_defaults])
            for name, value in zip(names, values, strict=False):
                if value is not None:
                    yield f"{prefix}{node.name}.{name.arg}", value


def _of_field(node: ast.expr) -> ast.expr:
    if not isinstance(node, ast.Call) or ast.unparse(node.func).rpartition(".")[2] not in ("field", "Field"):
        return node
    for keyword in node.keywords:
        if keyword.arg == "default":
            return keyword.value
        if keyword.arg in ("default_factory", "factory"):
            return ast.Call(keyword.value, [], [])
    return node.args[0] if node.args else node
