"""Splits a module's source into statements, and says what running each at import can do."""

from __future__ import annotations

import ast
import builtins
import functools
import hashlib
from collections.abc import Iterator
from typing import Any, Final

from isthmus_bridge.base.limits import CODES_KEPT_MAX
from isthmus_bridge.tasks.cached import bytecode, mentions
from isthmus_bridge.tasks.cached.mentions import Chain

__all__ = ["BASE", "Source", "Statement", "parse"]

_FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef)
_DEFINITIONS: Final = (*_FUNCTIONS, ast.ClassDef)
_NEVER: Final = frozenset(
    {"__name__ == '__main__'", "'__main__' == __name__", "TYPE_CHECKING", "typing.TYPE_CHECKING"}
)
_OPERATIONS: Final = (ast.BinOp, ast.UnaryOp, ast.JoinedStr, ast.FormattedValue)
_DISPLAYS: Final = (ast.Tuple, ast.List, ast.Set, ast.Dict)
#: These only keep their arguments, but might use up an iterator.
_CONTAINERS: Final = frozenset({"dict", "list", "set", "frozenset", "tuple"})

Need = tuple[Chain, int]
"""What a statement calls, and how often in a row: `@retry(3)` calls twice."""
#: In the place of that number: a class inherits from it.
BASE: Final = 0
_UNKNOWN: Final[Need] = ((), 1)


class Statement:
    """One statement at the top level. An import has one for each name."""

    def __init__(self, node: ast.stmt, package: str) -> None:
        self.node = node
        self._package = package
        self.is_import = isinstance(node, (ast.Import, ast.ImportFrom))
        self.is_function = isinstance(node, _FUNCTIONS)
        self.is_definition = isinstance(node, _DEFINITIONS)
        self.docstrings: list[str] = []
        #: All variables in it, and the globals that it may set.
        self.names: set[str] = set()
        self.binds = set(_bound(node))
        for inner in ast.walk(node):
            if isinstance(inner, ast.Name):
                self.names.add(inner.id)
            elif isinstance(inner, ast.Global):
                self.binds.update(inner.names)
            elif isinstance(inner, _DEFINITIONS) and (text := ast.get_docstring(inner, False)) is not None:
                self.docstrings.append(text)
                inner.body = inner.body[1:] or [ast.copy_location(ast.Pass(), inner)]

    @functools.cached_property
    def digest(self) -> bytes:
        """Without comments, docstrings and layout."""
        # Not `ast.dump`, for which a long sum is too deep.
        fields = [
            (
                type(node).__name__,
                [_shallow(value) for name, value in ast.iter_fields(node) if name != "kind"],
            )
            for node in ast.walk(self.node)
        ]
        return hashlib.sha256(ascii(fields).encode()).digest()

    @functools.cached_property
    def code(self) -> bytecode.Code:
        """The compiler knows which variables are global."""
        return bytecode.read(compile(ast.Module([self.node], []), "<module>", "exec", dont_inherit=True))

    @functools.cached_property
    def imports(self) -> list[mentions.Alias]:
        """Also those in its functions."""
        return list(mentions.aliases(self.code, self._package))

    @property
    def maker(self) -> Chain:
        """`f` in `x = f(...)`."""
        value = getattr(self.node, "value", None)
        return _chain(value.func) if isinstance(value, ast.Call) else ()

    @property
    def harmless_calls(self) -> int:
        """How often in a row this function can be called while it only makes wrappers."""
        return _harmless_calls(self.node)

    @property
    def notices_subclasses(self) -> bool:
        """Whether inheriting from what it defines may run code of its own."""
        body = self.node.body if isinstance(self.node, ast.ClassDef) else None
        hooks = {"__init_subclass__", "__class_getitem__"}
        return body is None or any(not hooks.isdisjoint(_bound(one)) for one in body)


