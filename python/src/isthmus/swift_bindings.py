"""What the modules of `isthmus bindings --swift` are built on.

Users keep such modules, so the names here stay, also those with an underscore that subclasses call. A new
public member of a base class could collide with the name of a Swift function.
"""

from __future__ import annotations

import copy
import itertools
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol, TypeAlias, TypedDict, TypeVar

from isthmus_bridge.values import hints

from ._actors.creation import Settings
from ._actors.handle import Actor
from ._actors.pool import ActorPool
from ._actors.pool_handle import PoolHandle
from ._actors.queueing.futures import BatchedFuture, QueuedFuture
from ._base.durations import Duration
from ._client.methods.actors import recipe_of
from ._services.streams.stream import Stream
from ._session.task_table import VALUE
from ._tasks.held_calls import HeldFuture
from .errors import ResultNotLoadable
from .future import Future
from .options import swift

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

    from .client import Client, TaskView
    from .options import Options

__all__ = ["ActorBase", "FunctionsBase", "Given", "MapBase"]

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class Later(Protocol[T_co]):
    """A future. Unlike `Future[int]`, `Later[int]` fits where `Later[int | None]` is expected."""

    @property
    def task_id(self) -> str:
        """See `Future.task_id`."""

    def result(self) -> T_co:
        """See `Future.result`."""


#: An argument: a value, or the future of one.
Given: TypeAlias = T | Later[T]


class ActorSettings(TypedDict, total=False):
    """See `Client.actor`."""

    name: str | None
    restarts: float
    concurrency: int | None
    detached: bool
    repeat_calls: bool
    get_if_exists: bool
    ordered: bool


class MapSettings(TypedDict, total=False):
    """See `Client.map`."""

    timeout: Duration | None
    chunksize: int | None
    buffersize: int | None
    progress: bool | str


class _Result(NamedTuple):
    """The type that a function's values get."""

    hint: object
    name: str

    @property
    def place(self) -> str:
        return f"the result of {self.name}"

    def build(self, value: Any) -> Any:
        try:
            return hints.build(self.hint, value, self.place)
        except TypeError as error:
            raise ResultNotLoadable(
                f"{error}. If the Swift function has changed, run `isthmus bindings --swift` again"
            ) from None


class _Reduced(NamedTuple):
    """Is pickled as the object that `reduction` came from."""

    reduction: tuple[Any, ...]

    def __reduce__(self) -> tuple[Any, ...]:
        return self.reduction


class _TypedFuture(Future[Any]):
    """Builds its value, here and in the Python tasks that take it."""

    __slots__ = ()
    _typed_as: _Result

    def result(self, timeout: Duration | None = None) -> Any:
        own = vars(self)
        try:
            if "_built" not in own:
                # Another thread may be faster. All callers must get the same object.
                own.setdefault("_built", self._typed_as.build(super().result(timeout)))
            return own["_built"]
        finally:
            # As in `Future.result`, this avoids a cycle through the traceback.
            del self, own

    def exception(self, timeout: Duration | None = None) -> BaseException | None:
        error = super().exception(timeout)
        if self._stage == VALUE:
            try:
                self.result()
            except ResultNotLoadable as misfit:
                return misfit
        return error

    def __reduce__(self) -> tuple[Any, ...]:
        return hints.build, (self._typed_as.hint, _Reduced(super().__reduce__()), self._typed_as.place)


class _TypedQueuedFuture(_TypedFuture, QueuedFuture[Any]):
    __slots__ = ()


class _TypedBatchedFuture(_TypedFuture, BatchedFuture[Any]):
    __slots__ = ()


class _TypedHeldFuture(_TypedFuture, HeldFuture[Any]):
    __slots__ = ()


_TYPED: Final[dict[type, type[Future[Any]]]] = {
    HeldFuture: _TypedHeldFuture,
    QueuedFuture: _TypedQueuedFuture,
    BatchedFuture: _TypedBatchedFuture,
}


class _TypedStream(Stream[Any]):
    _typed_as: _Result

    def _take(self, end: type[Exception]) -> Any:
        item = super()._take(end)
        try:
            return self._typed_as.build(item)
        except ResultNotLoadable:
            self.close()
            raise


