"""Equal actors that share the calls."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any

from isthmus_bridge import actors

from .._base.durations import Duration
from .._base.results import AsyncResults
from .._base.threaded import ThreadedCall, leave_block
from ..future import Future
from .handle import Actor
from .mapping import Spreader
from .target import Target

if TYPE_CHECKING:
    from typing_extensions import Self


class ActorPool:
    """A group of identical actors, from `Client.actor_pool`.

    Each call goes to the actor with the fewest unfinished calls. Leaving the pool's `with` block closes the
    actors, or kills them after an interrupt.
    """

    def __init__(self, targets: Sequence[Target], concurrency: int) -> None:
        self._spreader = Spreader(targets, concurrency)
        #: The handles of its members.
        self.actors: tuple[Actor, ...] = tuple(map(Actor, targets))

    def submit(self, method: str, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call the method with this name on one of the actors."""
        self._check(method)
        return self._spreader.submit(method, args, kwargs)

    def map(
        self,
        method: str,
        /,
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        buffersize: int | None = None,
    ) -> Iterator[Any]:
        """Call the named method for each element, and return the results in order.

        The iterables may be endless: only a limited number of calls, at most `buffersize`, run ahead of the
        results that you have read. If a result is not available `timeout` seconds after the call of `map`,
        the iterator raises `TimeoutError`. If the iteration ends early, calls that have not started are
        cancelled.
        """
        self._check(method)
        return self._spreader.map(method, iterables, timeout, buffersize)

    def map_async(
        self,
        method: str,
        /,
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        buffersize: int | None = None,
    ) -> AsyncResults[Any]:
        """Like `map`, for `async for`."""
        return AsyncResults(partial(self.map, method, *iterables, timeout=timeout, buffersize=buffersize))

    def _check(self, method: object) -> None:
        about = self._spreader.targets[0].about
        if not isinstance(method, str):
            raise TypeError(f"give the name of a method of {about.type}, as a string, not {method!r}")
        if about.methods is not None and method not in about.methods and not method.startswith("_"):
            raise actors.no_method(about.type, method, about.methods)

    def close(self) -> None:
        """Wait for the calls that this client has made, and then end the actors."""
        # One that fails to stop must not keep the others alive.
        with ExitStack() as stack:
            for actor in reversed(self.actors):
                stack.callback(Actor.close, actor)

    def kill(self) -> None:
        """End the actors now."""
        for actor in self.actors:
            Actor.kill(actor)

    async def close_async(self) -> None:
        """Like `close`, without blocking the event loop. It goes on if this is cancelled."""
        await ThreadedCall(partial(ActorPool.close, self)).result()

    async def kill_async(self) -> None:
        """Like `kill`, without blocking the event loop. It goes on if this is cancelled."""
        await ThreadedCall(partial(ActorPool.kill, self)).result()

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
        """Close the actors. After an interrupt they are killed instead."""
        with ExitStack() as stack:
            for actor in reversed(self.actors):
                stack.callback(actor.__exit__, kind, error, trace)

    def __reduce__(self) -> Any:
        raise TypeError(f"{self!r} cannot be pickled: pass its `actors` instead")

    def __repr__(self) -> str:
        return f"<ActorPool of {len(self.actors)} {self._spreader.targets[0].about.type}>"
