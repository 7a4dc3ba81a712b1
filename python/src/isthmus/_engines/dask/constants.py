"""Sends a large object once if several nodes of a graph contain it.

Objects are told apart by their identity. Each one that is repeated is pickled to learn its size. A large one
is put, and its future takes its place in the calls. Unpickling a call undoes this, so no task notices it.
"""

from __future__ import annotations

import copy
import types
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import is_
from typing import Any, Final

from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.pickles.pickling import MAIN
from isthmus_bridge.tasks.graphs import Call

from ..._base import limits as client_limits
from ..._base.interrupts import raise_if_from_handler
from ..._tasks.requests.put import loaded_with_call
from ..._tasks.task import Node
from ..._values.pickling.packing import Dependency, PickledByName, PickleOwner, pack
from . import limits

#: Values of these types are small, or stand for other values.
_IGNORED: Final = frozenset({type(None), bool, int, float, complex, slice, range, type, Node})
#: One of these is in each pickle that contains code by value.
_BY_VALUE: Final = (MAIN, b"cloudpickle", b"isthmus_bridge")
_TEXTS: Final = frozenset({str, bytes})


class Constants:
    """The objects that several nodes of one graph contain. `put` sends a value and returns its future."""

    def __init__(
        self, client: PickleOwner, put: Callable[[Any], Any], nodes: Iterable[tuple[Any, Any]]
    ) -> None:
        """`nodes` has each key with its content, in the order in which they will be submitted."""
        self._client, self._put = client, put
        self._dask: Any = DASK.if_imported("task_spec")
        self._references: tuple[type, ...] = (Dependency, PickledByName)
        if self._dask is not None:
            self._references += (self._dask.TaskRef, self._dask.Alias)
        #: Each repeated object by its `id`, which stays its own while it is here.
        self._repeated: dict[int, Any] = {}
        #: The futures or other replacements of the large ones among them that were sent.
        self._sent: dict[int, Any] = {}
        self._small: set[int] = set()
        latest: dict[int, tuple[Any, Any]] = {}
        for key, node in nodes:
            self._note(self._parts(node) or (), key, latest, limits.CONSTANT_DEPTH_MAX)
        #: For a key, the objects that no later node contains.
        self._ends: dict[Any, list[int]] = {}
        for identity in self._repeated:
            self._ends.setdefault(latest[identity][0], []).append(identity)

    def __bool__(self) -> bool:
        """Whether `replaced` may still replace something."""
        return len(self._repeated) > len(self._small)

    def _note(self, values: Iterable[Any], key: Any, latest: dict[int, tuple[Any, Any]], depth: int) -> None:
        for value in values:
            kind = type(value)
            if kind in _IGNORED or (kind in _TEXTS and len(value) < client_limits.INLINE_BYTES_MAX):
                continue
            if kind is types.FunctionType and not (value.__closure__ or value.__defaults__):
                # The cache of functions sends its globals once. A closure would go with each call.
                continue
            parts = self._parts(value)
            if parts and depth:
                self._note(parts, key, latest, depth - 1)
            # Graphs are full of short tuples, and of other wrappers that are made for one node.
            if (parts is None or (parts and kind in {list, dict})) and not issubclass(kind, self._references):
                if latest.get(id(value), (key,))[0] is not key:
                    self._repeated[id(value)] = value
                latest[id(value)] = key, value

    def _parts(self, value: Any) -> Sequence[Any] | None:
        """What `_rebuilt` can replace in it. None if it is only shared as a whole."""
        kind, dask = type(value), self._dask
        if kind is tuple or kind is list:
            return value if len(value) <= limits.CONSTANT_PARTS_MAX else None
        if kind is dict:
            return list(value.values()) if len(value) <= limits.CONSTANT_PARTS_MAX else None
        if kind is Call:
            return value.function, *value.args, *value.kwargs.values()
        if kind is partial and not vars(value):
            return value.func, *value.args, *value.keywords.values()
        if kind is types.MethodType and getattr(type(value.__self__), _name(value), None) is value.__func__:
            return (value.__self__,)
        if dask is not None and issubclass(kind, dask.Task):
            return value.func, *value.args, *value.kwargs.values()
        return (value.value,) if dask is not None and kind is dask.DataNode else None

    def _rebuilt(self, value: Any, parts: list[Any]) -> Any:
        kind = type(value)
        if kind is tuple or kind is list:
            return kind(parts)
        if kind is dict:
            return dict(zip(value, parts, strict=True))
        if kind is types.MethodType:
            return Later(getattr, parts[0], _name(value))
        if self._dask is not None and kind is self._dask.DataNode:
            made = copy.copy(value)
            made.value = parts[0]
            return made
        end = 1 + len(value.args)
        function, args = parts[0], tuple(parts[1:end])
        kwargs = dict(zip(value.keywords if kind is partial else value.kwargs, parts[end:], strict=True))
        if kind is Call:
            return Call(function, args, kwargs)
        if kind is partial:
            return Later(partial(partial, **kwargs), function, *args)
        made = copy.copy(value)
        made.func, made.args, made.kwargs = function, args, kwargs
        return made

    def replaced(self, value: Any, depth: int = limits.CONSTANT_DEPTH_MAX + 1) -> Any:
        """An object that becomes `value` when it is unpickled in a task; often `value` itself."""
        if type(value) in _IGNORED:
            return value
        identity = id(value)
        if identity in self._repeated:
            if identity not in self._sent and identity not in self._small:
                self._send(value)
            return self._sent.get(identity, value)
        parts = self._parts(value) if depth else None
        if not parts:
            return value
        made = [self.replaced(part, depth - 1) for part in parts]
        return value if all(map(is_, made, parts)) else self._rebuilt(value, made)

    def _send(self, value: Any) -> None:
        try:
            packed = pack(self._client, value, memoryview, is_compared=True)
        except Exception as error:
            # The call that contains it reports this, with its place.
            raise_if_from_handler(error)
            packed = None
        if packed is None or packed.dependencies or packed.size < client_limits.INLINE_BYTES_MAX:
            self._small.add(id(value))
        elif not any(mark in packed.data for mark in _BY_VALUE):
            self._sent[id(value)] = self._put(value)
        else:
            self._sent[id(value)] = loaded_with_call(self._put, pack(self._client, value, memoryview))

    def submitted(self, key: Any) -> None:
        """Let the cluster free what no later node needs."""
        for identity in self._ends.pop(key, ()):
            del self._repeated[identity]
            self._sent.pop(identity, None)
            self._small.discard(identity)


def _name(method: Any) -> str:
    return str(getattr(method, "__name__", ""))
