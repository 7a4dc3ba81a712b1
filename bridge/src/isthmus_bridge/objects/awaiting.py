"""Awaits in one event loop that lasts, so that connections and background tasks survive between calls."""

from __future__ import annotations

import sys
import traceback
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled, coroutine

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import AsyncIterator, Awaitable

# asyncio takes long to import, and most interpreters never need it.

_loops: list[AbstractEventLoop] = []
"""The second is for closures that a coroutine calls, which block the first, and so on."""

unclosed: list[Any] = []
"""Asynchronous generators that were dropped before their end."""


def is_running() -> bool:
    """Whether a call is inside the first loop."""
    return bool(_loops) and _loops[0].is_running()


def run(awaitable: Awaitable[Any]) -> Any:
    """Return its result. A request to stop cancels it."""
    import asyncio
    from concurrent.futures import ThreadPoolExecutor

    loop = next((one for one in _loops if not one.is_running() and not one.is_closed()), None)
    if loop is None:
        _loops.append(loop := asyncio.new_event_loop())
    task = asyncio.ensure_future(awaitable, loop=loop)
    outer, coroutine.reason = coroutine.cancel, 0
    try:
        coroutine.cancel = lambda: loop.call_soon_threadsafe(task.cancel)
        if asyncio._get_running_loop() is None:
            asyncio.set_event_loop(loop)
            return loop.run_until_complete(task)
        # A thread can only be in one loop.
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(loop.run_until_complete, task).result()
    except asyncio.CancelledError:
        if coroutine.reason:
            raise TaskCancelled(coroutine.reason) from None
        raise
    finally:
        coroutine.cancel = outer
        task.cancel()


async def advance(iterator: AsyncIterator[Any], end: object) -> Any:
    """The next element, or `end`."""
    # asyncio would close a dropped generator when the loop runs again, which may be never.
    hooks = sys.get_asyncgen_hooks()
    try:
        try:
            sys.set_asyncgen_hooks(finalizer=unclosed.append)
            step = anext(iterator)
        finally:
            sys.set_asyncgen_hooks(*hooks)
        return await step
    except StopAsyncIteration:
        return end


def close_generators() -> None:
    """Let dropped generators clean up. Their errors are printed, like those of any finalizer."""
    while unclosed and not is_running():
        try:
            run(unclosed.pop().aclose())
        except Exception:
            traceback.print_exc()
