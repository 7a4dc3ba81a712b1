"""Notes where the functions and values of a call lead into modules, while they are hashed."""

from __future__ import annotations

import dataclasses
import hashlib
import re
import types
from collections.abc import Iterable, Iterator
from typing import Any, Final

from isthmus_bridge.base.released_names import released_name
from isthmus_bridge.tasks.cached import bytecode, libraries, mentions, outlines
from isthmus_bridge.tasks.cached.keys import KeyHasher
from isthmus_bridge.tasks.cached.mentions import DOCSTRINGS, Use
from isthmus_bridge.tasks.cached.values import Parts

__all__ = ["RootHasher", "surroundings"]

_READS_HINTS: Final = frozenset({"__annotations__", "get_type_hints", "get_annotations", "annotation"})
#: Where libraries keep what the body of a class has declared.
_DECLARATIONS: Final = ("__annotations__", "__private_attributes__", "__attrs_attrs__")
_DERIVED: Final = ("__pydantic", "__dataclass", "__attrs", "__annotat", "__slotnames", "__static")
_ADDRESS: Final = re.compile(r" at 0x[0-9a-f]+")
#: The module in the full name of one of our classes, which a type hint may have.
_OWN_MODULE: Final = re.compile(r"\bisthmus[\w.]+(?=\.\w)")


class RootHasher(KeyHasher):
    """Has the digest of a `KeyHasher`, under which older releases have stored results."""

    def __init__(self) -> None:
        super().__init__()
        self.uses: set[Use] = set()
        #: The user's functions that were reached.
        self.functions: list[types.FunctionType] = []

    def _note(self, module: Any, title: str) -> None:
        # A lambda or a local definition is sent by value, or is reached through the global that has it.
        if isinstance(module, str) and "<" not in title:
            self.uses.add((module, (title.partition(".")[0],)))

    def _definition(self, value: Any) -> Parts | None:
        if isinstance(value, types.ModuleType):
            self.uses.add((value.__name__, ()))
        else:
            self._note(value.__module__, value.__qualname__)
        return super()._definition(value)

    def _named(self, value: Any, name: str) -> Parts:
        self._note(getattr(value, "__module__", None), name)
        return super()._named(value, name)

    def _used(self, label: str, name: str, value: Any, uses: dict[str, set[tuple[str, ...]]]) -> Parts:
        if issubclass(type(value), types.ModuleType):
            self.uses.update((value.__name__, chain) for chain in uses.get(name, ()))
        return super()._used(label, name, value, uses)

    def _function(self, function: types.FunctionType) -> Iterator[tuple[str, Any]]:
        if libraries.version(function.__globals__.get("__name__")) is None:
            self.functions.append(function)
            code = bytecode.read(function.__code__)
            self.uses.update(
                mentions.uses(code, mentions.aliases(code, function.__globals__.get("__package__")))
            )
        return super()._function(function)

    def remarks(self) -> bytes:
        """The digest of docstrings and type hints, if the code reads such, and of what classes declare."""
        codes = (bytecode.read(one.__code__) for one in self.functions)
        names = ["__doc__"] if (DOCSTRINGS, ()) in self.uses else []
        if any(_READS_HINTS & code.attributes or _READS_HINTS.intersection(code.globals) for code in codes):
            names.append("__annotations__")
        found = [_remark(one, name) for name in names for one in (*self.functions, *self.classes)]
        found += [part for one in self.classes if one.__module__ == "__main__" for part in _declared(one)]
        text = _OWN_MODULE.sub(lambda module: released_name(module[0]), ascii(found))
        return hashlib.sha256(text.encode()).digest() if found else b""

    def texts(self) -> tuple[str, ...]:
        """The strings in the code that could be the names of modules."""
        found = {text for one in self.functions for text in bytecode.read(one.__code__).texts}
        return tuple(sorted(text for text in found if text.replace(".", "").isidentifier()))

    def searching(self) -> list[types.FunctionType]:
        """The functions that may use globals or classes which they do not name."""
        return [one for one in self.functions if _searches(bytecode.read(one.__code__))]


def _remark(value: Any, name: str) -> Any:
    try:
        return getattr(value, name, None)
    except NameError as error:
        return str(error)


def _declared(kind: type) -> Iterator[Any]:
    """What a `KeyHasher` leaves out of a class. One of a script has no source that would count instead."""
    shown = [value for name in _DECLARATIONS if (value := _remark(kind, name))]
    if decorators := getattr(kind, "__pydantic_decorators__", None):
        groups = (getattr(decorators, field.name) for field in dataclasses.fields(decorators))
        shown += [kind.__doc__, *(one.info for group in groups for one in group.values())]
    yield from (_ADDRESS.sub("", repr(value)) for value in shown)
    for name, value in sorted(vars(kind).items()):
        if (
            name.startswith("__")
            and not name.startswith(_DERIVED)
            and type(value) in {dict, list, set, tuple}
        ):
            yield name, outlines.digest(value)


def _searches(code: bytecode.Code) -> bool:
    return mentions.lists_globals(code) or not code.attributes.isdisjoint({"__subclasses__", "query", "eval"})


def surroundings(functions: Iterable[types.FunctionType], classes: Iterable[type], texts: list[str]) -> Parts:
    """What searching functions of a script find in this executor, where other tasks may have brought it."""
    for function in functions:
        code, space = bytecode.read(function.__code__), dict(function.__globals__)
        named = [space[name] for name in code.globals if type(space.get(name)) is str]
        names = {chain[0] for chain, is_code in mentions.words([*texts, *code.texts, *named]) if is_code}
        for name in sorted(space if mentions.lists_globals(code) else names & space.keys()):
            if not name.startswith("__"):
                yield f"the global {name!r} that {function.__qualname__} can read", (name, space[name])
        due = list(classes) if "__subclasses__" in code.attributes else []
        for kind in due:
            due += type.__subclasses__(kind)
            yield "", kind
