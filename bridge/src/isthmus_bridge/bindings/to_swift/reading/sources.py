"""Finds the statements that define a name, in the stub of a module or else in its source.

This uses `ast` alone, because it runs in the user's environment, which has none of our dependencies.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import importlib
import importlib.util
import linecache
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple

FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef)

#: The most common names of a module that only type checkers have.
_TYPESHED: Final = """
from os import PathLike
from typing import Any, Collection, Mapping, Protocol
Incomplete = Unused = Any
MaybeNone = None
StrPath = StrOrBytesPath = str | PathLike
Viewable = Collection
ReadableBuffer = bytes
SupportsKeysAndGetItem = SupportsItems = Mapping
class SupportsRead(Protocol):
    def read(self, *size): ...
class SupportsWrite(Protocol):
    def write(self, data, /): ...
"""


class Definition(NamedTuple):
    """The statements of one name: several for overloads, and for a property with a setter."""

    body: Body
    name: str
    nodes: tuple[ast.stmt, ...]

    @property
    def is_declaration(self) -> bool:
        """Whether it never runs, but tells type checkers about what does."""
        return self.body.source.is_stub or self.nodes[0] in _only_checked


class Outside(NamedTuple):
    """A name in a module whose text is not read. Without a name, this is a module of any kind."""

    module: str
    name: str = ""


class Body:
    """The top level of a module or of a class."""

    def __init__(self, source: Source, statements: list[ast.stmt], path: tuple[str, ...] = ()) -> None:
        self.source, self.path = source, path
        self.bound: dict[str, list[ast.stmt]] = {}
        for statement in _flattened(statements):
            for name in _names(statement):
                self.bound.setdefault(name, []).append(statement)

    def find(self, name: str, seen: frozenset[tuple[Body, str]] = frozenset()) -> Definition | Outside | None:
        """Follows imports."""
        if (self, name) in seen:
            return None
        seen |= {(self, name)}
        for node in self.bound.get(name) or self.bound.get("*", []):
            if not isinstance(node, (ast.Import, ast.ImportFrom)):
                nodes = [one for one in self.bound[name] if not isinstance(one, (ast.Import, ast.ImportFrom))]
                return Definition(self, name, tuple(nodes))
            alias = next(one for one in node.names if _bound_name(one) in (name, "*"))
            if isinstance(node, ast.Import):
                return Outside(alias.name if alias.asname else name)
            with contextlib.suppress(ImportError):
                home = importlib.util.resolve_name(
                    "." * node.level + (node.module or ""), self.source.package
                )
                if found := self.source.find_in(home, name if alias.name == "*" else alias.name, seen):
                    return found
        return None

    def reexports(self, name: str) -> bool:
        """Whether it has `import name as name`."""
        imports = [one for one in self.bound.get(name, ()) if isinstance(one, ast.ImportFrom)]
        return any(alias.name == alias.asname == name for one in imports for alias in one.names)


class Source:
    """The text of a module."""

    def __init__(self, name: str) -> None:
        self.name, self.module = name, imported(name)
        self.problem = ""
        file = _stub_of(name)
        self.is_stub = file is not None or name == "_typeshed"
        path = str(file or getattr(self.module, "__file__", None) or _file_of(name))
        is_package = hasattr(self.module, "__path__") or Path(path).stem == "__init__"
        self.package = name if is_package else name.rpartition(".")[0]
        try:
            text = "".join(linecache.getlines(path)) if path.endswith((".py", ".pyi")) else ""
            statements = ast.parse(_TYPESHED if name == "_typeshed" else text).body
        except SyntaxError as error:
            statements, self.is_stub = [], False
            self.problem = f"{name}: this Python cannot read line {error.lineno} of {Path(path).name}"
        self.body = Body(self, statements)

    def find_in(
        self, module: str, name: str, seen: frozenset[tuple[Body, str]] = frozenset()
    ) -> Definition | Outside | None:
        """What `from module import name` means here."""
        if module in ("typing", "typing_extensions"):
            return Outside(module, name)
        module = "wsgiref.types" if module == "_typeshed.wsgi" else module
        is_read = module in ("_typeshed", "wsgiref.types") or top(module) == top(self.name)
        if is_read and (found := source_of(module).body.find(name, seen)):
            return found
        with contextlib.suppress(Exception):
            value = getattr(imported(module), name)
            return Outside(value.__name__) if isinstance(value, ModuleType) else Outside(module, name)
        inner = f"{module}.{name}"
        return Outside(inner) if imported(inner) or _stub_of(inner) else None


sources: dict[str, Source] = {}
_only_checked: set[ast.stmt] = set()


def source_of(name: str) -> Source:
    """Each is read once."""
    return sources.get(name) or sources.setdefault(name, Source(name))


def top(module: Any) -> str:
    """The package of a module. `_json` belongs to `json`."""
    return str(module).partition(".")[0].lstrip("_")


@functools.cache
def imported(name: str) -> ModuleType | None:
    """None if that fails: a hint may name a module that is optional, or that is only a stub."""
    try:
        return importlib.import_module(name)
    except (Exception, SystemExit):
        return None


def _file_of(name: str) -> str:
    """A module of aliases may be meant for type checkers alone, and fail when it runs."""
    try:
        return getattr(importlib.util.find_spec(name), "origin", None) or ""
    except Exception:
        return ""


def _stub_of(name: str) -> Path | None:
    """In the order of PEP 561: a package of stubs comes first."""
    first, *rest = name.split(".")
    root = sys.modules.get(first)
    folders = [Path(one, f"{first}-stubs") for one in sys.path]
    folders += map(Path, getattr(root, "__path__", ()))
    if file := getattr(root, "__file__", None):
        folders += [] if hasattr(root, "__path__") else [Path(file).with_name(first)]
    places = [folder.joinpath(*rest) for folder in folders]
    files = (one for place in places for one in (place / "__init__.pyi", Path(f"{place}.pyi")))
    return next(filter(Path.is_file, files), None)


def _flattened(statements: list[ast.stmt]) -> Iterator[ast.stmt]:
    for one in statements:
        if isinstance(one, ast.If):
            holds = _holds(one.test)
            taken = list(_flattened(one.body * (holds is not False) + one.orelse * (holds is not True)))
            if holds is not None and "TYPE_CHECKING" in ast.unparse(one.test):
                _only_checked.update(taken)
            yield from taken
        elif isinstance(one, ast.Try):
            handlers = [inner for handler in one.handlers for inner in handler.body]
            yield from _flattened([*one.body, *one.orelse, *handlers])
        elif isinstance(one, ast.With):
            yield from _flattened(one.body)
        else:
            yield one


def _holds(test: ast.expr) -> bool | None:
    """None unless it is a condition that type checkers know."""
    text = ast.unparse(test)
    if text.removeprefix("not ").rpartition(".")[2] == "TYPE_CHECKING":
        return not text.startswith("not ")
    if text.startswith(("sys.version_info", "sys.platform")):
        with contextlib.suppress(Exception):
            return bool(eval(text, {"sys": sys, "__builtins__": {}}))
    return None


def _bound_name(alias: ast.alias) -> str:
    return alias.asname or alias.name.partition(".")[0]


def _names(node: ast.stmt) -> list[str]:
    if isinstance(node, (ast.Import, ast.ImportFrom)):
        return list(map(_bound_name, node.names))
    if isinstance(node, (*FUNCTIONS, ast.ClassDef)):
        return [node.name]
    if isinstance(node, ast.Assign):
        return [one.id for one in node.targets if isinstance(one, ast.Name)]
    # The second is the statement `type` of Python 3.12.
    target = node.target if isinstance(node, ast.AnnAssign) else getattr(node, "name", None)
    return [target.id] if isinstance(target, ast.Name) else []


def last_name(node: ast.expr | None) -> str:
    """`overload` for `typing.overload`, and `Final` for `Final[int]`."""
    if isinstance(node, (ast.Call, ast.Subscript)):
        return last_name(node.func if isinstance(node, ast.Call) else node.value)
    return str(getattr(node, "attr", None) or getattr(node, "id", ""))


def decorators(node: ast.AST) -> set[str]:
    """Their last names."""
    return set(map(last_name, getattr(node, "decorator_list", ())))


class ClassText(NamedTuple):
    """The statement of a class."""

    node: ast.ClassDef
    body: Body


class OnlyDeclared:
    """The base of the stand-ins for classes that only a type checker sees."""


_classes: dict[ast.ClassDef, type] = {}
_texts: dict[type, ClassText] = {}


def class_of(found: Definition, node: ast.ClassDef, running: Any = None) -> type:
    """The class that a statement describes. A stub may have it in another module than the running code."""
    if node not in _classes:
        source, path = found.body.source, (*found.body.path, node.name)
        with contextlib.suppress(Exception):
            running = functools.reduce(getattr, path, source.module) if running is None else running
        if not isinstance(running, type) or running is object:
            running = type(node.name, (OnlyDeclared,), {"__module__": source.name})
        _classes[node] = running
        if source.is_stub or running not in _texts:
            _texts[running] = ClassText(node, Body(source, node.body, path))
    return _classes[node]


def text_of(kind: type) -> ClassText | None:
    """None if the class has neither a stub nor a source."""
    if kind not in _texts and (found := definition_of(kind)):
        for node in found.nodes:
            if isinstance(node, ast.ClassDef):
                class_of(found, node)
    return _texts.get(kind)


def definition_of(value: Any) -> Definition | None:
    """That of a class or a function, by its own names."""
    module, path = getattr(value, "__module__", None), getattr(value, "__qualname__", None)
    if not isinstance(module, str) or not isinstance(path, str):
        return None
    first, *rest = path.split(".")
    found = source_of(module).body.find(first)
    for name in rest:
        found = member_of(found, name) if isinstance(found, Definition) else None
    return found if isinstance(found, Definition) else None


def member_of(found: Definition, name: str) -> Definition | Outside | None:
    """A name in the body of a class."""
    node = found.nodes[0]
    return _texts[class_of(found, node)].body.find(name) if isinstance(node, ast.ClassDef) else None
