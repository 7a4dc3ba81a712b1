"""Evaluates annotations that are text, with the names that a type checker would see."""

from __future__ import annotations

import ast
import builtins
import linecache
import sys
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from isthmus_bridge.values.hints.limits import CACHED_MAX


class Unresolved(type):
    """Stands for a name that was not found, so that the rest of its annotation can be evaluated."""

    def __getitem__(cls, _: object) -> Unresolved:
        return cls

    def __getattr__(cls, name: str) -> Unresolved:
        if name.startswith("_"):
            raise AttributeError(name)
        return Unresolved(f"{cls.__name__}.{name}", (), {})


class Absent:
    """Stands for a value that the process which reads the hints does not have."""

    def __init__(self, name: str) -> None:
        self.__name__ = name


class Scope(NamedTuple):
    """Where an annotation was written."""

    module: dict[str, Any]
    inner: Mapping[str, Any]
    """Type parameters and nested classes."""
    variables: Mapping[Any, Any]
    """The hints that type variables and "Self" stand for."""

    def evaluate(self, text: str) -> Any:
        """Raises what the expression raises."""
        return eval(f"({text}\n)", {}, _Names(self))


def globals_of(value: Any) -> dict[str, Any]:
    """The variables of the module that defines a function, a class or an alias."""
    found = getattr(value, "__globals__", None)
    if isinstance(found, dict):
        return found
    return getattr(sys.modules.get(getattr(value, "__module__", "")), "__dict__", {})


def scope_of(value: Any, variables: Mapping[Any, Any], owner: type | None = None) -> Scope:
    """The scope of a function, a class or an alias. `owner` is the class in whose body it is."""
    inner: dict[str, Any] = {}
    for holder in (owner, value):
        if isinstance(holder, type):
            inner[holder.__name__] = holder
            # Not all attributes: in `date: date = None`, the annotation does not mean the default.
            inner.update(
                (name, one)
                for name, one in vars(holder).items()
                if isinstance(one, type) or hasattr(type(one), "__args__") or type(one).__module__ == "typing"
            )
        if isinstance(parameters := getattr(holder, "__type_params__", ()), tuple):
            inner.update((one.__name__, one) for one in parameters)
    return Scope(globals_of(value), inner, variables)


class _Names(dict[str, Any]):
    def __init__(self, scope: Scope) -> None:
        super().__init__(scope.inner)
        self.module = scope.module

    def __missing__(self, name: str) -> Any:
        for names in (self.module, vars(builtins)):
            if name in names:
                return names[name]
        self[name] = Unresolved(name, (), {})
        for statement in _guarded(self.module):
            if (single := _defining(statement, name)) is not None:
                context = {key: self.module.get(key) for key in ("__name__", "__package__", "__spec__")}
                try:
                    exec(ast.unparse(single), context, self)
                except Exception:
                    continue
        return self[name]


_parsed: dict[tuple[str, int], list[ast.stmt]] = {}


def _guarded(module: dict[str, Any]) -> list[ast.stmt]:
    """The statements under `if TYPE_CHECKING`."""
    path = module.get("__file__") or _file_of_functions(module)
    source = "".join(linecache.getlines(path, module))
    if "TYPE_CHECKING" not in source:
        return []
    key = (path, hash(source))
    found = _parsed.get(key)
    if found is None:
        if len(_parsed) >= CACHED_MAX:
            _parsed.clear()
        found = _parsed[key] = [
            statement
            for node in ast.parse(source).body
            if isinstance(node, ast.If) and ast.unparse(node.test).rpartition(".")[2] == "TYPE_CHECKING"
            for statement in _flattened(node.body)
        ]
    return found


def _file_of_functions(module: dict[str, Any]) -> str:
    """The name under which tracebacks find the source of a module that has no file."""
    for value in list(module.values()):
        for member in vars(value).values() if isinstance(value, type) else (value,):
            if getattr(member, "__globals__", None) is module and member.__code__.co_filename != "<string>":
                return str(member.__code__.co_filename)
    return ""


def _flattened(statements: list[ast.stmt]) -> Iterator[ast.stmt]:
    for statement in statements:
        if isinstance(statement, (ast.If, ast.Try)):
            yield from _flattened([*statement.body, *statement.orelse])
        else:
            yield statement


def _defining(statement: ast.stmt, name: str) -> ast.stmt | None:
    """The part of a statement that defines this name. Other imports may be slow, or fail."""
    if isinstance(statement, (ast.Import, ast.ImportFrom)):
        names = [one for one in statement.names if (one.asname or one.name.partition(".")[0]) == name]
        if not names:
            return None
        if isinstance(statement, ast.Import):
            return ast.Import(names)
        return ast.ImportFrom(statement.module, names, statement.level)
    if isinstance(statement, (ast.Assign, ast.AnnAssign)):
        target = statement.targets[0] if isinstance(statement, ast.Assign) else statement.target
        return statement if ast.unparse(target) == name else None
    return None
