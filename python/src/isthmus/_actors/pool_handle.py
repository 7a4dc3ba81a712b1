"""Lets generated bindings, which expect the handle of one actor, use a pool."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from types import TracebackType
from typing import TYPE_CHECKING, Any

from .._base.durations import Duration
from .handle import Actor, ActorMethod, name_of
from .pool import ActorPool, calls_of_bindings
from .pool_calls import PoolCalls

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .._services.streams.stream import Stream
    from ..options import Options


class PoolMethod(ActorMethod):
    """A method of whichever actor is free."""

    __slots__ = ("_calls",)

    def __init__(self, calls: PoolCalls, method: str) -> None:
        self._calls, self._method = calls, method

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """See `ActorPool.submit`."""
        return self._calls.submit(self._method, args, kwargs)

    def options(self, **options: Unpack[Options]) -> ActorMethod:
        """See `ActorMethod`."""
        return PoolMethod(self._calls.with_options(options), self._method)

    def stream(self, /, *args: Any, **kwargs: Any) -> Stream[Any]:
        """See `ActorPool.stream`."""
        return self._calls.stream(self._method, args, kwargs)

    def map(
        self, *iterables: Iterable[Any], timeout: Duration | None = None, buffersize: int | None = None
    ) -> Iterator[Any]:
        """See `ActorPool.map`."""
        return self._calls.map(self._method, iterables, timeout, buffersize)

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError(f"{self!r} cannot be pickled: pass one of the pool's `actors` instead")

    def __repr__(self) -> str:
        return f"<method {self._method} of a pool>"


class PoolHandle(Actor):
    """A pool in the place of an actor."""

    def __init__(self, pool: ActorPool, calls: PoolCalls) -> None:
        self._pool, self._calls = pool, calls

    @classmethod
    def of(cls, pool: ActorPool) -> PoolHandle:
        """The handle whose calls have the options of the pool."""
        return cls(pool, calls_of_bindings(pool))

    @property
    def actor_id(self) -> str:
        """Raises `TypeError`."""
        raise TypeError(f"{self._pool!r} has no id: ask one of its `actors`")

    def method(self, name: str | Callable[..., Any]) -> Any:
        """See `Actor`."""
        return PoolMethod(self._calls, name_of(name))

    def options(self, **options: Unpack[Options]) -> Actor:
        """See `Actor`."""
        return PoolHandle(self._pool, self._calls.with_options(options))

    def close(self) -> None:
        """See `ActorPool`."""
        self._pool.close()

    def kill(self) -> None:
        """See `ActorPool`."""
        self._pool.kill()

    async def close_async(self) -> None:
        """See `ActorPool`."""
        await self._pool.close_async()

    async def kill_async(self) -> None:
        """See `ActorPool`."""
        await self._pool.kill_async()

    def __getattr__(self, name: str) -> ActorMethod:
        if name.startswith("_"):
            raise AttributeError(f"a handle has no attribute {name!r}; a private method is method({name!r})")
        return PoolMethod(self._calls, name)

    def __dir__(self) -> list[str]:
        return sorted(object.__dir__(self))

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._pool.__exit__(kind, error, trace)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, PoolHandle) and other._pool is self._pool

    def __hash__(self) -> int:
        return hash(self._pool)

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError(f"{self._pool!r} cannot be an argument: pass one of its `actors` instead")

    def __isthmus_neutral__(self) -> dict[str, str]:
        """Raises `TypeError`."""
        raise TypeError(f"{self._pool!r} cannot be an argument: pass one of its `actors` instead")

    def __repr__(self) -> str:
        return repr(self._pool)
