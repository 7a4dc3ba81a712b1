"""Awaits a future. If the `await` is cancelled, the task goes on while anyone waits, and a job always.

Each way to await a future wraps it in one of asyncio, and asyncio passes a cancellation on by a plain call of
`cancel`. It has no hook for that, so its calls and its callbacks are known by their module.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, Final

from .ledger import Ledger
from .task_table import Dependent, Watchers, has_failed, lacks_value, outcome_lock

if TYPE_CHECKING:
    import asyncio

ASYNCIO: Final = "asyncio.futures"

#: The `id` of a future for each thread that is blocked on it, and each `await` without a wrapper.
blocked_on: Final[list[int]] = []


def await_value(future: Any, owner: Any, watch: Callable[[], Watchers]) -> Generator[Any, None, Any]:
    """See `Future.__await__`. `watch` returns the watchers of the future."""
    import asyncio

    ledger, wrapped, noted = owner.ledger, None, None
    try:
        if future.sequence in ledger.unanswered:
            blocked_on.append(id(future))
            try:
                yield from ledger.direct.turns(future)
            finally:
                blocked_on.remove(id(future))
            if not lacks_value(future) and not has_failed(future):
                return future.result()
        wrapped = asyncio.wrap_future(future)
        noted = owner.noted_await(wrapped.get_loop())
        return (yield from wrapped.__await__())
    except asyncio.CancelledError:
        if wrapped is not None:
            wrapped.cancel()
        if not future.done() and not goes_on(future, watch(), ledger):
            future.cancel(running=True)
        raise
    finally:
        if noted is not None:
            noted.end()


def goes_on(future: Any, watchers: Watchers, ledger: Ledger) -> bool:
    """A wrapper of this future was cancelled. Returns whether its task is still wanted."""
    with outcome_lock:
        wrappers = [(callback, _wrapper_of(callback)) for callback in watchers.callbacks]
        # A program may look at a job with a timeout for days.
        watchers.callbacks[:] = [callback for callback, one in wrappers if one is None or not one.done()]
        is_awaited = not all(isinstance(waiter, Dependent) for waiter in watchers.waiters)
    if ledger.detached or future.sequence in ledger.attached or is_awaited or id(future) in blocked_on:
        return True
    return any(one is not None and not one.done() and not one.get_loop().is_closed() for _, one in wrappers)


def _wrapper_of(callback: Any) -> asyncio.Future[Any] | None:
    """The future to which a callback of `asyncio.wrap_future` passes the outcome."""
    if getattr(callback, "__module__", None) != ASYNCIO:
        return None
    import asyncio

    captured = (cell.cell_contents for cell in getattr(callback, "__closure__", None) or ())
    return next((value for value in captured if asyncio.isfuture(value)), None)
