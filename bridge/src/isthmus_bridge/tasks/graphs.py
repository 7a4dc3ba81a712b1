"""Runs graph nodes that consist of several nested calls.

A node of a Dask graph can have the form `(add, (inc, "x"), "y")`. Such a node becomes one task: its function
is `evaluate`, and its argument is a `Call` that contains other calls. All other arguments are used unchanged,
so values are never searched for calls.
"""

from __future__ import annotations

import functools
import itertools
from types import GeneratorType
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

__all__ = [
    "SETTINGS",
    "Call",
    "KeptPart",
    "Listing",
    "by_name",
    "container",
    "evaluate",
    "identity",
    "run_node",
    "taken",
    "value_of",
]

SETTINGS: Final = "settings of dask"
"""Under this keyword, a `Listing` gets those of the program. No parameter can have such a name."""


class Call:
    """A function with its arguments, which is called where the task runs."""

    __slots__ = ("args", "function", "kwargs")

    def __init__(self, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self.function = function
        self.args = args
        self.kwargs = kwargs

    def __reduce__(self) -> tuple[Any, ...]:
        return Call, (self.function, self.args, self.kwargs)


_PASSING: Final = frozenset(
    {GeneratorType, map, filter, zip, enumerate, itertools.chain, itertools.islice, itertools.starmap}
)
"""Types of iterators that Dask bags pass between nodes.

They cannot be pickled, or only with all their input.
"""


class Listing:
    """Calls a function. If the result can be read only once, converts it to an iterator over a list.

    Within one process, a node can pass a generator to the next node. Here the value is pickled and may be
    used by several nodes.
    """

    __slots__ = ("function",)

    def __init__(self, function: Callable[..., Any]) -> None:
        self.function = function

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Call the function."""
        if SETTINGS in kwargs:
            from isthmus_bridge.engines.dask import settings as dask_settings

            settings = kwargs.pop(SETTINGS)
            return dask_settings.call(settings, self, *args, **kwargs)
        value = self.function(*args, **kwargs)
        return iter(list(value)) if type(value) in _PASSING else value

    def __reduce__(self) -> tuple[Any, ...]:
        return Listing, (self.function,)

    def __str__(self) -> str:
        """Errors name what the user has called."""
        if self.function is evaluate:
            return "a task of the graph"
        return str(getattr(self.function, "__qualname__", self.function))


def evaluate(call: Call) -> Any:
    """Evaluate the nested calls from left to right, then call the function."""
    args = [evaluate(value) if type(value) is Call else value for value in call.args]
    kwargs = {name: evaluate(value) if type(value) is Call else value for name, value in call.kwargs.items()}
    return call.function(*args, **kwargs)


def container(make: Callable[[list[Any]], Any], *items: Any) -> Any:
    """Create a list, tuple, set or dict from the values of nested calls."""
    return make(list(items))


def identity(value: Any) -> Any:
    """Return the argument. Used to send data that several tasks need to the cluster only once."""
    return value


def run_node(node: Callable[[Mapping[Any, Any]], Any], values: Mapping[Any, Any]) -> Any:
    """Run a Dask node that defines its own way of being called."""
    return node(values)


@functools.cache
def by_name() -> Callable[..., Any]:
    """A function that calls `module:function`. It is local, and so is pickled by value.

    The scheduler of Dask unpickles a graph too, and only its workers have this package.
    """

    def call(name: str, /, *args: Any, **kwargs: Any) -> Any:
        import pkgutil

        return pkgutil.resolve_name(name)(*args, **kwargs)

    return call


class KeptPart:
    """A part of a persisted collection. A pickle has its value in its place."""

    __slots__ = ()

    def future(self) -> Any:
        """The future that is done when the value is in the cluster."""
        raise NotImplementedError

    def fetch(self) -> Any:
        """Bring the value into this process."""
        raise NotImplementedError


def value_of(part: Any) -> Any:
    """The value of a `KeptPart`, which may have been pickled since."""
    return part.fetch() if isinstance(part, KeptPart) else part


def taken(outcomes: list[tuple[Any, BaseException | None]], index: int) -> Any:
    """The value of one key of a graph that went to Dask whole. Raises its error."""
    value, error = outcomes[index]
    if error is not None:
        raise error
    return value
