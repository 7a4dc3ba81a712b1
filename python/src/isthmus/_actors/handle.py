"""The handle of an actor. Stored pickles name `restored`, and the bridge names `from_neutral`."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Concatenate, Final, Generic, ParamSpec, TypeVar, overload

from isthmus_bridge.tasks import actors

from .._base.durations import Duration
from .._base.results import AsyncResults
from .._base.threaded import ThreadedCall, leave_block
from .._tasks.owner import submit_own
from ..future import Future
from .about import read_about
from .mapping import ActorFeeder
from .service import request
from .target import Target

if TYPE_CHECKING:
    import typing_extensions
    from typing_extensions import Self, Unpack

    from .._services.streams.stream import Stream
    from .._tasks.signatures.argument_types import ArgumentMissing, Held
    from ..options import Options

    # With the defaults, an annotation may leave out the class.
    S_co = typing_extensions.TypeVar("S_co", covariant=True, default=Any)
    P = typing_extensions.ParamSpec("P", default=...)
    R = typing_extensions.TypeVar("R", default=Any)
else:
    S_co = TypeVar("S_co", covariant=True)
    P = ParamSpec("P")
    R = TypeVar("R")

#: The methods of a handle. Those of the actor's class have precedence.
_OWN: Final = frozenset({"close", "close_async", "kill", "kill_async", "method", "options"})


def name_of(method: object) -> str:
    """The name of a method that is given as `"predict"` or as `Model.predict`."""
    name = getattr(method, "__name__", method) if callable(method) else method
    if not isinstance(name, str):
        raise TypeError(f"give the name of a method as a string, or the method of the class, not {method!r}")
    return name


class ActorMethod(Generic[P, R]):
    """A method of an actor. Calling it submits a task and returns its future."""

    __slots__ = ("_method", "_target")

    def __init__(self, target: Target, method: str) -> None:
        self._target = target
        self._method = method

    if TYPE_CHECKING:

        @overload
        def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> Future[R]: ...

        @overload
        def __call__(self, a: Future[Any] | Held, /, *args: Any, **kwargs: Any) -> Future[R]: ...

        @overload
        def __call__(self, a: Any, b: Future[Any] | Held, /, *args: Any, **kwargs: Any) -> Future[R]: ...

        # This matches only if the method needs an argument, so that the first overloads have not matched.
        @overload
        def __call__(self, /) -> ArgumentMissing: ...  # type: ignore[overload-cannot-match]

        @overload
        def __call__(self, /, **kwargs: Future[Any] | Held) -> Future[R]: ...

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Call the method, after the earlier calls of this client. Arguments are as for `Client.submit`."""
        target, method = self._target, self._method
        return submit_own(target.view(method), target.function, (method, *args), kwargs)

    def options(self, **options: Unpack[Options]) -> ActorMethod[P, R]:
        """The same method with options for its calls; see `Actor.options`."""
        return ActorMethod(self._target.with_options(options), self._method)

    def stream(self, /, *args: Any, **kwargs: Any) -> Stream[Any]:
        """Call a method that is a generator, and read its items as they come; see `Client.stream`."""
        from .._services.streams.stream import start

        return start(self._target.view(self._method), self._target.function, (self._method, *args), kwargs)

    def map(
        self, *iterables: Iterable[Any], timeout: Duration | None = None, buffersize: int | None = None
    ) -> Iterator[R]:
        """Call the method for each element; see `ActorPool.map`."""
        found = request(self._target.client(), "find", self._target.id).result()
        feeder = ActorFeeder(self._target, self._method, found["concurrency"] if found else 1)
        return feeder.map(iterables, timeout, buffersize)

    def map_async(
        self, *iterables: Iterable[Any], timeout: Duration | None = None, buffersize: int | None = None
    ) -> AsyncResults[R]:
        """Like `map`, for `async for`."""
        return AsyncResults(partial(self.map, *iterables, timeout=timeout, buffersize=buffersize))

    def __reduce__(self) -> tuple[Any, ...]:
        return Actor.method, (Actor(self._target), self._method)

    def __repr__(self) -> str:
        return f"<method {self._method} of the actor {self._target.about.type} {self._target.id}>"


