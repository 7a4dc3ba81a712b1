"""Waiting for several futures in an event loop. These only watch: cancelling them cancels no task."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
import time
from collections import deque
from collections.abc import AsyncIterator, Iterable, Iterator, KeysView, ValuesView
from concurrent.futures import ALL_COMPLETED, FIRST_COMPLETED, FIRST_EXCEPTION
from concurrent.futures._base import DoneAndNotDoneFutures
from contextlib import ExitStack, closing, suppress
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

from .._base.durations import Duration, in_seconds
from .._base.threaded import call_in_loop
from .._session.future_internals import with_causes
from .._session.future_owner import Owner
from .._session.task_table import lacks_value
from ..future import Future
from .completion import replaced, with_jobs
from .endings import Endings, HasEnding
from .ties.collections import futures_of

if TYPE_CHECKING:
    from .signatures.argument_types import DaskCollection
    from .signatures.calls import Waited

F = TypeVar("F", bound="concurrent.futures.Future[Any] | HasEnding")


class _Watched(Protocol):
    """What `concurrent.futures.wait` uses of a future, and the client of one of ours."""

    _condition: threading.Condition
    _waiters: list[Any]
    _owner: Owner


class _Watch:
    """A waiter like those of `concurrent.futures`. A callback would fetch large values, and stay for good."""

    #: A future inside a task looks at this.
    event = None

    def __init__(self, futures: Iterable[Any], timeout: Duration | None) -> None:
        self.timeout = in_seconds(timeout)
        self._deadline = None if self.timeout is None else time.monotonic() + self.timeout
        self.endings = Endings(futures)
        self.pending = self.endings.futures
        self.finished_futures: deque[Any] = deque()
        self._installed: set[_Watched] = set()
        self._woken = asyncio.Event()
        #: Holds the loop while a coroutine sleeps. Whoever takes it out wakes that.
        self._sleeping: deque[asyncio.AbstractEventLoop] = deque(maxlen=1)
        for future in self.pending:
            if not isinstance(future, concurrent.futures.Future):
                self.endings.close()
                raise TypeError(f"give jobs, or futures of Isthmus or of concurrent.futures, not {future!r}")
        self._owners = {future._owner for future in self.pending if isinstance(future, Future)}
        self._owners |= {ending.engine for ending in self.endings.of_jobs.values()}
        for future in self.pending:
            with future._condition:
                if future.done():
                    self.finished_futures.append(future)
                else:
                    future._waiters.append(self)
                    self._installed.add(future)

    def add_result(self, future: Any) -> None:
        """Called by the thread that completes a future."""
        self.finished_futures.append(future)
        with suppress(IndexError):
            call_in_loop(self._sleeping.pop(), self._woken.set)

    add_exception = add_cancelled = add_result

    async def next(self) -> Any:
        """The next future that is done; None if the time is up."""
        await self.endings.catch_up_async()
        while True:
            while self.finished_futures:
                future = self.finished_futures.popleft()
                if future in self.pending:
                    del self.pending[future]
                    self._remove(future)
                    return future
            left = None if self._deadline is None else self._deadline - time.monotonic()
            if left is not None and left <= 0:
                return None
            await self._sleep(left)

    async def _sleep(self, seconds: float | None) -> None:
        loop = asyncio.get_running_loop()
        self._woken.clear()
        self._sleeping.append(loop)
        if self.finished_futures:
            return
        with ExitStack() as ends:
            if seconds is not None:
                ends.callback(loop.call_later(seconds, self._woken.set).cancel)
            for owner in self._owners:
                # Inside a task, this lends its slot.
                if (noted := owner.noted_await(loop)) is not None:
                    ends.callback(noted.end)
            await self._woken.wait()

    def _remove(self, future: _Watched) -> None:
        if future in self._installed:
            self._installed.remove(future)
            with future._condition, suppress(ValueError):
                future._waiters.remove(self)

    def close(self) -> None:
        """Stop watching."""
        self.endings.close()
        for future in self._installed.copy():
            self._remove(future)

    def abandon(self) -> None:
        """Keep no future alive."""
        self.endings.close()
        self.pending.clear()
        self._installed = set()
        self.finished_futures = deque(maxlen=0)

    def too_late(self) -> Exception:
        """The error for a timeout."""
        words = f"{len(self.pending)} of the tasks have not ended after {self.timeout} s"
        return concurrent.futures.TimeoutError(with_causes(words, self.pending))


def _has_failed(future: concurrent.futures.Future[Any]) -> bool:
    if future.cancelled():
        return False
    return future.has_failed() if isinstance(future, Future) else future.exception() is not None


async def wait_async(
    fs: Iterable[F | DaskCollection] | DaskCollection,
    timeout: Duration | None = None,
    return_when: str = ALL_COMPLETED,
) -> Waited[F]:
    """Like `wait`, without blocking the event loop. If it is cancelled, the tasks go on."""
    if return_when not in (ALL_COMPLETED, FIRST_COMPLETED, FIRST_EXCEPTION):
        raise ValueError(
            f"return_when is ALL_COMPLETED, FIRST_COMPLETED or FIRST_EXCEPTION, not {return_when!r}"
        )
    with closing(_Watch(futures_of(fs), timeout)) as watch:
        futures = set(watch.pending)
        while watch.pending and (future := await watch.next()) is not None:
            if return_when == FIRST_COMPLETED or (return_when == FIRST_EXCEPTION and _has_failed(future)):
                break
        done = {future for future in futures if future.done()}
        return cast("Waited[F]", with_jobs(watch.endings, DoneAndNotDoneFutures(done, futures - done)))


class _Completed(AsyncIterator[F]):
    """Unlike a generator, it goes on after a wait for its next future was cancelled."""

    def __init__(self, watch: _Watch) -> None:
        self._watched = watch
        self._turn = asyncio.Lock()

    async def __anext__(self) -> F:
        async with self._turn:
            if not self._watched.pending:
                raise StopAsyncIteration
            future = await self._watched.next()
        if future is None:
            raise self._watched.too_late()
        return cast("F", self._watched.endings.given(future))

    def __del__(self) -> None:
        # This may run under any lock, and so leaves the lists of waiters as they are.
        self._watched.abandon()


def as_completed_async(fs: Iterable[F], timeout: Duration | None = None) -> AsyncIterator[F]:
    """Like `as_completed`, for `async for`. If it is cancelled or left, the tasks go on."""
    return _Completed(_Watch(fs, timeout))


async def gather_async(futures: Any, timeout: Duration | None) -> Any:
    """See `Client.gather_async`."""
    nested = list(futures) if isinstance(futures, Iterator | KeysView | ValuesView) else futures
    found: list[Any] = []
    values: dict[Any, Any] = {}
    replaced(nested, found.append)
    with closing(_Watch(found, timeout)) as watch:
        while watch.pending:
            future = await watch.next()
            if future is None:
                raise watch.too_late()
            if future in watch.endings.endings:
                values[future.job()] = await future.value_async()
            elif isinstance(future, Future) and lacks_value(future):
                # The callback fetches the large value.
                watch.pending[future] = None
                future.add_done_callback(watch.add_result)
            elif (error := future.exception()) is not None:
                raise error
    return replaced(nested, lambda one: values[one] if one in values else one.result())
