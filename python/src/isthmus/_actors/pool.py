"""Equal actors that share the calls."""

# The overloads that accept futures follow more general ones, and are used only if those do not match.
# mypy: disable-error-code="overload-cannot-match"

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Concatenate, Generic, overload

from .._base.durations import Duration
from .._base.results import AsyncResults
from .._base.threaded import ThreadedCall, awaitable, leave_block
from .._services.handle import check_integer
from .._services.operations import checked_timeout
from ..errors import TaskRefused
from ..future import Future
from . import limits
from .changes import Membership
from .handle import Actor, P, R, S_co, name_of
from .health import problems
from .pool_calls import PoolCalls
from .queueing.core import READY
from .queueing.members import Replica
from .serving import PoolStatus, Serving
from .target import Target
from .version import Version

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

    from .._services.streams.stream import Stream
    from .._tasks.signatures.argument_types import Held
    from ..options import Options


class ActorPool(Generic[S_co]):
    """A group of identical actors, from `Client.actor_pool`.

    Calls wait in one queue in this process, and each goes to the next actor that is ready and free. Leaving
    the pool's `with` block closes the actors, or kills them after an interrupt.
    """

    def __init__(
        self,
        targets: Sequence[Target],
        concurrency: int,
        plan: Version | None = None,
        serving: Serving | None = None,
    ) -> None:
        members = [Replica(target, concurrency) for target in targets]
        self._membership = Membership(members, plan, serving)
        self._calls = PoolCalls(self._membership, {})
        self._calls_with_lists = PoolCalls(self._membership, {}, has_lists=True)

    @property
    def actors(self) -> tuple[Actor[S_co], ...]:
        """The handles of its present members."""
        return tuple(map(self._membership.handle, self._membership.members))

    def options(self, **options: Unpack[Options]) -> ActorPool[S_co]:
        """The same pool with more options for calls: `pool.options(deadline=2).submit("embed", text)`.

        In a pool with `serving`, a call waits behind all calls with a higher `priority`. Calls share a batch
        if their options are equal apart from `deadline`.
        """
        other = object.__new__(ActorPool)
        other._membership = self._membership
        other._calls = self._calls.with_options(options)
        other._calls_with_lists = self._calls_with_lists.with_options(options)
        return other

    if TYPE_CHECKING:

        @overload
        def submit(self, method: str, /, *args: Any, **kwargs: Any) -> Future[Any]: ...

        @overload
        def submit(
            self,
            method: Callable[Concatenate[S_co, P], Coroutine[Any, Any, R]],
            /,
            *args: P.args,
            **kwargs: P.kwargs,
        ) -> Future[R]: ...

        @overload
        def submit(
            self, method: Callable[Concatenate[S_co, P], R], /, *args: P.args, **kwargs: P.kwargs
        ) -> Future[R]: ...

        @overload
        def submit(
            self, method: Callable[Concatenate[S_co, ...], Coroutine[Any, Any, R]], a: Future[Any] | Held, /,
            *args: Any, **kwargs: Any,
        ) -> Future[R]: ...  # fmt: skip

        @overload
        def submit(
            self, method: Callable[Concatenate[S_co, ...], R], a: Future[Any] | Held, /,
            *args: Any, **kwargs: Any,
        ) -> Future[R]: ...  # fmt: skip

    def submit(self, method: str | Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call the method with this name on one of the actors. Raises `PoolFull` if `max_waiting` calls wait.

        The call becomes a task when an actor takes it. Passing its future to another task sends it at once,
        and so does reading its `task_id`. In a pool with `serving`, the call keeps its place instead: the
        other task waits in this process until the call has ended, and the id is empty until the call is sent.

        `Model.predict` in place of the name lets type checkers know the method, unless it is batched.
        """
        return self._calls.submit(method if type(method) is str else self._name(method), args, kwargs)

    def _name(self, method: object) -> str:
        name = name_of(method)
        serving = self._membership.serving
        if callable(method) and serving is not None and name in serving.batching:
            raise TypeError(f"{name} is batched, so its types are not those of one call: pass {name!r}")
        return name

    def stream(self, method: str, /, *args: Any, **kwargs: Any) -> Stream[Any]:
        """Like `submit`, for a method that is a generator; see `Client.stream`."""
        return self._calls.stream(method, args, kwargs)

    if TYPE_CHECKING:

        @overload
        def map(
            self, method: str, /, *iterables: Iterable[Any],
            timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> Iterator[Any]: ...  # fmt: skip

        @overload
        def map(
            self, method: Callable[Concatenate[S_co, ...], Coroutine[Any, Any, R]], /,
            *iterables: Iterable[Any], timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> Iterator[R]: ...  # fmt: skip

        @overload
        def map(
            self, method: Callable[Concatenate[S_co, ...], R], /,
            *iterables: Iterable[Any], timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> Iterator[R]: ...  # fmt: skip

    def map(
        self,
        method: str | Callable[..., Any],
        /,
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        buffersize: int | None = None,
    ) -> Iterator[Any]:
        """Call the named method for each element, and return the results in order.

        The iterables may be endless: only a limited number of calls, at most `buffersize`, run ahead of the
        results that you have read. They do not count for `max_waiting`, and in a pool with `serving` other
        calls go first. If a result is not available `timeout` seconds after the call of `map`, the iterator
        raises `TimeoutError`. If the iteration ends early, calls that have not started are cancelled.
        """
        return self._calls.map(self._name(method), iterables, timeout, buffersize)

    if TYPE_CHECKING:

        @overload
        def map_async(
            self, method: str, /, *iterables: Iterable[Any],
            timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> AsyncResults[Any]: ...  # fmt: skip

        @overload
        def map_async(
            self, method: Callable[Concatenate[S_co, ...], Coroutine[Any, Any, R]], /,
            *iterables: Iterable[Any], timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> AsyncResults[R]: ...  # fmt: skip

        @overload
        def map_async(
            self, method: Callable[Concatenate[S_co, ...], R], /,
            *iterables: Iterable[Any], timeout: Duration | None = ..., buffersize: int | None = ...,
        ) -> AsyncResults[R]: ...  # fmt: skip

    def map_async(
        self,
        method: str | Callable[..., Any],
        /,
        *iterables: Iterable[Any],
        timeout: Duration | None = None,
        buffersize: int | None = None,
    ) -> AsyncResults[Any]:
        """Like `map`, for `async for`."""
        return AsyncResults(partial(self.map, method, *iterables, timeout=timeout, buffersize=buffersize))

    def ready(self, timeout: Duration | None = None) -> None:
        """Wait until all actors have run their constructors.

        Raises the exception of a constructor, `ExecutorCrashed` if one keeps failing at restarts,
        `AttributeError` if `batching` names an unknown method, `TimeoutError` after `timeout` seconds, and
        `TaskRefused` if an actor cannot start because the others hold its resources.
        """
        self._membership.ready(checked_timeout(timeout))

    def resize(self, size: int) -> None:
        """Add or remove actors until there are `size`, not counting those that have ended.

        New actors get calls once all are ready. If one fails to start, the pool stays as it was, and this
        raises like `ready`. Actors that leave finish their calls first. This waits for that, but not for
        their streams.
        """
        check_integer("size", size, 1, limits.POOL_SIZE_MAX)
        self._membership.resize(size)

    def replace(self, cls: Callable[..., Any], /, *args: Any, **kwargs: Any) -> None:
        """Replace all actors with `cls(*args, **kwargs)`, without failing any call; see `resize`.

        The new actors start beside the old ones, with the same settings, so the cluster needs room for both.
        If shipped files or own modules were edited, this calls `Client.restart_executors` first, and sends
        the old files again if the new actors fail. The old actors keep their files, also when they restart.
        """
        self._membership.replace(cls, args, kwargs)

    def status(self) -> PoolStatus:
        """Count the actors and the calls. This does not ask the cluster."""
        self._membership.note_ended()
        front, members = self._membership.front, self._membership.members
        with front.lock:
            running = sum(len(flight.calls) for member in front.members for flight in member.flights)
            waiting = len(front.queue.waiting) + len(front.parked)
        front.step()
        ready = sum(member.state == READY for member in members)
        return PoolStatus(len(members), ready, waiting, running, tuple(problems(members)))

    def check_health(self) -> None:
        """Raise `TaskRefused` with the reasons unless an actor is ready and the scheduler is reachable.

        This does not ask the cluster.
        """
        status = self.status()
        if self._membership.front.engine.outage.is_known:
            raise TaskRefused("the pool has no connection to the scheduler")
        if not status.ready:
            raise TaskRefused(f"no actor of the pool is ready: {'; '.join(status.problems)}")

    def close(self) -> None:
        """Stop this client's streams, wait for its other calls, and then end the actors.

        An actor whose constructor keeps failing is given up, and the calls that need it fail with that error.
        """
        self._membership.close()

    def kill(self) -> None:
        """End the actors now."""
        self._membership.kill()

    ready_async = awaitable(ready, waits_for_tasks=True)
    resize_async = awaitable(resize, waits_for_tasks=True)
    replace_async = awaitable(replace, waits_for_tasks=True)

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
        """Close the actors. After an interrupt they are killed instead, unless other processes share them."""
        if not self._membership.client.is_open:
            return
        if kind is None or issubclass(kind, Exception):
            ActorPool.close(self)
        elif not self._membership.is_shared:
            ActorPool.kill(self)

    def __reduce__(self) -> Any:
        raise TypeError(f"{self!r} cannot be pickled: pass its `actors` instead")

    def __repr__(self) -> str:
        members = self._membership.members
        return f"<ActorPool of {len(members)} {members[0].target.about.type}>"


def calls_of_bindings(pool: ActorPool) -> PoolCalls:
    """The calls of a pool for generated bindings, whose methods have the parameters of the actor's."""
    return pool._calls_with_lists
