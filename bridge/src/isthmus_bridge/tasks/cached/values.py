"""Hashes values by their content, with the same result in every process.

A pickle will not do: it depends on the order of sets, on which equal strings are the same object, and on the
layout of arrays. Objects are taken apart as pickle would, and the parts are written to one hash. Each part
begins with its kind and says where it ends, so different values never write the same bytes.
"""

from __future__ import annotations

import hashlib
import itertools
import logging
import marshal
import pickle
import sys
import types
import weakref
from collections.abc import Iterable, Iterator
from typing import Any, Final

from isthmus_bridge.base.limits import KEY_PARTS_DEPTH_MAX, SORTING_STEPS_MAX
from isthmus_bridge.pickles import arrays, per_process
from isthmus_bridge.tasks.cached import tables

from ...base.exceptions import IsthmusError, type_name

__all__ = ["LEAVES", "Hasher", "Parts", "UnhashableError", "encoded", "unnamed"]

LEAVES: Final = frozenset({type(None), bool, int, float, complex, str, bytes})

Parts = Iterable[tuple[str, Any]]
"""Values, each with the words that name it in an error, or with none."""

#: These have no content on which a result could depend.
_OPAQUE: Final = (
    *per_process.KINDS,
    *(logging.Logger, weakref.WeakKeyDictionary, weakref.WeakValueDictionary, weakref.WeakSet),
    *(types.GetSetDescriptorType, types.MemberDescriptorType),
)


class UnhashableError(IsthmusError, TypeError):
    """A value cannot be part of the key of a cached task. The message says which one, and what to do."""


def encoded(value: Any) -> bytes:
    """The bytes of leaves, and of lists and tuples of them. Later versions of `marshal` note identities."""
    return marshal.dumps(value, 2)


def unnamed(values: Iterable[Any]) -> Parts:
    """Parts that an error does not name."""
    return zip(itertools.repeat(""), values)


