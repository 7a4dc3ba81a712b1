"""Makes the arguments that have no neutral form. The last argument lists the places of their recipes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from isthmus_bridge.objects import closures, table

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_MAKERS: dict[str, Callable[[list[Any]], Any]] = {
    "object": lambda parts: table.find(parts[0], parts[1:]),
    "closure": lambda parts: closures.function(*parts),
    "tuple": tuple,
    "slice": lambda parts: slice(*parts),
    "dict": lambda parts: dict(zip(parts[::2], parts[1::2], strict=True)),
}


def fill(given: Sequence[Any], kwargs: dict[str, Any]) -> tuple[list[Any], set[int | str]]:
    """Replace the recipes, in `kwargs` too. Returns the positional arguments, and which ones are handles."""
    *args, places = given
    handles = set()
    for place in places:
        container = _container(place, args, kwargs)
        kind, *parts = container[place[-1]]
        container[place[-1]] = _MAKERS[kind](parts)
        if len(place) == 1 and kind == "object":
            handles.add(place[0])
    return args, handles


def has_closure(given: Sequence[Any], kwargs: dict[str, Any]) -> bool:
    """Whether one of the recipes is that of a closure."""
    return any(_container(place, given, kwargs)[place[-1]][0] == "closure" for place in given[-1])


def _container(place: list[Any], args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    container: Any = kwargs if type(place[0]) is str else args
    for step in place[:-1]:
        container = container[step]
    return container
