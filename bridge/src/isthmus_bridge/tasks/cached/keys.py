"""Hashes a function with the values that it captures and the user's code that it reaches.

A function, class or module of the user is written as a number where it is used, and its definition follows
later, once. So the effort stays linear however they refer to each other.
"""

from __future__ import annotations

import functools
import importlib
import importlib.util
import sys
import types
from collections import deque
from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Any, Final

from isthmus_bridge.base.released_names import released_name
from isthmus_bridge.tasks.cached import bytecode, libraries
from isthmus_bridge.tasks.cached.values import LEAVES, Hasher, Parts, unnamed

__all__ = ["KeyHasher", "members", "wrapped_by"]

#: Attributes of a class that say nothing about its behaviour, or that appear while it is used.
_INCIDENTAL: Final = frozenset(
    {
        *("__module__", "__qualname__", "__doc__", "__dict__", "__weakref__", "__firstlineno__"),
        *("__static_attributes__", "__slotnames__", "__annotations__", "__annotate__", "__annotate_func__"),
        *("_abc_impl", "_value2member_map_", "_member_map_", "_member_names_", "__signature__"),
    }
)
#: Other attributes with such names are tables that libraries derive, and may contain addresses.
_FIELDS: Final = frozenset({"__dataclass_fields__", "__pydantic_fields__"})
_METHODS: Final = (types.FunctionType, staticmethod, classmethod, property)
#: The flag of a class that no Python code has made.
_IMMUTABLE: Final = 1 << 8
_CACHED: Final = type(functools.lru_cache(len))
_DISPATCHES: Final = functools.singledispatch(len).__code__  # type: ignore[attr-defined]


def wrapped_by(value: Any) -> tuple[Any, ...] | None:
    """The parts of a wrapper that pickle does not take apart; None for anything else."""
    kind = type(value)
    if kind is staticmethod or kind is classmethod:
        return (value.__func__,)
    if issubclass(kind, (property, types.DynamicClassAttribute)):
        return value.fget, value.fset, value.fdel
    if kind is functools.cached_property:
        return (value.func,)
    if kind is types.MethodType:
        return value.__func__, value.__self__
    # The options of a task do not change its result.
    if kind is _CACHED or hasattr(kind, "reduce_by_value"):
        return (value.__wrapped__,)
    return None


def members(kind: type) -> list[tuple[str, Any]]:
    """The attributes that define a class."""
    return [
        (name, value)
        for name, value in sorted(vars(kind).items())
        if name not in _INCIDENTAL
        if not name.startswith("__") or name in _FIELDS or _is_written(value)
    ]


def _is_written(value: Any) -> bool:
    if type(value) is types.FunctionType and value.__name__ == "__hash__":
        # That of attrs contains the hash of a string, which differs between processes.
        return not value.__code__.co_filename.startswith("<attrs")
    if type(value) is tuple:
        return LEAVES.issuperset(map(type, value))
    return type(value) in LEAVES or isinstance(value, _METHODS) or wrapped_by(value) is not None


