"""Functions with task options (`@task`), and graphs that are built by calling them."""

from __future__ import annotations

import functools
import sys
import types
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, overload

from isthmus_bridge.pickles.by_value import is_importable

from .._base.current import current
from .._base.results import AsyncResults
from .._values.pickling.packing import PickledByName
from ..future import Future
from ..options import TaskOptions

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ..options import Options
    from .signatures.argument_types import ArgumentMissing, Held

P = ParamSpec("P")
R = TypeVar("R")


class TaskFunction(PickledByName, Generic[P, R]):
    """A function with task options, created by `task`. Calling it runs the function in this process."""

    def __init__(self, function: Callable[P, R], options: TaskOptions) -> None:
        self._function = function
        self._task_options = options
        self._name: str = getattr(function, "__qualname__", type(function).__qualname__)
        functools.update_wrapper(self, function)

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Call the function in this process."""
        return self._function(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        """Bind it to an instance, like a function in a class."""
        return self if instance is None else TaskMethod(self, instance)

    def options(self, **changes: Unpack[Options]) -> TaskFunction[P, R]:
        """The same function with additional options; see `Client.options`."""
        return TaskFunction(self._function, self._task_options.changed({**changes}))

    @overload
    def submit(self, *args: P.args, **kwargs: P.kwargs) -> Future[R]: ...

    @overload
    def submit(self, a: Future[Any] | Held, /, *args: Any, **kwargs: Any) -> Future[R]: ...

    @overload
    def submit(self, a: Any, b: Future[Any] | Held, /, *args: Any, **kwargs: Any) -> Future[R]: ...

    @overload
    def submit(self) -> ArgumentMissing: ...  # type: ignore[overload-cannot-match]

    @overload
    def submit(self, **kwargs: Future[Any] | Held) -> Future[R]: ...

    def submit(self, *args: Any, **kwargs: Any) -> Any:
        """Submit a call with the current client; see `Client.submit`. Futures represent their values."""
        return current().submit(self, *args, **kwargs)

    def map(self, *iterables: Iterable[Any], **how: Any) -> Iterator[R]:
        """Map the function over iterables with the current client; see `Client.map`."""
        results: Iterator[R] = current().map(self, *iterables, **how)
        return results

    async def submit_async(self, *args: Any, **kwargs: Any) -> Future[R]:
        """Like `submit`, for event loops; see `Client.submit_async`."""
        future: Future[R] = await current().submit_async(self, *args, **kwargs)
        return future

    def map_async(self, *iterables: Iterable[Any], **how: Any) -> AsyncResults[R]:
        """Like `map`, for `async for`."""
        results: AsyncResults[R] = current().map_async(self, *iterables, **how)
        return results

    def delayed(self, *args: Any, **kwargs: Any) -> Node[R]:
        """Create a graph node for this call. The call is made when the graph is computed."""
        return Node(self, args, kwargs)

    def importable(self) -> Callable[..., Any]:
        """The object that executors import by name, or the plain function if it has to be sent by value."""
        found = self._named() if self.__module__ != "__main__" else None
        return self._function if found is None else found

    def _named(self) -> TaskFunction[P, R] | None:
        """The object found under this function's name, if it wraps the same function.

        Its options may differ.
        """
        found: Any = sys.modules.get(self.__module__)
        for part in self._name.split("."):
            found = getattr(found, part, None)
        is_here = isinstance(found, TaskFunction) and found._function is self._function
        return found if is_here else None

    def decorated(self) -> TaskFunction[..., R]:
        """The decorated function itself; for a method, the one in the class and not in an instance."""
        return self

    def merged_options(self, asked: TaskOptions) -> TaskOptions:
        """The options of a call. Those in `asked` have precedence over the function's own."""
        return asked.over(self._task_options)

    def captured(self) -> tuple[Any, ...]:
        """Its parts, for a pickle by value."""
        return self._function, self._task_options, self._name

    def reduce_by_value(self) -> Any:
        """How it is pickled for a cluster."""
        return self._name if is_importable(self) else (TaskFunction, (self._function, self._task_options))

    def __reduce__(self) -> Any:
        """Pickle by name, like a function, even in the main module; `multiprocessing` requires this."""
        found = self._named()
        if found is self:
            return self._name
        if found is not None:
            return _with_options, (found, self._task_options)
        return TaskFunction, (self._function, self._task_options)

    def __repr__(self) -> str:
        return f"<task {self.__module__}.{self._name}>"


