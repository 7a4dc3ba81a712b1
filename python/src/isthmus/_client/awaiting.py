"""The awaitable forms of the methods that begin and end a client, and of its own requests."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, TypeVar

from .._base.durations import Duration
from .._base.threaded import ThreadedCall, leave_block, request
from .._batches import Batch
from .._completion_async import gather_async
from .._current import enter, leave
from .._memory import StoreMemory
from ..future import Future

if TYPE_CHECKING:
    from typing_extensions import Self

P = ParamSpec("P")
T = TypeVar("T")


class AwaitableMethods:
    """The part of a client for event loops."""

    @property
    def _blocking(self) -> Any:
        """This client, whose class is defined in a higher layer."""
        return self

    @classmethod
    async def open_async(cls: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Like `Client(...)`, without blocking the event loop while it starts a cluster or connects."""
        return await request(cls, *args, **kwargs)

    async def __aenter__(self) -> Self:
        """Make this the current client, which `isthmus.get_client` returns."""
        enter(self)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> Literal[False]:
        """Like the end of a `with` block, without blocking the event loop."""
        leave(self)
        await leave_block(self, kind, error, trace)
        return False

    async def shutdown_async(self, *, cancel_futures: bool = False) -> None:
        """Like `shutdown`, without blocking the event loop. If this is cancelled, the tasks go on."""
        await ThreadedCall(partial(self._blocking.shutdown, cancel_futures=cancel_futures)).result()

    async def close_async(self) -> None:
        """Like `close`, without blocking the event loop."""
        leave(self)
        await ThreadedCall(self._blocking.close).result()

    async def gather_async(self, futures: Any, timeout: Duration | None = None) -> Any:
        """Like `gather`, without blocking the event loop. If this is cancelled, the tasks go on."""
        return await gather_async(futures, timeout)

    async def flush_async(self, timeout: Duration | None = None) -> None:
        """Like `flush`, without blocking the event loop."""
        await request(self._blocking.flush, timeout)

    async def memory_async(self) -> list[StoreMemory]:
        """Like `memory`, without blocking the event loop."""
        return await request(self._blocking.memory)

    async def detached_async(self, name: str | None = None, *, discard_results: bool = False) -> Self:
        """Like `detached`, without blocking the event loop."""
        return await request(self._blocking.detached, name, discard_results=discard_results)

    async def attach_async(self, name: str) -> list[Future[Any]]:
        """Like `attach`, without blocking the event loop."""
        return await request(self._blocking.attach, name)

    async def batches_async(self) -> list[Batch]:
        """Like `batches`, without blocking the event loop."""
        return await request(self._blocking.batches)

    async def forget_async(self, name: str) -> None:
        """Like `forget`, without blocking the event loop."""
        await request(self._blocking.forget, name)
