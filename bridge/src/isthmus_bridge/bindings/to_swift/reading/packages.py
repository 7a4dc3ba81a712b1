"""Chooses the public members of a module and of its submodules."""

from __future__ import annotations

import ast
import functools
import importlib
import pkgutil
import sys
import typing
from types import ModuleType
from typing import Any, Final

from isthmus_bridge.bindings.to_swift import spelling
from isthmus_bridge.bindings.to_swift.reading import callables, members, sources
from isthmus_bridge.bindings.to_swift.reading.members import Attribute, Method
from isthmus_bridge.bindings.to_swift.reading.sources import FUNCTIONS, Definition
from isthmus_bridge.values.hints import signatures
from isthmus_bridge.values.hints.forms import Hint

#: These are no part of an interface, and importing them may run a program.
_NOT_IMPORTED: Final = spelling.words(
    "benchmarks conftest examples main migrations scripts setup test tests vendor vendored"
)


def is_program(name: str) -> bool:
    """Whether a module of this name is left out unless it is asked for."""
    return name in _NOT_IMPORTED or name.startswith("test_")


class Namespace:
    """What one module offers. Hints are read on request, when all classes have been matched with stubs."""

    def __init__(self, path: str, module: ModuleType, left_out: list[str]) -> None:
        self.path, self.module, self.source = path, module, sources.source_of(path)
        self.classes: dict[str, type] = {}
        self._others: dict[str, Any] = {}
        listed = getattr(module, "__all__", None)
        declared = self.source.body.bound if self.source.is_stub or "__getattr__" in vars(module) else ()
        # Sorted, because `__all__` may come from a set.
        for name in dict.fromkeys([*vars(module), *declared]) if listed is None else sorted(listed):
            try:
                if listed is not None or (name.isidentifier() and name[0] != "_" and self._is_public(name)):
                    self._add(name, getattr(module, name))
            except Exception as error:
                left_out.append(f"{path}.{name}: looking at it raises {type(error).__name__}")
        self.children = {
            name: child
            for name, inner in self._submodules(left_out).items()
            if not (child := Namespace(f"{path}.{name}", inner, left_out)).is_empty
        }

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to bind."""
        return not (self.classes or self._others or self.children)

    def walk(self) -> list[Namespace]:
        """This one and all below it, the outer ones first."""
        found = [self]
        for one in found:
            found.extend(one.children.values())
        return found

    def _is_public(self, name: str) -> bool:
        body = self.source.body
        if name == "TYPE_CHECKING" or not hasattr(self.module, name):
            return False
        value, nodes = getattr(self.module, name), body.bound.get(name, ())
        if body.reexports(name) or any(isinstance(one, (*FUNCTIONS, ast.ClassDef)) for one in nodes):
            return True
        if not callable(value):
            found = body.find(name)
            return isinstance(found, Definition) and (found.body is body or hasattr(self.module, "__path__"))
        home = str(getattr(signatures.target(value)[0] or value, "__module__", ""))
        is_gathered = hasattr(self.module, "__path__") or not nodes
        return (
            f"{home}.".startswith(f"{self.module.__name__}.")
            or (is_gathered and sources.top(home) == sources.top(self.path))
            or (is_gathered and isinstance(body.find(name), Definition))
        )

    def _add(self, name: str, value: Any) -> None:
        if typing.get_origin(value) is not None or isinstance(value, ModuleType):
            return
        if isinstance(value, type):
            self._add_class(name, value, callables.followed(self.source.body.find(name)))
        elif type(value).__module__ not in ("typing", "typing_extensions"):
            self._others[name] = value

    def _add_class(self, name: str, kind: type, found: Any) -> None:
        self.classes[name] = kind
        if isinstance(found, Definition) and isinstance(node := found.nodes[0], ast.ClassDef):
            sources.class_of(found, node, kind if found.body.source.is_stub else None)
        for inner, value in vars(kind).items():
            if isinstance(value, type) and value.__qualname__ == f"{kind.__qualname__}.{inner.lstrip('_')}":
                self._add_class(f"{name}.{inner}", value, None)

    def _submodules(self, left_out: list[str]) -> dict[str, ModuleType]:
        names = {one.name for one in pkgutil.iter_modules(getattr(self.module, "__path__", []))}
        loaded = {name for name in vars(self.module) if f"{self.path}.{name}" in sys.modules}
        found = {}
        for name in sorted(names | loaded):
            path = f"{self.path}.{name}"
            if name[0] == "_" or not name.isidentifier():
                continue
            if name not in loaded and is_program(name):
                left_out.append(f"{path}: it is imported only if the command names it")
                continue
            try:
                inner = importlib.import_module(path)
            except (Exception, SystemExit) as error:
                left_out.append(f"{path}: importing it raises {type(error).__name__}")
                continue
            # Beside stubs, the modules without hints are implementations, often one for each processor.
            if self.source.is_stub and not _has_hints(sources.source_of(path)):
                left_out.append(f"{path}: the stubs of its package do not have it")
            elif name in names or inner.__name__ in (path, name):
                found[name] = inner
        return found

    @functools.cached_property
    def members(self) -> dict[str, Method | Attribute]:
        """The functions and variables."""
        return {name: self._member(name, value) for name, value in self._others.items()}

    def _member(self, name: str, value: Any) -> Method | Attribute:
        found = self.source.body.find(name)
        if callable(value):
            about = spelling.docstring(signatures.target(value)[0] or value)
            return Method(name, callables.overloads(value, found), about, id(value))
        variable, kind = members.variable_of(name, found), type(value)
        if not isinstance(found, Definition) or found.body is not self.source.body:
            # An assignment would not reach the module from which it was imported.
            variable = variable._replace(is_settable=False)
        is_plain = kind in (bool, int, float, str, bytes) or sources.top(kind.__module__) == sources.top(
            self.path
        )
        return variable._replace(hint=Hint(kind)) if variable.hint is None and is_plain else variable


def _has_hints(source: sources.Source) -> bool:
    nodes = (inner for group in source.body.bound.values() for one in group for inner in ast.walk(one))
    is_package = hasattr(source.module, "__path__")
    return source.is_stub or is_package or any(getattr(one, "returns", None) for one in nodes)