class Hasher:
    """Hashes data. Of functions, classes and modules it writes only the names; see `keys.KeyHasher`."""

    def __init__(self, sorting: int = 0) -> None:
        self._hash = hashlib.sha256()
        #: How many sets around the value are being sorted.
        self._sorting = sorting
        #: Objects with an identity, numbered. They are kept, so that no other object gets the same id.
        self._seen: dict[int, tuple[int, Any]] = {}

    def digest(self) -> bytes:
        """The hash of everything that was added."""
        return self._hash.digest()

    def write(self, *leaves: Any) -> None:
        """Add leaves, or lists and tuples of them."""
        self._hash.update(encoded(leaves))

    def add(self, parts: Parts) -> None:
        """Add values with all that they contain. Raises `UnhashableError`."""
        # No recursion, because a value that could be pickled must not be too deep here.
        path: list[tuple[str, Any, Iterator[tuple[str, Any]]]] = [("", None, iter(parts))]
        depths: dict[int, int] = {}
        for _ in range(SORTING_STEPS_MAX) if self._sorting else itertools.repeat(0):
            label, value = "", path[-1][1]
            try:
                part = next(path[-1][2], None)
                if part is None:
                    self._hash.update(b")")
                    depths.pop(id(path.pop()[1]), None)
                    if not path:
                        return
                    continue
                label, value = part
                if type(value) in LEAVES:
                    self._hash.update(encoded(value))
                elif id(value) in depths:
                    self.write("around", len(path) - depths[id(value)])
                elif (inner := self._parts(value)) is not None:
                    depths[id(value)] = len(path)
                    path.append((label, value, iter(inner)))
                    _check_depth(len(path))
            except (UnhashableError, MemoryError):
                raise
            except Exception as error:
                raise _refusal([*(one[0] for one in path), label], value, error) from error

    def _parts(self, value: Any) -> Parts | None:
        """Write the head of a value, and return what it contains."""
        kind = type(value)
        if kind is tuple or kind is list:
            return None if kind is list and self._is_seen(value) else self._sequence(value)
        if kind is memoryview or kind is pickle.PickleBuffer:
            view = memoryview(value)
            self.write("buffer", view.format, view.shape)
            self._hash.update(view if view.c_contiguous else view.tobytes())
            return None
        if issubclass(kind, (type, types.FunctionType, types.ModuleType)):
            return self._definition(value)
        content = tables.content(value)
        if content is not None:
            self.write("table")
            return unnamed((kind, *content))
        # Equal values may or may not be the same object, by chance.
        hashes: Any = kind.__hash__
        if (hashes is None or hashes is object.__hash__) and self._is_seen(value):
            return None
        return self._contents(value, kind)

    def _sequence(self, items: Any) -> Parts | None:
        if LEAVES.issuperset(map(type, items)):
            self.write("leaves", items)
            return None
        self.write(type(items).__name__)
        return unnamed(tuple(items))

    def _is_seen(self, value: Any) -> bool:
        """Whether the object was added before. Then its number is written."""
        found = self._seen.get(id(value))
        if found is None:
            self._seen[id(value)] = len(self._seen), value
            return False
        self.write("again", found[0])
        return True

    def _contents(self, value: Any, kind: type) -> Parts | None:
        if kind is dict or kind is types.MappingProxyType:
            # A function can see the order, so it counts.
            self.write("dict")
            return unnamed((tuple(value), tuple(value.values())))
        if issubclass(kind, (set, frozenset)):
            self.write("set")
            return unnamed((kind, self._sorted(value), getattr(value, "__dict__", None)))
        if issubclass(kind, _OPAQUE) or any(value is one for one in (sys.stdout, sys.stderr)):
            self.write("opaque")
            return None
        self.write("object")
        if hasattr(kind, "__isthmus_key__"):
            return unnamed((kind, value.__isthmus_key__()))
        return self._object(value, kind)

    def _sorted(self, items: Any) -> tuple[Any, ...]:
        if LEAVES.issuperset(map(type, items)):
            return tuple(sorted(items, key=encoded))
        return () if self._sorting > 1 else tuple(sorted(items, key=self._rank))

    def _rank(self, item: Any) -> bytes:
        """Items that differ only deep inside have the same rank. That can cause a miss, but no wrong hit."""
        hasher = Hasher(self._sorting + 1)
        hasher.add([("", item)])
        return hasher.digest()

    def _definition(self, value: Any) -> Parts | None:
        self.write("name", str(getattr(value, "__qualname__", None) or value.__name__))
        return None

    def _object(self, value: Any, kind: type) -> Parts:
        reduce = arrays.reducers().get(kind)
        reduced = reduce(value) if reduce is not None else value.__reduce_ex__(4)
        if isinstance(reduced, str):
            return self._named(value, reduced)
        make, arguments, state, items, pairs = (*reduced, None, None, None)[:5]
        parts = [("", kind), ("", make), ("", arguments), ("", tuple(items or ())), ("", tuple(pairs or ()))]
        if type(state) is dict and {str}.issuperset(map(type, state)):
            names = sorted(state)
            return [*parts, ("", tuple(names)), *((f"the attribute {name!r}", state[name]) for name in names)]
        return [*parts, ("", None), ("", state)]

    def _named(self, value: Any, name: str) -> Parts:
        """The parts of an object that pickle finds by its name."""
        return unnamed((type(value), name))


def _check_depth(depth: int) -> None:
    if depth > KEY_PARTS_DEPTH_MAX:
        raise RecursionError("its parts have no end")


def _refusal(labels: list[str], value: Any, error: Exception) -> UnhashableError:
    what = "a part of the code" if value is None else f"a value of the type {type_name(value)}"
    named = [label for label in labels if label]
    place = " in ".join(reversed(named[:2] + named[2:][-3:])) or "the function"
    return UnhashableError(
        f"the task cannot be cached: {what} cannot be hashed ({type(error).__name__}: {error}). It is in "
        f"{place}. Create it inside a function, or give its class a method __isthmus_key__() that returns "
        "what identifies it, or submit the task with cache=False"
    )
