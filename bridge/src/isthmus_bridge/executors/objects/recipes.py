"""Makes the arguments that have no neutral form. The last argument lists the places of their recipes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from isthmus_bridge.executors.objects import closures, table

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence


class _Spread(NamedTuple):
    """`*values` or `**values`."""

    is_named: bool
    values: Any
    is_handle: bool


_MAKERS: dict[str, Callable[[list[Any]], Any]] = {
    "object": lambda parts: table.find(parts[0], parts[1:]),
    "closure": lambda parts: closures.function(*parts),
    "tuple": tuple,
    "ellipsis": lambda _: ...,
    "bytearray": lambda parts: bytearray(parts[0]),
    "*": lambda parts: _Spread(False, *parts),
    "**": lambda parts: _Spread(True, *parts),
    "slice": lambda parts: slice(*parts),
    "dict": lambda parts: dict(zip(parts[::2], parts[1::2], strict=True)),
}


def fill(given: Sequence[Any], kwargs: dict[str, Any]) -> tuple[list[Any], set[int | str]]:
    """Replace the recipes, in `kwargs` too. Returns the positional arguments, and which ones are handles."""
    *args, places = given
    handles, spreads = set(), False
    for place in places:
        container = _container(place, args, kwargs)
        kind, *parts = container[place[-1]]
        container[place[-1]] = _MAKERS[kind](parts)
        if len(place) == 1 and kind == "object":
            handles.add(place[0])
        spreads = spreads or kind[0] == "*"
    return _spread(args, kwargs, handles) if spreads else (args, handles)


def _spread(
    args: list[Any], kwargs: dict[str, Any], given: set[int | str]
) -> tuple[list[Any], set[int | str]]:
    listed: list[Any] = []
    handles: set[int | str] = set()
    arguments: list[tuple[int | str, Any]] = [*enumerate(args), *kwargs.items()]
    kwargs.clear()
    for key, one in arguments:
        is_named = type(key) is str
        spread = (
            one
            if type(one) is _Spread
            else _Spread(is_named, {key: one} if is_named else [one], key in given)
        )
        added: Any
        if spread.is_named:
            added = dict(**spread.values)
            if twice := added.keys() & kwargs.keys():
                raise TypeError(f"the call got multiple values for keyword argument {min(twice)!r}")
            kwargs.update(added)
        elif is_named:
            raise TypeError(f"PythonStarred cannot be the value of the keyword {key!r}: leave out the label")
        else:
            start = len(listed)
            listed.extend(spread.values)
            added = range(start, len(listed))
        handles.update(added if spread.is_handle else ())
    return listed, handles


def has_closure(given: Sequence[Any], kwargs: dict[str, Any]) -> bool:
    """Whether one of the recipes is that of a closure."""
    return any(_container(place, given, kwargs)[place[-1]][0] == "closure" for place in given[-1])


def _container(place: list[Any], args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    container: Any = kwargs if type(place[0]) is str else args
    for step in place[:-1]:
        container = container[step]
    return container
