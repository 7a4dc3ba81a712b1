"""Replaces large arguments by futures, so that each is sent once."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from functools import partial
from itertools import chain
from operator import itemgetter
from types import BuiltinFunctionType, MethodType
from typing import Any, Final

import cloudpickle

import isthmus

from . import limits

_SMALL: Final = frozenset({int, float, bool, complex, type(None), slice, range, type, BuiltinFunctionType})
_TEXTS: Final = frozenset({bytes, bytearray, str})
_FUNCTION, _ARGS, _KWARGS = itemgetter(0), itemgetter(1), itemgetter(2)


def _size(value: Any) -> int | None:
    """A lower bound of the bytes of a value of a known kind."""
    kind: Any = type(value)
    libraries = {base.__module__.partition(".")[0] for base in kind.__mro__}
    if "pandas" in libraries and hasattr(kind, "shape"):
        return 8 * int(getattr(value, "size", 0))
    if "polars" in libraries and hasattr(kind, "estimated_size"):
        return int(value.estimated_size())
    if "scipy" in libraries and hasattr(kind, "nnz"):
        return 8 * int(value.nnz)
    if libraries & {"numpy", "pyarrow", "xarray"}:
        return int(getattr(value, "nbytes", 0))
    if "torch" in libraries and hasattr(kind, "numel"):
        return int(value.numel() * value.element_size())
    return None


def _pickled_size(value: Any) -> int | None:
    """The bytes of a pickle, without a copy of large buffers; None if the value has none."""
    buffers: list[Any] = []
    try:
        data = cloudpickle.dumps(value, protocol=5, buffer_callback=buffers.append)
    except Exception:
        return None
    return len(data) + sum(memoryview(buffer).nbytes for buffer in buffers)


def culprit(calls: list[Any]) -> str:
    """Words for the first part of the calls that cannot be pickled, if one is found."""
    for function, args, kwargs in calls:
        name = getattr(function, "__name__", type(function).__name__)
        parts = {f"argument {key} of {name}": value for key, value in (*enumerate(args, 1), *kwargs.items())}
        for place, value in {f"the function {name}": function, **parts}.items():
            if not isinstance(value, isthmus.Future) and _pickled_size(value) is None:
                return f" [{place}: {type(value).__name__}]"
    return ""


class _Method:
    """Arrives as a bound method of the value of a future."""

    def __init__(self, function: Callable[..., Any], owner: object) -> None:
        self._parts = function, owner

    def __reduce__(self) -> tuple[Any, ...]:
        return _bound, self._parts


def _bound(function: Callable[..., Any], owner: object) -> MethodType:
    return MethodType(function, owner)


class SharedArguments:
    """The large values of one `Parallel` call. As with loky, they are recognised by their identity."""

    def __init__(self, put: Callable[[Any], object]) -> None:
        self._put = put
        self._weak: dict[int, tuple[weakref.ref[Any], object]] = {}
        self._pinned: dict[int, tuple[object, object]] = {}
        #: Whether objects of other kinds are large; None until one comes again. An id may have been reused,
        #: but a wrong answer only costs time.
        self._is_large: dict[tuple[int, type], bool | None] = {}

    def clear(self) -> None:
        """Let the cluster free the values."""
        self._weak.clear()
        self._pinned.clear()

    def in_calls(self, calls: list[Any]) -> list[Any]:
        """`replaced` for the function and the arguments of each call."""
        replaced = self.replaced
        if len(calls) > limits.SEARCHED_ITEMS_MAX and self._are_small(calls):
            return calls
        return [
            (replaced(function), replaced(args), kwargs and replaced(kwargs))
            for function, args, kwargs in calls
        ]

    def _are_small(self, calls: list[Any]) -> bool:
        """A quick look at a long batch, whose calls usually have one function, and numbers or texts."""
        values = list(chain(*map(_ARGS, calls), *map(dict.values, filter(None, map(_KWARGS, calls)))))
        kinds = set(map(type, values)) - _SMALL
        if not kinds <= _TEXTS:
            return False
        if (
            kinds
            and max([len(value) for value in values if type(value) in _TEXTS]) >= limits.SHARED_BYTES_MIN
        ):
            return False
        first = calls[0][0]
        return len(set(map(id, map(_FUNCTION, calls)))) == 1 and self.replaced(first) is first

    def replaced(self, value: Any, depth: int = limits.SEARCHED_DEPTH_MAX) -> Any:
        """`value` with futures in place of its large parts; the same object if it has none."""
        kind: Any = type(value)
        if kind in _SMALL:
            return value
        if kind in _TEXTS:
            return self._shared(value) if len(value) >= limits.SHARED_BYTES_MIN else value
        if kind is tuple or kind is list or kind is dict:
            if len(value) > limits.SEARCHED_ITEMS_MAX:
                return self._if_large(value)
            return self._searched(value, depth - 1) if value and depth else value
        if kind is partial and not vars(value):
            args, keywords = self.replaced(value.args, depth), self.replaced(value.keywords, depth)
            is_same = args is value.args and keywords is value.keywords
            # A long tuple or dict would have become one future, which cannot be unpacked.
            if is_same or type(args) is not tuple or type(keywords) is not dict:
                return value
            return partial(value.func, *args, **keywords)
        if kind is MethodType:
            # Each look-up makes a new method, but its object stays the same.
            owner = self._if_large(value.__self__)
            return value if owner is value.__self__ else _Method(value.__func__, owner)
        return self._if_large(value)

    def _if_large(self, value: Any) -> Any:
        """Arrays and frames tell their size. Other objects are measured when they come a second time."""
        if known := self._weak.get(id(value)):
            return known[1]
        key = id(value), type(value)
        is_large = self._is_large.get(key)
        if is_large is False:
            return value
        if (size := _size(value)) is not None:
            is_large = size >= limits.SHARED_BYTES_MIN
        elif key not in self._is_large:
            if len(self._is_large) >= limits.REMEMBERED_OBJECTS_MAX:
                self._is_large.clear()
            self._is_large[key] = None
        elif is_large is None:
            is_large = self._is_large[key] = (_pickled_size(value) or 0) >= limits.SHARED_BYTES_MIN
        return self._shared(value) if is_large else value

    def _searched(self, container: Any, depth: int) -> Any:
        kind: Any = type(container)
        old: Any = container.values() if kind is dict else container
        if _SMALL.issuperset(map(type, old)):
            return container
        new = [self.replaced(item, depth) for item in old]
        if all(one is other for one, other in zip(old, new, strict=True)):
            return container
        return dict(zip(container, new, strict=True)) if kind is dict else kind(new)

    def _shared(self, value: Any) -> object:
        key, weak = id(value), self._weak
        if pinned := self._pinned.pop(key, None):
            self._pinned[key] = pinned
            return pinned[1]
        future = self._put(value)
        try:
            weak[key] = weakref.ref(value, lambda _: weak.pop(key, None)), future
        except TypeError:
            self._pinned[key] = value, future
            if len(self._pinned) > limits.PINNED_VALUES_MAX:
                self._pinned.pop(next(iter(self._pinned), 0), None)
        return future
