"""The marker of a method that takes batches. The generator, the Python client and actors read it."""

from __future__ import annotations

import functools
import inspect
from collections import abc
from typing import Any, Final, NamedTuple, TypeVar

from isthmus_bridge.values.hints.forms import ANY, Hint
from isthmus_bridge.values.hints.limits import BATCH_SIZE_MAX
from isthmus_bridge.values.hints.signatures import Signature, after

_Method = TypeVar("_Method")
_MARK: Final = "_isthmus_batch_size"
_COLUMNS: Final = "_isthmus_batch_columns"


def batched(size: int, *, columns: abc.Sequence[str] | None = None) -> abc.Callable[[_Method], _Method]:
    """Mark a method that takes batches of up to `size` calls, for Python's pools and Swift's typed ones.

    Callers pass single values. For each column, the method gets a list with one element for each caller. It
    returns a list or an array with one result for each caller. The method itself is not changed.

    The column is the parameter that is hinted as a list or has no hint. A method with several such parameters
    has to name its `columns`. The other parameters, such as `top: int`, are settings, and calls share a batch
    only if these are equal.
    """
    if type(size) is not int:
        raise TypeError(f"batched takes the largest size of a batch, as in @batched(32), not {size!r}")
    if not 1 <= size <= BATCH_SIZE_MAX:
        raise ValueError(f"the size of a batch is from 1 to {BATCH_SIZE_MAX}, not {size}")
    if columns is not None and not (
        isinstance(columns, (list, tuple)) and columns and all(isinstance(one, str) for one in columns)
    ):
        raise TypeError(f'columns lists the names of parameters, as in ["texts"], not {columns!r}')

    def mark(method: _Method) -> _Method:
        if isinstance(method, type):
            raise TypeError(f"batched marks a method, not the class {method.__name__}")
        setattr(_plain(method), _MARK, size)
        setattr(_plain(method), _COLUMNS, columns and tuple(columns))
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


def named_columns(function: Any) -> tuple[str, ...] | None:
    """None unless the marker of the function names them."""
    names: tuple[str, ...] | None = inspect.getattr_static(_plain(function), _COLUMNS, None)
    return names


def columns_of(function: Any, hints: abc.Mapping[str, Hint | None]) -> list[str]:
    """The parameters that have one element for each caller. The others are settings of the whole batch.

    Raises `TypeError`, whose text goes on from "is batched, so", if the marker leaves that unclear.
    """
    if (named := named_columns(function)) is not None:
        if unknown := [name for name in named if name not in hints]:
            raise TypeError(f"its columns have to be among {', '.join(hints)}, and {unknown[0]} is not")
        return list(named)
    lists = [name for name, hint in hints.items() if hint in (None, ANY) or is_column(hint)]
    if len(lists) > 1:
        raise TypeError(
            f"it has to say which of {', '.join(lists)} have one element for each caller, as in "
            f'@isthmus.batched({size_of(function)}, columns=["{lists[0]}"])'
        )
    return lists or list(hints)


class Layout(NamedTuple):
    """Tells the columns of a method from its settings."""

    positional: tuple[str, ...]
    columns: frozenset[str]

    def settings(self, count: int, keywords: abc.Sequence[str]) -> tuple[int, ...]:
        """Their places in a call with this many positional arguments, which these keywords follow."""
        names = [*self.positional, *[""] * count][:count] + list(keywords)
        return tuple(place for place, name in enumerate(names) if name not in self.columns)


def _parameters(kind: type, name: str) -> dict[inspect.Parameter, Hint | None]:
    """Those that a caller passes, with their hints."""
    member = inspect.getattr_static(kind, name)
    signature = Signature(_plain(member), None)
    given = after(signature.parameters, 0 if isinstance(member, staticmethod) else 1)
    # A default or an annotation may not be hashable.
    return {inspect.Parameter(one.name, one.kind): signature.hint(one) for one in given}


def layouts_of(kind: type | None) -> dict[str, Layout]:
    """Those of the marked methods that have settings. Raises `TypeError` if a marker is unclear."""
    if kind is None:
        return {}
    found = {}
    for name in sizes_of(kind):
        parameters = _parameters(kind, name)
        hints = {one.name: hint for one, hint in parameters.items()}
        try:
            columns = columns_of(inspect.getattr_static(kind, name), hints)
        except TypeError as error:
            raise TypeError(f"{kind.__name__}.{name} is batched, so {error}") from None
        if hints.keys() <= set(columns):
            continue
        if any(
            one.name in columns and one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD) for one in parameters
        ):
            raise TypeError(
                f"{kind.__name__}.{name} is batched and has settings, so no column can have a star"
            )
        positional = tuple(one.name for one in parameters if one.kind <= one.POSITIONAL_OR_KEYWORD)
        found[name] = Layout(positional, frozenset(columns))
    return found


@functools.cache
def objections(kind: type, batched_methods: tuple[str, ...]) -> dict[str, str]:
    """What an actor tells a pool that batches these methods, and may not know the markers of its class."""
    found = {}
    if unbatched := {name: size for name, size in sizes_of(kind).items() if name not in batched_methods}:
        table = ", ".join(f'"{name}": {size}' for name, size in unbatched.items())
        found["unbatched"] = (
            f"{kind.__name__} has methods with @isthmus.batched that this pool does not batch: give it "
            f"ServingOptions(batching: [{table}]) in Swift, or Serving(batching={{{table}}}) in Python"
        )
    try:
        if layouts := layouts_of(kind):
            found["settings"] = (
                f"{kind.__name__}.{min(layouts)} is batched and has settings, but this pool does not know "
                "its marker and would make a list of each argument: use a typed pool in Swift, or give "
                "actor_pool the class itself in Python"
            )
    except TypeError as error:
        found["settings"] = str(error)
    return found


def marked_methods(kind: type | None, given: abc.Container[str]) -> dict[str, int]:
    """The sizes that a Python pool adds to the given ones. Raises `TypeError` if a hint forbids a list."""
    if kind is None:
        return {}
    marked = {name: size for name, size in sizes_of(kind).items() if name not in given}
    layouts = layouts_of(kind)
    for name in marked:
        for one, hint in _parameters(kind, name).items():
            gets_list = name not in layouts or one.name in layouts[name].columns
            if gets_list and hint not in (None, ANY) and not is_column(hint):
                raise TypeError(
                    f"{kind.__name__}.{name} is batched, so a Python pool passes a list for {one.name}, but "
                    f"its hint is {hint}: make it a list, or name the method in Serving(batching=...)"
                )
    return marked
