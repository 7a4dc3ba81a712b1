"""The results of a map in an event loop."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from contextvars import copy_context
from functools import partial
from typing import Any, Final, TypeVar

from .threaded import ThreadedCall, Threads

T = TypeVar("T")

_END: Final[Any] = object()


class AsyncResults(AsyncIterator[T]):
    """The result of `map_async`. One thread reads the iterables, which may block, and waits for results."""

    def __init__(self, start: Callable[[], Iterator[T]]) -> None:
        import asyncio

        # The calls belong to the code that has made the map, and not to its first reader.
        context = copy_context()

        def results() -> Iterator[T]:
            yield from context.run(start)

        self._next_result: Callable[[], T] = partial(next, results(), _END)
        self._threads = Threads(1)
        self._turn = asyncio.Lock()
        #: It stays if its reader is cancelled, so that the next one gets its result.
        self._step: ThreadedCall[T] | None = None

    async def __anext__(self) -> T:
        async with self._turn:
            step = self._step = self._step or ThreadedCall(self._next_result, self._threads)
            await step.ended.wait()
            was_closed, self._step = self._step is None, None
        if was_closed or step.future.result() is _END:
            raise StopAsyncIteration
        return step.future.result()

    async def aclose(self) -> None:
        """End the iteration, and cancel the calls that have not started. Dropping it does the same."""
        self.__del__()

    def __del__(self) -> None:
        # The map ends with the last reference to its iterator.
        step, self._step, self._next_result = self._step, None, lambda: _END
        if step is not None:
            step.stop()