class KeyHasher(Hasher):
    """Hashes values together with code."""

    def __init__(self) -> None:
        super().__init__()
        self._numbers: dict[int, tuple[int, Any]] = {}
        self._due: deque[Any] = deque()
        #: The user's classes that were reached.
        self.classes: list[type] = []
        #: The names in the user's modules that were reached, and those that the code assigns.
        self.names: set[tuple[str, str]] = set()
        self.assigned: set[tuple[str, str]] = set()
        #: The top-level modules of libraries.
        self.libraries: set[str] = set()

    def add(self, parts: Parts) -> None:
        """Add values, and the definitions that they reach."""
        super().add(parts)
        while self._due:
            value = self._due.popleft()
            if isinstance(value, type):
                super().add(self._class(value))
            elif isinstance(value, types.ModuleType):
                super().add(self._module(value))
            else:
                super().add(self._function(value))

    def _is_of_library(self, module: Any) -> bool:
        """If so, its name and version are written."""
        version = libraries.version(module)
        if version is None:
            return False
        if version:
            self.libraries.add(module.partition(".")[0])
        self.write("library", module, version)
        return True

    def _definition(self, value: Any) -> Parts | None:
        if isinstance(value, types.ModuleType):
            if self._is_of_library(value.__name__):
                return None
        elif isinstance(value, type):
            # A class that a library makes for the user may name that library as its module.
            is_fixed = value.__flags__ & _IMMUTABLE or _is_found(value)
            if is_fixed and self._is_of_library(_stored_module(value)):
                self.write(value.__qualname__)
                return None
        elif _is_found(value) and self._is_of_library(_stored_module(value)):
            self.write(value.__qualname__)
            return None
        found = self._numbers.get(id(value))
        if found is None:
            found = self._numbers[id(value)] = len(self._numbers), value
            self._due.append(value)
        self.write("definition", found[0])
        return None

    def _object(self, value: Any, kind: type) -> Parts:
        if kind is types.CodeType:
            return unnamed((kind, bytecode.read(value).digest))
        if kind is _CACHED and _is_found(value) and self._is_of_library(value.__module__):
            return unnamed((value.__qualname__,))
        if kind is types.MethodType or kind is types.BuiltinMethodType:
            # As `random.randint`, whose object has another state in each process.
            home = type(value.__self__).__module__
            name = getattr(value, "__name__", "")
            if getattr(sys.modules.get(home), name, None) is value and self._is_of_library(home):
                return unnamed((name,))
        inner = wrapped_by(value)
        if inner is not None:
            return unnamed((kind, *inner))
        if issubclass(kind, Enum):
            return unnamed((kind, value.name, value.value))
        if kind.__name__ == "ForwardRef":
            return unnamed((kind, value.__forward_arg__))
        if kind.__name__ == "_tuplegetter":
            return unnamed((value.__reduce__()[1][0],))
        return super()._object(value, kind)

    def _named(self, value: Any, name: str) -> Parts:
        module = getattr(value, "__module__", None)
        if self._is_of_library(module):
            return super()._named(value, name)
        # What an extension module of the user does is not known, but its file changes with it.
        file = getattr(sys.modules.get(module or ""), "__file__", None) or ""
        compiled = _file_digest(file) if file.endswith(".so") else None
        own = getattr(value, "__dict__", None) if libraries.version(type(value).__module__) is None else None
        return unnamed((type(value), name, compiled, getattr(value, "__wrapped__", None), own))

    def _class(self, kind: type) -> Iterator[tuple[str, Any]]:
        self.classes.append(kind)
        self.names.add((str(kind.__module__), kind.__qualname__.partition(".")[0]))
        # Stored results name the module.
        self.write("class", str(kind.__module__), kind.__qualname__)
        yield "", (type(kind), kind.__bases__)
        if issubclass(kind, Enum):
            yield "", tuple(kind.__members__.items())
        for name, value in members(kind):
            is_derived = issubclass(kind, Enum) and (name in kind.__members__ or name[0] == "_" == name[-1])
            if not is_derived or isinstance(value, _METHODS):
                self.write(name)
                yield f"the attribute {name!r} of the class {kind.__qualname__}", value

    def _module(self, module: types.ModuleType) -> Iterator[tuple[str, Any]]:
        self.write("module", module.__name__)
        for name, value in sorted(vars(module).items()):
            if not name.startswith("__") or name == "__getattr__":
                self.write(name)
                self.names.add((module.__name__, name))
                yield f"the global {name!r} of the module {module.__name__}", value

    def _function(self, function: types.FunctionType) -> Iterator[tuple[str, Any]]:
        code, space, title = bytecode.read(function.__code__), function.__globals__, function.__qualname__
        home = str(space.get("__name__"))
        self.names.add((function.__module__, title.partition(".")[0]))
        self.write("function", title, code.digest)
        if function.__code__ == _DISPATCHES:
            yield f"the functions registered with {title}", dict(vars(function)["registry"])
            return
        yield f"the defaults of {title}", (function.__defaults__, function.__kwdefaults__)
        for name, value in sorted(vars(function).items()):
            if name not in _INCIDENTAL:
                self.write(name)
                yield f"the attribute {name!r} of {title}", value
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            try:
                value = cell.cell_contents
            except ValueError:
                continue
            yield from self._used(f"the variable {name!r} that {title} captures", name, value, code.uses)
        if self._is_of_library(home):
            return
        self.assigned.update((home, name) for name in code.assigned)
        for name in code.globals:
            # The others are built in, or do not exist yet.
            if name in space:
                self.names.add((home, name))
                yield from self._used(f"the global {name!r} that {title} reads", name, space[name], code.uses)
        for statement in code.imports:
            yield from self._imported(statement, space.get("__package__"), title, code.uses)

    def _used(self, label: str, name: str, value: Any, uses: dict[str, set[tuple[str, ...]]]) -> Parts:
        """The value of a variable. Of a module of the user, only the attributes that the code names."""
        self.write("variable", name)
        if not _is_own_module(value):
            return [(label, value)]
        return self._attributes(label, value, uses.get(name, ()))

    def _attributes(self, label: str, module: Any, chains: Iterable[tuple[str, ...]]) -> Parts:
        for chain in sorted(chains):
            value, place = module, label
            for name in chain:
                if not _is_own_module(value) or name not in vars(value):
                    break
                self.names.add((value.__name__, name))
                value, place = vars(value)[name], f"the global {name!r} of the module {value.__name__}"
            yield place, value

    def _imported(
        self, statement: bytecode.Import, package: Any, title: str, uses: dict[str, set[tuple[str, ...]]]
    ) -> Iterator[tuple[str, Any]]:
        """What a function imports when it runs. Modules of the user are imported now, libraries are not."""
        try:
            name = importlib.util.resolve_name("." * statement.level + statement.module, package)
            if self._is_of_library(name):
                return
            module = __import__(name, fromlist=statement.names)
        except ImportError:
            return
        label = f"what {title} imports from {name}"
        if statement.names:
            for attribute, variable in zip(statement.names, statement.variables, strict=False):
                self.names.add((name, attribute))
                yield from self._used(label, variable, getattr(module, attribute, None), uses)
        else:
            for variable in statement.variables:
                # `import a.b` sets `a`, and `import a.b as c` sets `c` to `a.b`.
                value = module if variable == module.__name__ else sys.modules[name]
                yield from self._used(label, variable, value, uses)


def _is_own_module(value: Any) -> bool:
    return issubclass(type(value), types.ModuleType) and libraries.version(value.__name__) is None


def _stored_module(definition: Any) -> Any:
    """The module of a function or class, as stored keys have it."""
    return released_name(definition.__module__, definition.__qualname__)


def _is_found(value: Any) -> bool:
    """Whether its module has it under its name. Otherwise it was made at run time, from unknown parts."""
    found: Any = sys.modules.get(value.__module__)
    for name in value.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is value or getattr(found, "__func__", None) is value


@functools.cache
def _file_digest(file: str) -> bytes:
    hasher = Hasher()
    with open(file, "rb") as content:
        hasher.write(content.read())
    return hasher.digest()