def _typed(made: T, kind: type[T], hint: object, name: str) -> T:
    """Change the class of a new future or stream. The client's tables have it, so a wrapper would not do."""
    if hint is not None:
        vars(made)["_typed_as"] = _Result(hint, name)
        made.__class__ = _TYPED.get(type(made), kind)  # type: ignore[assignment]
    return made


class MapBase:
    """The base of a generated `map`, whose methods take an iterable for each parameter of a function."""

    def __init__(self, start: Callable[..., Iterator[Any]]) -> None:
        self._start_map = start

    def __call__(self, **settings: Unpack[MapSettings]) -> Self:
        """The same methods with keywords of `Client.map`, or of `ActorMethod.map` for an actor."""
        return type(self)(lambda *args, **later: self._start_map(*args, **{**settings, **later}))

    def _map_of(self, name: str, hint: object, /, *iterables: Iterable[Any] | None) -> Iterator[Any]:
        given = list(iterables)
        # The executor fills in the last ones, so that the length of the map stays known.
        while given and given[-1] is None:
            given.pop()
        if not given:
            raise TypeError(f"a map of {name} needs an iterable for at least one parameter")
        values = self._start_map(name, *(itertools.repeat(None) if one is None else one for one in given))
        return values if hint is None else map(_Result(hint, name).build, values)


class FunctionsBase:
    """The base of a generated class with a method for each Swift function, stream and actor."""

    def __init__(self, client: Client | TaskView) -> None:
        self._caller = client
        self._actor_settings = Settings()

    def options(self, **options: Unpack[Options]) -> Self:
        """The same functions with these options; see `Client.options`."""
        changed = copy.copy(self)
        changed._caller = self._caller.options(**options)
        return changed

    def actor_options(self, **settings: Unpack[ActorSettings]) -> Self:
        """The same functions, whose actors are made with these keywords of `Client.actor`."""
        changed = copy.copy(self)
        changed._actor_settings = replace(self._actor_settings, **settings)
        return changed

    def _call_of(self, name: str, hint: object, /, *args: Any, **kwargs: Any) -> Future[Any]:
        return _typed(self._caller.submit(swift(name), *args, **kwargs), _TypedFuture, hint, name)

    def _stream_of(self, name: str, hint: object, /, *args: Any, **kwargs: Any) -> Stream[Any]:
        return _typed(self._caller.stream(swift(name), *args, **kwargs), _TypedStream, hint, name)

    def _actor_of(self, name: str, /, *args: Any, **kwargs: Any) -> Actor:
        # `Client.actor` would take a parameter such as `name` for a setting.
        return Actor(recipe_of(self._caller, swift(name), self._actor_settings).make(args, kwargs))

    def _start_map(self, name: str, *iterables: Iterable[Any], **settings: Any) -> Iterator[Any]:
        return self._caller.map(swift(name), *iterables, **settings)


class ActorBase:
    """The base of a generated actor class. Like its `handle`, an instance can be an argument of tasks.

    It can also be made of a pool, whose queue its calls then use, and which cannot be an argument. If a
    method takes batches, the pool joins the lists of several callers, and each gets its part of the results.
    """

    def __init__(self, handle: Actor | ActorPool) -> None:
        self.handle: Actor = PoolHandle.of(handle) if isinstance(handle, ActorPool) else handle

    def options(self, **options: Unpack[Options]) -> Self:
        """The same actor with options for its calls; see `Actor.options`."""
        return type(self)(self.handle.options(**options))

    def close(self) -> None:
        """See `Actor.close`."""
        self.handle.close()

    def kill(self) -> None:
        """See `Actor.kill`."""
        self.handle.kill()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.handle.__exit__(kind, error, trace)

    def __isthmus_neutral__(self) -> dict[str, str]:
        return self.handle.__isthmus_neutral__()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.handle!r})"

    def _call_of(self, name: str, hint: object, /, *args: Any, **kwargs: Any) -> Future[Any]:
        return _typed(self.handle.method(name)(*args, **kwargs), _TypedFuture, hint, name)

    def _stream_of(self, name: str, hint: object, /, *args: Any, **kwargs: Any) -> Stream[Any]:
        return _typed(self.handle.method(name).stream(*args, **kwargs), _TypedStream, hint, name)

    def _start_map(self, name: str, *iterables: Iterable[Any], **settings: Any) -> Iterator[Any]:
        return self.handle.method(name).map(*iterables, **settings)