class Source:
    """The statements that an import runs."""

    def __init__(self, tree: ast.Module, package: str) -> None:
        self.docstring = ast.get_docstring(tree, False)
        self.statements = [Statement(node, package) for node in _flat(tree.body)]
        self.names = {name for one in self.statements for name in one.names}
        self.binding: dict[str, list[Statement]] = {}
        for one in self.statements:
            for name in one.binds:
                self.binding.setdefault(name, []).append(one)
        self._literals = {"__name__", "__file__"}
        for one in self.statements:
            if isinstance(one.node, (ast.Assign, ast.AnnAssign)) and self._is_literal(one.node.value):
                self._literals.update(name for name in one.binds if self.only(name))

    def only(self, name: str) -> Statement | None:
        """The statement that sets a global, if no other can."""
        found = self.binding.get(name, [])
        if not found or any(not one.is_import or one.binds != {name} for one in found[1:]):
            return None
        # `import a` and `import a.b` agree.
        if len(found) > 1 and len({one.imports[0].value if one.imports else None for one in found}) > 1:
            return None
        is_hidden = any(star.node.lineno >= found[0].node.lineno for star in self.binding.get("*", ()))
        return None if is_hidden else found[0]

    def is_movable(self, statement: Statement) -> bool:
        """Whether it means the same at any place, given that it has no effects."""
        node = statement.node
        if isinstance(node, _FUNCTIONS):
            is_fixed = (
                all(isinstance(one, ast.Constant) for one in _defaults(node)) and not node.decorator_list
            )
        else:
            is_fixed = statement.is_import or isinstance(getattr(node, "value", None), ast.Constant)
        is_alone = all(self.only(name) and not hasattr(builtins, name) for name in statement.binds)
        return is_fixed and is_alone and "*" not in self.binding

    def needs(self, node: Any) -> Iterator[Need]:
        """If all of these are harmless, running the node does nothing but to set its names."""
        parts: list[Any] = []
        if isinstance(node, _DEFINITIONS):
            for one in node.decorator_list:
                if isinstance(one, ast.Call):
                    yield _chain(one.func), 2
                    parts.append(one)
                else:
                    yield _chain(one), 1
        if isinstance(node, ast.ClassDef):
            yield from (
                (_chain(one.value if isinstance(one, ast.Subscript) else one), BASE) for one in node.bases
            )
            parts += [*node.keywords, *node.body]
        elif isinstance(node, (*_FUNCTIONS, ast.Lambda)):
            hints = [one.annotation for one in ast.walk(node.args) if isinstance(one, ast.arg)]
            parts += [*_defaults(node), *_calls([*hints, getattr(node, "returns", None)])]
        elif isinstance(node, ast.Assign) and all(_is_variable(one, node.value) for one in node.targets):
            parts = [node.value]
        elif isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            parts = [node.value, *_calls([node.annotation])]
        elif isinstance(node, ast.Call):
            chain = _chain(node.func)
            is_safe = _CONTAINERS.isdisjoint(chain) or all(map(self._is_literal, node.args))
            yield (chain, 1) if is_safe else _UNKNOWN
            parts = [*node.args, *(one.value for one in node.keywords)]
        elif isinstance(node, (ast.Expr, *_DISPLAYS)):
            parts = _operands(node)
        elif not (node is None or isinstance(node, ast.Pass) or _chain(node) or self._is_literal(node)):
            yield _UNKNOWN
        for part in parts:
            yield from self.needs(part)

    def _is_literal(self, node: Any) -> bool:
        """Operators of other values may be code of the user."""
        return node is not None and all(
            one.id in self._literals
            if isinstance(one, ast.Name)
            else isinstance(one, (ast.Constant, *_OPERATIONS, *_DISPLAYS))
            for one in ast.walk(node)
            if isinstance(one, (ast.expr, ast.stmt, ast.keyword))
        )


@functools.lru_cache(CODES_KEPT_MAX)
def parse(text: bytes, package: str) -> Source | None:
    """None if it is not valid Python."""
    try:
        return Source(ast.parse(text), package)
    except (SyntaxError, ValueError, RecursionError):
        return None


def _flat(body: list[ast.stmt]) -> Iterator[ast.stmt]:
    for node in body:
        if isinstance(node, ast.If) and ast.unparse(node.test) in _NEVER:
            yield from _flat(node.orelse)
        elif isinstance(node, ast.Import):
            yield from (ast.copy_location(ast.Import([one]), node) for one in node.names)
        elif isinstance(node, ast.ImportFrom):
            for one in node.names:
                yield ast.copy_location(ast.ImportFrom(node.module, [one], node.level), node)
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            yield node


def _bound(node: ast.AST) -> Iterator[str]:
    due = [node]
    while due:
        one = due.pop()
        if isinstance(one, _DEFINITIONS):
            yield one.name
        elif isinstance(one, ast.alias):
            yield one.asname or one.name.partition(".")[0]
        elif isinstance(one, ast.Name) and not isinstance(one.ctx, ast.Load):
            yield one.id
        else:
            due += ast.iter_child_nodes(one)


def _shallow(value: Any) -> Any:
    if isinstance(value, list):
        return list(map(_shallow, value))
    return () if isinstance(value, ast.AST) else value


def _chain(node: Any) -> Chain:
    """Empty unless the node is a name with attributes."""
    if isinstance(node, ast.Attribute) and (start := _chain(node.value)):
        return *start, node.attr
    return (node.id,) if isinstance(node, ast.Name) else ()


def _is_variable(target: ast.expr, value: ast.expr) -> bool:
    if isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
        return all(isinstance(one, ast.Name) for one in target.elts)
    return isinstance(target, ast.Name)


def _operands(node: ast.AST) -> list[ast.expr]:
    return [one for one in ast.iter_child_nodes(node) if isinstance(one, ast.expr)]


def _defaults(node: Any) -> list[ast.expr]:
    return [*node.args.defaults, *filter(None, node.args.kw_defaults)]


def _calls(hints: list[Any]) -> list[ast.Call]:
    return [one for hint in hints if hint for one in ast.walk(hint) if isinstance(one, ast.Call)]


def _harmless_calls(node: Any) -> int:
    if not isinstance(node, ast.FunctionDef) or node.decorator_list:
        return 0
    *inner, last = node.body
    if not (
        isinstance(last, ast.Return) and isinstance(last.value, ast.Name) and all(map(_is_wrapper, inner))
    ):
        return 0
    return 1 + _harmless_calls({vars(one)["name"]: one for one in inner}.get(last.value.id))


def _is_wrapper(node: ast.stmt) -> bool:
    return (
        isinstance(node, _FUNCTIONS)
        and not _calls(_defaults(node))
        and all(isinstance(one, ast.Call) for one in node.decorator_list)
        and all(
            _chain(one.func) in {("wraps",), ("functools", "wraps")} for one in _calls(node.decorator_list)
        )
    )
