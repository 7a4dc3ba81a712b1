"""Methods of `View` for actors. Their modules are imported on first use."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from .._base.threaded import request
from .._owner import AnyView, client_and_options

if TYPE_CHECKING:
    from .._actors.creation import Recipe, Settings
    from .._actors.handle import Actor
    from .._actors.listing import ActorStatus
    from .._actors.pool import ActorPool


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
    **kwargs: Any,
) -> Actor:
    """Make `cls(*args, **kwargs)` in an executor of its own, and return its handle without waiting.

    `cls` is a class, a function that returns the object, or `swift(name)`. Arguments are as for `submit`.
    If the constructor raises an exception, all calls raise it. The options of a view say where the actor
    runs (`resources`, `affinity`, `anti_affinity`, `spread`); the others apply to its calls.

    Args:
        cls: the constructor.
        args: its arguments.
        name: under which `get_actor` finds it. Raises `ActorExists` if another actor has this name.
        restarts: how often it is made again after its process or its worker died; `math.inf` for always.
        concurrency: how many calls run at once. Default: 1, and 1,000 if the class has `async` methods.
            Without those, each of these calls has a thread.
        detached: whether it outlives this client. Otherwise it ends with it, after the client's tasks.
        repeat_calls: whether a call that may have run when the process died is made again.
        get_if_exists: if an actor has this name, return that one.
        kwargs: further arguments of the constructor.
    """
    from .._actors.creation import Settings
    from .._actors.handle import Actor

    settings = Settings(name, restarts, concurrency, detached, repeat_calls, get_if_exists)
    recipe = recipe_of(self, cls, settings)
    recipe.check_keywords(settings.given(), args)
    return Actor(recipe.make(args, kwargs))


def actor_pool(
    self: AnyView,
    cls: Callable[..., Any],
    /,
    *args: Any,
    size: int,
    restarts: float = 0,
    concurrency: int | None = None,
    repeat_calls: bool = False,
    **kwargs: Any,
) -> ActorPool:
    """Make `size` equal actors that share the calls; see `actor`. Each has the resources of the view."""
    from .._actors.creation import Settings
    from .._actors.limits import POOL_SIZE_MAX
    from .._actors.pool import ActorPool
    from .._services.handle import check_integer

    check_integer("size", size, 1, POOL_SIZE_MAX)
    settings = Settings(restarts=restarts, concurrency=concurrency, repeat_calls=repeat_calls)
    recipe = recipe_of(self, cls, settings)
    recipe.check_keywords(["size", *settings.given()], args)
    return ActorPool([recipe.make(args, kwargs) for _ in range(size)], recipe.concurrency)


def get_actor(self: AnyView, name: str) -> Actor:
    """The actor with this name or id, whichever client has made it. Raises `UnknownActor`."""
    from .._actors.creation import call_options
    from .._actors.listing import named

    client, options = client_and_options(self)
    return named(client, name, call_options(options))


def actors(self: AnyView) -> list[ActorStatus]:
    """The actors of the cluster that have not ended, ordered by name."""
    from .._actors.listing import listed

    return listed(self)


async def actor_async(self: Any, cls: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Actor:
    """Like `actor`, without blocking the event loop while the scheduler looks at the name."""
    if kwargs.get("name") is None:
        # This does not wait. In a thread, a cancellation could leave an actor that nobody knows.
        return cast("Actor", self.actor(cls, *args, **kwargs))
    return await request(self.actor, cls, *args, **kwargs)


def recipe_of(view: AnyView, cls: Callable[..., Any], settings: Settings) -> Recipe:
    """The request for actors with the options of a client or a view."""
    from .._actors.creation import Recipe

    return Recipe(*client_and_options(view), cls, settings)