class Actor(Generic[S_co]):
    """The handle of an actor, from `Client.actor`. `handle.name(*args)` calls a method and returns a future.

    A handle can be passed to tasks and other actors, including Swift ones. Dropping the handle does not end
    the actor, but leaving its `with` block does: with `close`, or with `kill` after an interrupt.

    If the actor's class defines `close`, `kill`, `method` or `options`, the handle calls the actor's method.
    To call the handle's own method in that case, write `Actor.close(handle)`.

    If a client on the actor's machine makes short calls one at a time, they go directly to the actor's
    process. Such calls appear in listings and metrics up to 25 ms late.
    """

    def __init__(self, target: Target) -> None:
        self._target = target
        for name in _OWN.intersection(target.about.methods or ()):
            vars(self)[name] = ActorMethod(target, name)

    @property
    def actor_id(self) -> str:
        """The id of the actor, as used by `isthmus actors` and `explain`."""
        return self._target.id

    if TYPE_CHECKING:

        @overload
        def method(self, name: str) -> ActorMethod: ...

        @overload
        def method(
            self, name: Callable[Concatenate[S_co, P], Coroutine[Any, Any, R]]
        ) -> ActorMethod[P, R]: ...

        @overload
        def method(self, name: Callable[Concatenate[S_co, P], R]) -> ActorMethod[P, R]: ...

    def method(self, name: str | Callable[..., Any]) -> ActorMethod:
        """Look up a method by name, even a private one or an attribute. Only the actor checks the name.

        `method(Model.predict)` is `method("predict")`, and lets type checkers know its parameters and result.
        """
        return ActorMethod(self._target, name_of(name))

    def options(self, **options: Unpack[Options]) -> Actor[S_co]:
        """A handle of the same actor whose calls have these options; see `Client.options`.

        Options that choose where and how a task runs, such as `resources` and `mode`, raise `ValueError`.
        `idempotent=True` allows a call to be repeated after a restart, and is required for `retries`.
        """
        return Actor(self._target.with_options(options))

    def close(self) -> None:
        """Stop this client's streams of the actor, wait for its other calls, and then end the actor.

        In the client that created the actor, this raises `RemoteError` if the actor's `__stop__` failed.
        """
        self._target.close()

    def kill(self) -> None:
        """End the actor now, without a restart. Its unfinished and later calls raise `ActorEnded`."""
        self._target.kill()

    def __getattr__(self, name: str) -> ActorMethod:
        # Notebooks, pickle and the like look for names of their own.
        if name.startswith("_"):
            raise AttributeError(f"a handle has no attribute {name!r}; a private method is method({name!r})")
        about = self._target.about
        if about.methods is not None and name not in about.methods:
            raise actors.no_method(about.type, name, about.methods)
        method = vars(self)[name] = ActorMethod(self._target, name)
        return method

    def __setattr__(self, name: str, value: Any) -> None:
        if not name.startswith("_"):
            raise AttributeError(f"a handle cannot set {name!r} in its actor: call a method that does")
        super().__setattr__(name, value)

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *(self._target.about.methods or ())})

    async def close_async(self) -> None:
        """Like `close`, without blocking the event loop. It goes on if this is cancelled."""
        await ThreadedCall(partial(Actor.close, self)).result()

    async def kill_async(self) -> None:
        """Like `kill`, without blocking the event loop. It goes on if this is cancelled."""
        await ThreadedCall(partial(Actor.kill, self)).result()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await leave_block(self, kind, error, trace)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the actor. After an interrupt it is killed instead."""
        if self._target.client().is_open:
            (Actor.close if kind is None or issubclass(kind, Exception) else Actor.kill)(self)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Actor) and other._target.id == self._target.id

    def __hash__(self) -> int:
        return hash(self._target.id)

    def __reduce__(self) -> tuple[Any, ...]:
        target = self._target
        return restored, (target.id, target.about.text, dict(target.changes))

    def __isthmus_neutral__(self) -> dict[str, str]:
        """The form in which Swift reads it."""
        return {"isthmus.actor": self._target.id, "about": self._target.about.text}

    def __repr__(self) -> str:
        return f"<Actor {self._target.about.type} {self._target.id}>"


def restored(actor_id: str, about: str, changes: Mapping[str, Any]) -> Actor:
    """An unpickled handle, which uses the current client."""
    return Actor(Target(actor_id, read_about(about), None, changes, None))


def from_neutral(form: dict[Any, Any]) -> Any:
    """The handle that a neutral map stands for, or the map itself if it only looks like one."""
    actor_id, about = form.get("isthmus.actor"), form.get("about")
    try:
        return restored(actor_id, about, {}) if isinstance(actor_id, str) and isinstance(about, str) else form
    except ValueError:
        return form
