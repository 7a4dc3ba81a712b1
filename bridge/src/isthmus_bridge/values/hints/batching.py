"""The marker of a method that takes batches. The generator of bindings and the Python client read it."""

from __future__ import annotations

import inspect
from collections import abc
from typing import Any, Final, TypeVar

from isthmus_bridge.values.hints.forms import ANY, Hint
from isthmus_bridge.values.hints.limits import BATCH_SIZE_MAX
from isthmus_bridge.values.hints.signatures import Signature

_Method = TypeVar("_Method")
_MARK: Final = "_isthmus_batch_size"


def batched(size: int) -> abc.Callable[[_Method], _Method]:
    """Mark a method that takes batches of up to `size` calls, for Python's pools and Swift's typed ones.

    Callers pass single values. The method gets a list for each parameter, with one element for each caller,
    and returns a list or an array with one result for each caller. The method itself is not changed.

    For a typed Swift pool, the method may also have parameters that are not hinted as lists, such as
    `top: int`. Calls then share a batch only if those arguments are equal. `Client.actor_pool` refuses such
    a method.
    """
    if type(size) is not int:
        raise TypeError(f"batched takes the largest size of a batch, as in @batched(32), not {size!r}")
    if not 1 <= size <= BATCH_SIZE_MAX:
        raise ValueError(f"the size of a batch is from 1 to {BATCH_SIZE_MAX}, not {size}")

    def mark(method: _Method) -> _Method:
        if isinstance(method, type):
            raise TypeError(f"batched marks a method, not the class {method.__name__}")
        setattr(_plain(method), _MARK, size)
        return method

    return mark


def _plain(method: Any) -> Any:
    return method.__func__ if isinstance(method, (staticmethod, classmethod)) else method


def size_of(function: Any) -> int | None:
    """None unless the function is marked."""
    size = inspect.getattr_static(_plain(function), _MARK, None)
    return size if type(size) is int else None


def sizes_of(kind: type) -> dict[str, int]:
    """The marked methods of a class, with those that it inherits."""
    members = {name: one for base in reversed(kind.__mro__) for name, one in vars(base).items()}
    return {name: size for name, one in members.items() if (size := size_of(one))}


def is_column(hint: Hint | None) -> bool:
    """Whether a parameter or a result with this hint has one element for each caller."""
    return hint is not None and hint.origin in (list, abc.Sequence)


def marked_methods(kind: type | None, given: abc.Container[str]) -> dict[str, int]:
    """The sizes that a Python pool adds to the given ones. Raises `TypeError` if a hint forbids a list."""
    if kind is None:
        return {}
    marked = {name: size for name, size in sizes_of(kind).items() if name not in given}
    for name in marked:
        signature = Signature(getattr(kind, name), None)
        for one in signature.parameters:
            if (hint := signature.hint(one)) not in (None, ANY) and not is_column(hint):
                raise TypeError(
                    f"{kind.__name__}.{name} is batched, so a Python pool passes a list for {one.name}, but "
                    f"its hint is {hint}: make it a list, or name the method in Serving(batching=...)"
                )
    return marked
