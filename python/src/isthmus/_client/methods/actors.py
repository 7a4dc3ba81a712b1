"""Methods of `View` for actors. Their modules are imported on first use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final, cast, overload

from ..._base.threaded import request
from ..._tasks.owner import AnyView, client_and_options

if TYPE_CHECKING:
    from typing import Concatenate, TypeAlias

    import typing_extensions

    from ..._actors.creation import Recipe, Settings
    from ..._actors.handle import Actor
    from ..._actors.listing import ActorStatus
    from ..._actors.pool import ActorPool
    from ..._actors.serving import Serving

    # Where the function does not tell a type, as for a lambda, mypy takes the default and pyright the bound.
    A = typing_extensions.TypeVar("A", bound=Any, default=Any)
    B = typing_extensions.TypeVar("B", bound=Any, default=Any)
    C = typing_extensions.TypeVar("C", bound=Any, default=Any)
    S = typing_extensions.TypeVar("S", default=Any)
    #: An argument of a constructor. `Awaitable` stands for `Future`, which is not covariant. A container
    #: may have futures anywhere, which no type can express.
    Given: TypeAlias = A | Awaitable[A] | list[Any] | tuple[Any, ...] | dict[Any, Any] | set[Any]


class _NotGiven:
    """The default of a keyword that may be meant for a constructor, with any value."""

    def __repr__(self) -> str:
        return "<not given>"


_NOT_GIVEN: Final = _NotGiven()


if TYPE_CHECKING:

    @overload
    def actor(
        self: AnyView, cls: Callable[..., S], /, *,
        name: str | None = ..., restarts: float = ..., concurrency: int | None = ..., detached: bool = ...,
        repeat_calls: bool = ..., get_if_exists: bool = ..., **kwargs: Any,
    ) -> Actor[S]: ...  # fmt: skip

    @overload
    def actor(
        self: AnyView, cls: Callable[Concatenate[A, ...], S], a: Given[A], /, *,
        name: str | None = ..., restarts: float = ..., concurrency: int | None = ..., detached: bool = ...,
        repeat_calls: bool = ..., get_if_exists: bool = ..., **kwargs: Any,
    ) -> Actor[S]: ...  # fmt: skip

    @overload
    def actor(
        self: AnyView, cls: Callable[Concatenate[A, B, ...], S], a: Given[A], b: Given[B], /, *,
        name: str | None = ..., restarts: float = ..., concurrency: int | None = ..., detached: bool = ...,
        repeat_calls: bool = ..., get_if_exists: bool = ..., **kwargs: Any,
    ) -> Actor[S]: ...  # fmt: skip

    @overload
    def actor(
        self: AnyView, cls: Callable[Concatenate[A, B, C, ...], S], a: Given[A], b: Given[B], c: Given[C], /,
        *args: Any,
        name: str | None = ..., restarts: float = ..., concurrency: int | None = ..., detached: bool = ...,
        repeat_calls: bool = ..., get_if_exists: bool = ..., **kwargs: Any,
    ) -> Actor[S]: ...  # fmt: skip


def actor(
    self: AnyView,
    cls: Callable[..., Any],
    /,
    *args: Any,
    name: str | None = None,
    restarts: float = 0,
    concurrency: int | None = None,
    detached: bool = False,
    repeat_calls: bool = False,
    get_if_exists: bool = False,
    ordered: Any = _NOT_GIVEN,
    **kwargs: Any,
) -> Actor:
    """Create the actor `cls(*args, **kwargs)` in its own executor, and return its handle without waiting.

    If the constructor raises an exception, it is not retried, and all calls raise that exception. On a view,
    the options `resources`, `affinity`, `anti_affinity` and `spread` choose where the actor runs.

    If the constructor has a parameter with the name of a setting below, pass that argument by position or
    with `functools.partial`. Otherwise, using the setting raises `TypeError`.

    Changes to the actor's process persist between calls, including environment variables, the working
    directory and background threads. With `async` methods, the constructor can start background tasks. If the
    constructor raises at a restart, the scheduler logs that and tries again after a pause that grows to 10 s.
    Each try uses one restart.

    The scheduler keeps the last checkpoint until the actor ends. Without `concurrency` or `async` methods,
    `__checkpoint__` runs between calls, possibly in another thread. If saving fails, the call raises the
    error, although its method has run. After a periodic save has failed, each call saves until one succeeds.

    Args:
        cls: a class, a function that returns the object, or `swift(name)`.
        args: the arguments of the constructor, as for `submit`.
        name: a name of up to 255 bytes for `get_actor`. Raises `ActorExists` if a live actor has this name.
        restarts: how often the actor is created again after its process or worker died; `math.inf` for no
            limit.
        concurrency: how many calls run at once. Default: 1, or 1,000 if the class has public `async` methods.
            Without such methods, each concurrent call runs in a thread.
        detached: whether the actor outlives this client, in a batch named `actors-SESSION`. Futures then
            cannot be arguments of the constructor. By default, the actor ends with the client, after the
            client's tasks.
        repeat_calls: whether to repeat a call that may have run when the process died. This is the default of
            the option `idempotent` for calls from any client.
        get_if_exists: if an actor has this name, return it. It keeps its settings. Raises `ActorExists` if a
            Swift client has made it, or if its class or arguments differ. A class counts with its module,
            its name and its own methods, an argument with all that its pickle has, and a future by its task.
        ordered: with False, a call that waits for futures among its arguments does not hold up later calls.
            If the constructor may take this keyword, it gets the value: if it has such a parameter or
            `**kwargs`, or is written in Swift. Say `ordered=isthmus.UNORDERED` in that case.
        kwargs: the keyword arguments of the constructor.
    """
    from dataclasses import replace

    from ..._actors.creation import Settings
    from ..._actors.handle import Actor

    settings = Settings(name, restarts, concurrency, detached, repeat_calls, get_if_exists)
    recipe = recipe_of(self, cls, settings)
    recipe.check_keywords(settings.given(), args)
    if ordered is not _NOT_GIVEN:
        from ..._actors.serving import UNORDERED

        # Constructors got this keyword before it was a setting.
        if ordered is not UNORDERED and recipe.takes_keyword("ordered"):
            kwargs["ordered"] = ordered
        else:
            recipe = recipe_of(self, cls, replace(settings, ordered=ordered is not UNORDERED and ordered))
    return Actor(recipe.make(args, kwargs))


if TYPE_CHECKING:

    @overload
    def actor_pool(
        self: AnyView, cls: Callable[..., S], /, *,
        size: int, restarts: float = ..., concurrency: int | None = ..., repeat_calls: bool = ...,
        **kwargs: Any,
    ) -> ActorPool[S]: ...  # fmt: skip

    @overload
    def actor_pool(
        self: AnyView, cls: Callable[Concatenate[A, ...], S], a: Given[A], /, *,
        size: int, restarts: float = ..., concurrency: int | None = ..., repeat_calls: bool = ...,
        **kwargs: Any,
    ) -> ActorPool[S]: ...  # fmt: skip

    @overload
    def actor_pool(
        self: AnyView, cls: Callable[Concatenate[A, B, ...], S], a: Given[A], b: Given[B], /, *,
        size: int, restarts: float = ..., concurrency: int | None = ..., repeat_calls: bool = ...,
        **kwargs: Any,
    ) -> ActorPool[S]: ...  # fmt: skip

    @overload
    def actor_pool(
        self: AnyView, cls: Callable[Concatenate[A, B, C, ...], S], a: Given[A], b: Given[B], c: Given[C], /,
        *args: Any,
        size: int, restarts: float = ..., concurrency: int | None = ..., repeat_calls: bool = ...,
        **kwargs: Any,
    ) -> ActorPool[S]: ...  # fmt: skip


def actor_pool(
    self: AnyView,
    cls: Callable[..., Any],
    /,
    *args: Any,
    size: int,
    restarts: float = 0,
    concurrency: int | None = None,
    repeat_calls: bool = False,
    serving: Serving | Any = _NOT_GIVEN,
    **kwargs: Any,
) -> ActorPool:
    """Create `size` identical actors that share the calls; see `actor`. `resources` apply to each actor.

    `serving=isthmus.Serving(...)` batches the calls and bounds their queue. Any other value of this keyword
    is for the constructor. With it, the default `concurrency` is 1 for `async` methods too. The pool keeps
    the constructor's arguments, for `ActorPool.resize`. Methods with `@isthmus.batched` are always batched.
    """
    from dataclasses import replace

    from isthmus_bridge.tasks.actors import class_of
    from isthmus_bridge.values.hints.batching import layouts_of, marked_methods

    from ..._actors.creation import Settings
    from ..._actors.limits import POOL_SIZE_MAX
    from ..._actors.pool import ActorPool
    from ..._actors.serving import Serving, ServingWithSettings
    from ..._actors.version import Version, present_code
    from ..._services.handle import check_integer

    check_integer("size", size, 1, POOL_SIZE_MAX)
    settings = Settings(restarts=restarts, concurrency=concurrency, repeat_calls=repeat_calls)
    recipe = recipe_of(self, cls, settings)
    recipe.check_keywords(["size", *settings.given()], args)
    own = serving if isinstance(serving, Serving) else None
    given = own.batching if own else {}
    if marked := marked_methods(class_of(cls), given):
        own = replace(own or Serving(), batching={**marked, **given})
    if layouts := layouts_of(class_of(cls)):
        own = ServingWithSettings(**vars(own), layouts=layouts)
    if own is not None and concurrency is None and recipe.concurrency > 1:
        # An actor with room for a thousand calls would leave none waiting, to be batched or refused.
        settings = Settings(restarts=restarts, concurrency=1, repeat_calls=repeat_calls)
        recipe = recipe_of(self, cls, settings)
    if serving is not _NOT_GIVEN and not isinstance(serving, Serving):
        kwargs["serving"] = serving

    def recipe_for(other: Callable[..., Any]) -> Recipe:
        if changed := marked.keys() ^ marked_methods(class_of(other), given).keys():
            raise TypeError(f"{min(changed)} is batched in only one of the two versions: make another pool")
        if layouts_of(class_of(other)) != layouts:
            raise TypeError("the batched methods of the two versions have other settings: make another pool")
        return recipe_of(self, other, settings)

    version = Version(recipe_for, recipe, args, kwargs, present_code(self))
    version.check(own)
    return ActorPool(version.first_actors(size, own), recipe.concurrency, version, own)


def get_actor(self: AnyView, name: str) -> Actor:
    """Find an actor by name or id, whichever client created it. Raises `UnknownActor`."""
    from ..._actors.creation import call_options
    from ..._actors.listing import named

    client, options = client_and_options(self)
    return named(client, name, call_options(options))


def actors(self: AnyView) -> list[ActorStatus]:
    """The actors of the cluster that have not ended, ordered by name."""
    from ..._actors.listing import listed

    return listed(self)


async def actor_async(self: Any, cls: Callable[..., S], /, *args: Any, **kwargs: Any) -> Actor[S]:
    """Like `actor`, without blocking the event loop while the scheduler looks at the name."""
    if kwargs.get("name") is None:
        # This does not wait. In a thread, a cancellation could leave an actor that nobody knows.
        return cast("Actor[S]", self.actor(cls, *args, **kwargs))
    return await request(self.actor, cls, *args, **kwargs)


def recipe_of(view: AnyView, cls: Callable[..., Any], settings: Settings) -> Recipe:
    """The request for actors with the options of a client or a view."""
    from ..._actors.creation import Recipe

    return Recipe(*client_and_options(view), cls, settings)