def _with_options(function: TaskFunction[P, R], options: TaskOptions) -> TaskFunction[P, R]:
    return TaskFunction(function._function, options)


class TaskMethod(TaskFunction[P, R]):
    """A decorated method bound to an instance.

    Like methods, two of them are equal if their parts are equal.
    """

    def __init__(self, function: TaskFunction[..., R], instance: object) -> None:
        # This runs each time that the method is looked up.
        self.__dict__.update(function.__dict__)
        self._decorated = function
        self.__wrapped__ = self._function = types.MethodType(function._function, instance)

    def decorated(self) -> TaskFunction[..., R]:
        """The function in the class."""
        return self._decorated

    def importable(self) -> Callable[..., Any]:
        """The bound method, which is pickled with its instance."""
        return self._function

    def captured(self) -> tuple[Any, ...]:
        """Its parts, for a pickle by value."""
        return self._function, self._task_options, self._name

    def reduce_by_value(self) -> Any:
        """How it is pickled for a cluster."""
        return self.__reduce__()

    def __reduce__(self) -> Any:
        method: Any = self._function
        return getattr, (method.__self__, method.__func__.__name__)

    def __eq__(self, other: object) -> bool:
        return type(other) is TaskMethod and other._function == self._function

    def __hash__(self) -> int:
        return hash(self._function)


class Node(Generic[R]):
    """A call in a graph, created by `TaskFunction.delayed`.

    Nodes among the arguments, also in lists, tuples, sets and dicts, represent their values. A node that is
    used several times in a graph runs only once.
    """

    __slots__ = ("__weakref__", "args", "function", "inputs", "kwargs")

    def __init__(self, function: TaskFunction[..., R], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self.function = function
        self.args = args
        self.kwargs = kwargs
        found: dict[Node[Any], None] = {}
        _collect([args, kwargs], found)
        self.inputs = list(found)

    def compute(self) -> R:
        """Compute the graph with the current client and return the value of this node."""
        value: R = current().compute(self).result()
        return value

    async def compute_async(self) -> R:
        """Like `compute`, without blocking the event loop while the tasks run."""
        value: R = await current().compute(self)
        return value

    def __reduce__(self) -> Any:
        raise TypeError(f"{self!r} has not been submitted: submit its graph with client.compute()")

    def __repr__(self) -> str:
        return f"<node {self.function._name}>"


def _collect(value: Any, found: dict[Node[Any], None]) -> None:
    kind = type(value)
    if kind is Node:
        found[value] = None
    elif kind in {list, tuple, set, frozenset}:
        for item in value:
            _collect(item, found)
    elif kind is dict:
        for item in value.values():
            _collect(item, found)


@overload
def task(function: Callable[P, R], /) -> TaskFunction[P, R]: ...


@overload
def task(
    function: None = None, /, **options: Unpack[Options]
) -> Callable[[Callable[P, R]], TaskFunction[P, R]]: ...


def task(function: Callable[..., Any] | None = None, /, **options: Any) -> Any:
    """Add task options to a function: `@task` or `@task(retries=3, timeout=30)`.

    The options are those of `Client.options`. Options set with `client.options` have precedence. The function
    can still be called directly. `submit` and `map` of a client accept it. Its own methods `submit`, `map`
    and `delayed` use the current client.

    Examples:
        >>> @task(retries=2)
        ... def double(value):
        ...     return 2 * value
        >>> double(4)
        8
    """
    made = TaskOptions().changed(options, "task")
    if function is None:
        return lambda decorated: TaskFunction(decorated, made)
    return TaskFunction(function, made)
