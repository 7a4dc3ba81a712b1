"""What the cancellation of an `await` means for the task: it goes on while anyone waits, and a job always.

Each way to await a future wraps it in one of asyncio, and asyncio passes a cancellation on by a plain call of
`cancel`. It has no hook for that, so its calls and its callbacks are known by their module.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from ._ledger import Ledger, Watchers, outcome_lock

if TYPE_CHECKING:
    import asyncio

ASYNCIO: Final = "asyncio.futures"

#: The `id` of a future for each thread that is blocked on it.
blocked_on: Final[list[int]] = []


def goes_on(future: Any, watchers: Watchers, ledger: Ledger) -> bool:
    """A wrapper of this future was cancelled. Returns whether its task is still wanted."""
    with outcome_lock:
        wrappers = [(callback, _wrapper_of(callback)) for callback in watchers.callbacks]
        # A program may look at a job with a timeout for days.
        watchers.callbacks[:] = [callback for callback, one in wrappers if one is None or not one.done()]
    if ledger.detached or future.sequence in ledger.attached or watchers.waiters or id(future) in blocked_on:
        return True
    return any(one is not None and not one.done() and not one.get_loop().is_closed() for _, one in wrappers)


def _wrapper_of(callback: Any) -> asyncio.Future[Any] | None:
    """The future to which a callback of `asyncio.wrap_future` passes the outcome."""
    if getattr(callback, "__module__", None) != ASYNCIO:
        return None
    import asyncio

    captured = (cell.cell_contents for cell in getattr(callback, "__closure__", None) or ())
    return next((value for value in captured if asyncio.isfuture(value)), None)
